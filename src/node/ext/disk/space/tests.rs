use std::assert_matches;
use std::fs;

use tempfile::{TempDir, tempdir};

use super::*;
use crate::node::testing::{Harness, elect, server};
use crate::raft::types::{
    Command, Entry, EntryId, HardState, Index, Payload, SnapshotId, Term, Timestamp,
};
use crate::raft::{Recovered, SnapshotOptions};
use crate::storage::disk::MemoryDisk;
use crate::storage::journal::{Options, recovery};
use crate::storage::snapshot::file_name;

const SEGMENT_BYTES: u64 = 64 * 1024;

/// A monitor for an empty directory, with a journal in memory.
struct Fixture {
    data: TempDir,
    monitor: DiskMonitor,
    journal: Journal<MemoryDisk>,
    harness: Harness,
}

impl Fixture {
    fn new() -> Fixture {
        let data = tempdir().expect("a temporary directory");
        let monitor =
            DiskMonitor::new(data.path(), 0, SEGMENT_BYTES, 1 << 20, 10, Urgency::default());
        let disk = MemoryDisk::new();
        let mut options = Options::new(1, 1);
        options.segment_bytes = SEGMENT_BYTES;
        recovery::create(&disk, options.journal_id).expect("the disk works");
        let journal = recovery::open(disk, options, SnapshotId::NONE).expect("it is intact").0;
        Fixture { data, monitor, journal, harness: Harness::follower_of_three() }
    }

    fn step(&mut self) {
        self.monitor.step(&self.harness.server, &mut self.journal).expect("the disk works");
    }

    fn check(&mut self) -> Level {
        self.monitor.check(&self.harness.server, &mut self.journal).expect("the disk works");
        self.monitor.space.level
    }
}

/// With large entries and small segments the reservation takes many steps, and writes wait for it.
#[test]
fn reservation_steps_follow_each_other_quickly() {
    let mut fixture = Fixture::new();
    fixture.journal.enable_reservation(fixture.monitor.reservation);
    let mut steps = 0;
    fixture.step();
    while fixture.monitor.until_next_step() <= STEP_INTERVAL {
        fixture.step();
        steps += 1;
    }
    assert!(steps > 10, "{steps}");
    assert!(fixture.journal.available_bytes() >= 1 << 20);
}

/// Terms and deletions need that space.
#[test]
fn a_start_over_the_quota_reserves_as_much_as_any_other() {
    let reserved_with = |quota_bytes| {
        let Fixture { data, mut monitor, mut journal, harness } = Fixture::new();
        fs::write(data.path().join("more than the quota"), [1; 100]).expect("it is writable");
        monitor.quota_bytes = quota_bytes;
        monitor.start(&harness.server, &mut journal).expect("the disk works");
        journal.available_bytes()
    };
    assert_eq!(reserved_with(1), reserved_with(0));
}

#[test]
fn a_failed_measurement_is_not_repeated_at_every_write() {
    let mut fixture = Fixture::new();
    fixture.monitor.data = PathBuf::from("/does/not/exist");
    fixture.check();
    assert!(fixture.monitor.until_next_step() > Duration::ZERO);
    assert!(fixture.monitor.check_at_bytes > fixture.journal.written_bytes());
}

/// Another program may have filled the disk.
#[test]
fn a_refused_reservation_brings_the_next_check_forward() {
    let mut fixture = Fixture::new();
    fixture.step();
    assert!(fixture.monitor.until_check() > CHECK_INTERVAL, "space is plentiful");
    fixture.journal.enable_reservation(fixture.monitor.reservation);
    fixture.journal.set_budget(0, false);
    fixture.step();
    assert!(fixture.monitor.until_check() <= CHECK_INTERVAL);
}

/// The grace period afterwards applies only if an older snapshot is about to be freed.
#[test]
fn a_snapshot_in_progress_does_not_make_the_disk_full() {
    const MIB: u64 = 1 << 20;
    let name = |index| file_name(EntryId { index: Index(index), term: Term(1) });
    for (old_mib, level_after) in [(49, Level::Ample), (0, Level::Low)] {
        let mut fixture = Fixture::new();
        let data = fixture.data.path().to_owned();
        let partial = data.join("written-1.new");
        for (path, mib) in [(data.join(name(1)), old_mib), (partial.clone(), 99 - old_mib)] {
            let file = fs::File::create(path).expect("the directory is writable");
            file.set_len(mib * MIB).expect("the file is sparse");
        }
        fixture.monitor.quota_bytes = 100 * MIB;
        assert_eq!(fixture.check(), Level::Ample, "{old_mib}");
        fs::rename(partial, data.join(name(2))).expect("the directory is writable");
        assert_eq!(fixture.check(), level_after, "{old_mib}");
        fixture.monitor.last_partial_snapshot = None;
        assert_eq!(fixture.check(), Level::Low, "{old_mib}");
    }
}

/// The leader of a cluster of one, whose only entry has been handed to the state machine.
fn leader_with(payloads: Vec<Payload>, snapshots: SnapshotOptions) -> Server {
    let entry = |(index, payload)| Entry {
        id: EntryId::new(Term(1), Index(index)),
        timestamp: Timestamp(1),
        payload,
    };
    let entries = (1..).zip(payloads).map(entry).collect();
    let hard_state = HardState { current_term: Term(1), voted_for: None };
    let mut server =
        server(1, 1, Recovered { hard_state, entries, ..Recovered::default() }, snapshots);
    elect(&mut server);
    assert!(!server.take_apply_tasks(1).is_empty());
    server.take_apply_tasks(usize::MAX);
    server
}

/// An idle leader appends a timestamp each minute. That must not rewrite the store on a full disk.
#[test]
fn timestamps_alone_are_no_reason_for_a_snapshot() {
    let command = Payload::Command(Command::from(&[1][..]));
    for (payload, is_reason) in [(Payload::Noop, false), (command, true)] {
        let needs =
            Fixture::new().monitor.needs(&leader_with(vec![payload], SnapshotOptions::NEVER));
        assert_eq!(needs.log_bytes > 0, is_reason);
    }
}

/// Only the growth during the snapshot counts. A large store's log is long when it begins.
#[test]
fn a_snapshot_is_not_throttled_once_the_log_is_long() {
    for (bytes, is_long) in [(500, false), (1000, true)] {
        let snapshots = SnapshotOptions { log_bytes_max: 1000, ..SnapshotOptions::NEVER };
        let command = |bytes| Payload::Command(Command::from(&vec![1; bytes][..]));
        let server = leader_with(vec![command(5000), command(bytes)], snapshots);
        assert!(server.raft().snapshots().is_being_written());
        let mut fixture = Fixture { harness: Harness::new(server), ..Fixture::new() };
        fixture.step();
        assert_eq!(fixture.monitor.snapshot_urgency.is_on(), is_long, "{bytes} bytes");
        assert!(!fixture.monitor.space_urgency().is_on(), "space is not short");
    }
}

#[test]
fn set_aside_files_are_named_only_while_the_file_system_is_short_of_space() {
    let mut fixture = Fixture::new();
    for name in [".damaged-1/journal", ".snapshot"] {
        let directory = fixture.data.path().join(name);
        fs::create_dir_all(&directory).expect("it is writable");
        fs::write(directory.join("file"), [1; 77]).expect("it is writable");
    }
    let mut problems = |level, used_bytes, quota_bytes| {
        fixture.monitor.quota_bytes = quota_bytes;
        let space = Space { level, used_bytes, limit_bytes: 1000 };
        fixture.monitor.report(&fixture.harness.server, space, 100);
        fixture.harness.server.measurements.disk_space.lock().problems()
    };
    assert_eq!(problems(Level::Ample, 700, 0), []);
    assert_matches!(&problems(Level::Low, 950, 1000)[..], [it] if it.kind == "disk-full");
    let found = problems(Level::Ample, 701, 0);
    assert_eq!([&found[0].kind, &found[1].kind], ["disk-low", "set-aside-files"]);
    assert!(found[1].what.ends_with(".damaged-1 (77 bytes)") && !found[1].what.contains(".snap"));
}
