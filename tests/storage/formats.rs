//! Data directories written by earlier versions, one per journal format, in `tests/data/formats/`.
//! The current version must recover everything in them.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use raft_server::internals::storage::directory::{
    DataDirectory, ExpectedIdentity, PeerIncarnation, init,
};
use raft_server::internals::storage::disk::{Disk, RealDisk};
use raft_server::internals::storage::journal::{Journal, Options, recovery};
use raft_server::internals::storage::snapshot::{
    self, Discovered, Header, SnapshotFile, Snapshots,
};
use raft_server::raft::durability::{Write, WriteTicket};
use raft_server::raft::types::{
    Command, Entry, EntryId, HardState, Index, Payload, ServerId, SnapshotId, Term, Timestamp,
};

/// The content of every snapshot.
const ITEMS: [&[u8]; 3] = [b"one", b"", b"three"];

fn expected() -> ExpectedIdentity {
    ExpectedIdentity {
        cluster_id: "formats".to_owned(),
        server_id: ServerId(1),
        membership: vec![ServerId(1), ServerId(2), ServerId(3)],
    }
}

/// Small segments, which hold two or three batches each.
fn options(directory: &DataDirectory) -> Options {
    Options { segment_bytes: 400, ..Options::new(directory.identity().journal_id, 7) }
}

fn entry(index: u64, term: u64) -> Entry {
    let payload = match index % 4 {
        0 => Payload::Noop,
        _ => Payload::Command(Command::from(format!("{index}@{term}").repeat(5).as_bytes())),
    };
    Entry { id: EntryId::new(Term(term), Index(index)), timestamp: Timestamp(7 * index), payload }
}

fn peer(incarnation: u64, run_id: u64) -> PeerIncarnation {
    PeerIncarnation { incarnation, run_id, directory: None }
}

fn hard_state(term: u64, vote: Option<u32>) -> Option<HardState> {
    Some(HardState { current_term: Term(term), voted_for: vote.map(ServerId) })
}

fn write(
    hard_state: Option<HardState>,
    term: u64,
    indexes: std::ops::RangeInclusive<u64>,
) -> Write {
    let entries = indexes.map(|index| entry(index, term)).collect();
    Write { ticket: WriteTicket(0), hard_state, base: None, entries }
}

fn append<D: Disk>(journal: &mut Journal<D>, writes: &[Write]) {
    for write in writes {
        journal.append_and_sync(write).expect("no disk error");
    }
}

fn snapshot_id(index: u64, term: u64) -> SnapshotId {
    SnapshotId { last: EntryId::new(Term(term), Index(index)), timestamp: Timestamp(7 * index) }
}

fn open_snapshots(directory: &DataDirectory) -> (Snapshots<RealDisk>, Discovered<RealDisk>) {
    let options = snapshot::Options::new(expected().cluster_id);
    Snapshots::open(directory.snapshots_disk().expect("an existing directory"), options)
        .expect("intact data")
}

fn take_snapshot(snapshots: &Snapshots<RealDisk>, index: u64, term: u64) -> SnapshotFile<RealDisk> {
    let ExpectedIdentity { cluster_id, membership, .. } = expected();
    let id = snapshot_id(index, term);
    let header = Header { cluster_id, membership, id, state_hash: 0xABCD, keys: 2 };
    let mut writer = snapshots.begin(header).expect("no disk error");
    for item in ITEMS {
        writer.item(item).expect("no disk error");
    }
    writer.finish().expect("no disk error")
}

/// Writes a fixture in the current format: `RAFT_TEST_FORMAT=tests/data/formats/3 cargo test --test
/// storage -- --ignored`. Remove the empty `LOCK` and `tmp/` afterwards.
#[test]
#[ignore = "generates a fixture; run it once for each new format"]
fn generate_a_fixture_of_the_current_format() {
    let path = std::env::var_os("RAFT_TEST_FORMAT").expect("RAFT_TEST_FORMAT names a directory");
    let path = PathBuf::from(path);
    init(&path, &expected()).expect("an empty directory");
    let directory = DataDirectory::open(&path, &expected()).expect("directory access");
    let open = || {
        let disk = directory.journal_disk().expect("an existing directory");
        recovery::open(disk, options(&directory), SnapshotId::NONE).expect("intact data").0
    };
    let mut journal = open();
    append(&mut journal, &[write(hard_state(1, Some(1)), 1, 1..=4), write(None, 1, 5..=6)]);
    journal.seal().expect("no disk error");
    let mut journal = open();
    // Entries 3 to 6 of the first term are replaced.
    append(&mut journal, &[write(hard_state(2, None), 2, 3..=5), write(None, 2, 6..=9)]);
    append(&mut journal, &[write(None, 2, 10..=12), write(hard_state(3, Some(2)), 3, 13..=13)]);
    // Since format 3: a snapshot, removal of the segments it covers, and a log reset.
    let (snapshots, _) = open_snapshots(&directory);
    take_snapshot(&snapshots, 8, 2);
    journal.snapshot_published(snapshot_id(8, 2));
    while journal.run_next_task().expect("no disk error") {}
    let newest = take_snapshot(&snapshots, 20, 3);
    snapshots.keep_only(&newest).expect("no disk error");
    let reset = Write { base: Some(snapshot_id(20, 3)), ..write(None, 3, 21..=22) };
    append(&mut journal, &[reset, write(None, 3, 23..=25)]);
    directory
        .known_peers()
        .expect("the known peers")
        .check_and_record(ServerId(2), peer(4, 9))
        .expect("a new peer");
}

/// Git keeps neither modes nor empty directories.
fn copy(from: &Path, to: &Path) {
    fs::create_dir(to).expect("directory access");
    fs::set_permissions(to, fs::Permissions::from_mode(0o700)).expect("directory access");
    for entry in fs::read_dir(from).expect("list the fixture") {
        let entry = entry.expect("a directory entry");
        let copied = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy(&entry.path(), &copied);
        } else {
            fs::copy(entry.path(), &copied).expect("directory access");
            fs::set_permissions(&copied, fs::Permissions::from_mode(0o600))
                .expect("directory access");
        }
    }
}

/// A private copy of the fixture of this format.
fn copy_fixture(format: u32) -> (tempfile::TempDir, PathBuf) {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let path = parent.path().join("data");
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/formats");
    copy(&stored.join(format.to_string()), &path);
    fs::create_dir(path.join("tmp")).expect("directory access");
    fs::set_permissions(path.join("tmp"), fs::Permissions::from_mode(0o700))
        .expect("directory access");
    (parent, path)
}

/// Format 2: several segments, none of which starts with a copy of the earlier state.
#[test]
fn a_directory_of_format_2_opens_with_all_its_content() {
    let (_parent, path) = copy_fixture(2);
    let directory = DataDirectory::open(&path, &expected()).expect("directory access");
    assert!(fs::read_dir(path.join("journal")).expect("an existing directory").count() >= 3);
    let mut peers = directory.known_peers().expect("intact data");
    assert!(
        peers.check_and_record(ServerId(2), peer(3, 9)).is_err(),
        "an older incarnation is refused"
    );
    let disk = directory.journal_disk().expect("an existing directory");
    let (_, recovered) =
        recovery::open(disk, options(&directory), SnapshotId::NONE).expect("intact data");
    let terms = [1, 1, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 3];
    let entries: Vec<Entry> = (1..).zip(terms).map(|(index, term)| entry(index, term)).collect();
    assert_eq!(recovered.entries, entries);
    assert_eq!(Some(recovered.hard_state), hard_state(3, Some(2)));
    assert_eq!(recovered.incarnation, 3);
}

/// Compaction also works on a journal that was started in format 2.
#[test]
fn segments_of_format_2_are_removed_when_a_snapshot_covers_them() {
    let (_parent, path) = copy_fixture(2);
    let directory = DataDirectory::open(&path, &expected()).expect("directory access");
    let open = |snapshot| {
        let disk = directory.journal_disk().expect("an existing directory");
        recovery::open(disk, options(&directory), snapshot).expect("intact data")
    };
    let segments = || fs::read_dir(path.join("journal")).expect("an existing directory").count();
    let (mut journal, _) = open(SnapshotId::NONE);
    append(&mut journal, &[write(None, 3, 14..=16), write(None, 3, 17..=18)]);
    journal.snapshot_published(snapshot_id(12, 2));
    assert!(
        !journal.run_next_task().expect("no disk error"),
        "later segments still depend on earlier ones"
    );
    let (snapshots, _) = open_snapshots(&directory);
    let newest = take_snapshot(&snapshots, 16, 3).id();
    journal.snapshot_published(newest);
    let before = segments();
    while journal.run_next_task().expect("no disk error") {
        assert_eq!(open(newest).1.entries, [entry(17, 3), entry(18, 3)]);
    }
    assert!(segments() + 2 < before, "{before} segments before, {} after", segments());
}

/// Format 3: a log that starts after a snapshot, and whose first segments are deleted.
#[test]
fn a_directory_of_format_3_opens_with_all_its_content() {
    let (_parent, path) = copy_fixture(3);
    let directory = DataDirectory::open(&path, &expected()).expect("directory access");
    let (_, discovered) = open_snapshots(&directory);
    let newest = discovered.newest.expect("a snapshot");
    assert_eq!((newest.id(), newest.header().state_hash), (snapshot_id(20, 3), 0xABCD));
    let mut reader = newest.read().expect("intact data");
    for item in ITEMS {
        assert_eq!(reader.next_item().expect("intact data"), Some(item));
    }
    assert!(reader.next_item().expect("intact data").is_none());
    let disk = directory.journal_disk().expect("an existing directory");
    let (_, recovered) =
        recovery::open(disk, options(&directory), snapshot_id(20, 3)).expect("intact data");
    let entries: Vec<Entry> = (21..=25).map(|index| entry(index, 3)).collect();
    assert_eq!(recovered.entries, entries);
    assert_eq!(Some(recovered.hard_state), hard_state(3, Some(2)));
    assert_eq!((recovered.incarnation, recovered.report.oldest_segment > 1), (3, true));
}
