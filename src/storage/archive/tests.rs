//! The format of a file, and how files are joined into histories.

use std::fs;
use std::path::{Path, PathBuf};

use super::file::{self, Header, Name};
use super::place::{Place, Scope};
use super::{Catalog, History, Point, Position};
use crate::kv::StateMachine;
use crate::kv::cluster::Control;
use crate::kv::request::encoding;
use crate::raft::types::{Command, Entry, EntryId, Index, Payload, ServerId, Term, Timestamp};
use crate::storage::disk::RealDisk;
use crate::storage::state_file;

/// The entries of a log whose first leader started at `start_ms`, one for each second.
fn log(start_ms: u64) -> Vec<Entry> {
    let entry = |index| {
        let id = EntryId::new(Term(1), Index(index));
        let timestamp = Timestamp(start_ms + 1000 * index);
        Entry { id, timestamp, payload: Payload::Noop }
    };
    (1..=30).map(entry).collect()
}

/// Archives the entries from index `first` to index `last`.
fn write(directory: &Path, cluster: &str, log: &[Entry], first: usize, last: usize) -> PathBuf {
    let previous = log[..first - 1].iter().fold(Position::default(), Position::then);
    let entries = &log[first - 1..last];
    let directory = directory.join("c-1-log");
    let name =
        Name { timestamp: entries[0].timestamp, index: entries[0].id.index, nonce: last as u32 };
    let bytes = file::encode(&Header::new(cluster, None, previous, entries), entries);
    fs::create_dir_all(&directory).expect("a writable directory");
    fs::write(name.path_in(&directory), bytes).expect("a writable directory");
    name.path_in(&directory)
}

fn first_history(directory: &Path) -> History {
    Catalog::read(directory, None).expect("a readable directory").histories.remove(0)
}

/// The entries that a restore from the empty state would apply.
fn restorable(history: &mut History) -> Vec<Entry> {
    let mut entries = Vec::new();
    let read = history.read(Position::default(), Index(u64::MAX), &mut |entry, _, _| {
        entries.push(entry);
        Ok::<(), ()>(())
    });
    read.expect("the visitor does not fail");
    entries
}

#[test]
fn overlapping_files_give_each_entry_once_and_stand_in_for_a_damaged_one() {
    let directory = tempfile::tempdir().expect("a directory");
    let log = log(0);
    let spans = [(1, 10), (1, 4), (5, 17), (11, 20), (18, 30)];
    let files = spans.map(|(first, last)| write(directory.path(), "c", &log, first, last));
    assert_eq!(restorable(&mut first_history(directory.path())), log);

    let bytes = fs::read(&files[2]).expect("a readable file");
    fs::write(&files[2], &bytes[..bytes.len() - 1]).expect("a writable file");
    let mut history = first_history(directory.path());
    assert_eq!(restorable(&mut history), log);
    assert_eq!((history.damaged.len(), history.gaps().len()), (1, 0));
}

#[test]
fn a_file_of_another_cluster_or_history_does_not_fill_a_gap() {
    // The last has the same id, indexes and terms, and timestamps that fit in between.
    for (cluster, start_ms) in [("other", 0), ("c", 3_600_000), ("c", 1)] {
        let directory = tempfile::tempdir().expect("a directory");
        let own = log(0);
        write(directory.path(), "c", &own, 1, 10);
        write(directory.path(), cluster, &log(start_ms), 11, 20);
        write(directory.path(), "c", &own, 21, 30);
        let mut history = first_history(directory.path());
        assert_eq!(restorable(&mut history), own[..10], "{cluster} {start_ms}");
        assert_eq!(history.ranges()[0].last.index(), Index(10), "{cluster} {start_ms}");
    }
}

/// Writes a backup of the log up to `index`.
fn back_up(directory: &Path, name: &str, log: &[Entry], index: usize) -> PathBuf {
    let temporary = tempfile::tempdir().expect("a directory");
    let mut state = StateMachine::default();
    log[..index].iter().for_each(|entry| drop(state_file::replay(&mut state, entry)));
    let id = log[..index].iter().fold(Position::default(), Position::then).id;
    let disk = RealDisk::open(temporary.path()).expect("it exists");
    let file = state_file::save_restored(disk, "c", vec![ServerId(1)], id, &state);
    fs::copy(file.expect("a writable directory").path(), directory.join(name)).expect("a copy");
    directory.join(name)
}

fn scheduled(index: usize) -> String {
    format!("c-1-20260314T092653Z-{index}.snap")
}

#[test]
fn only_the_log_that_retention_keeps_is_missed() {
    // A backup beside the scheduled one at 15, the files of the log, and the gaps.
    let whole = [(11, 15), (16, 20), (21, 25)];
    let cases = [
        (("manual.snap".to_owned(), 3), &whole[..], 0),
        (("manual.snap".to_owned(), 29), &whole[..], 0),
        (("c-2-20260314T092653Z-3.snap".to_owned(), 3), &whole[..], 0),
        // The first files of the log have been deleted, or all of them.
        ((scheduled(3), 3), &whole[..], 1),
        ((scheduled(3), 3), &[], 1),
        ((scheduled(25), 25), &whole[2..], 1),
        ((scheduled(29), 29), &whole[..], 1),
        ((scheduled(3), 3), &whole[2..], 2),
        ((scheduled(25), 25), &[(11, 15), (21, 25)], 1),
    ];
    for ((name, index), files, gaps) in cases {
        let directory = tempfile::tempdir().expect("a directory");
        let log = log(0);
        back_up(directory.path(), &scheduled(15), &log, 15);
        back_up(directory.path(), &name, &log, index);
        for &(first, last) in files {
            write(directory.path(), "c", &log, first, last);
        }
        assert_eq!(first_history(directory.path()).gaps().len(), gaps, "{name} {files:?}");
    }
}

#[test]
fn files_that_retention_removes_during_a_check_are_neither_damaged_nor_missed() {
    let directory = tempfile::tempdir().expect("a directory");
    let log = log(0);
    let backups = [5, 25].map(|index| back_up(directory.path(), &scheduled(index), &log, index));
    let spans = [(1, 10), (11, 20), (21, 30)];
    let files = spans.map(|(first, last)| write(directory.path(), "c", &log, first, last));
    let mut history = first_history(directory.path());
    for file in [&backups[0], &files[1]] {
        fs::remove_file(file).expect("a writable directory");
    }
    history.verify();
    assert_eq!((history.damaged.len(), history.gaps().len(), history.bases.len()), (0, 0, 1));
}

#[test]
fn retention_leaves_out_another_backup_that_was_given_a_scheduled_name() {
    let directory = tempfile::tempdir().expect("a directory");
    let log = log(0);
    back_up(directory.path(), &scheduled(5), &log, 5);
    back_up(directory.path(), &scheduled(25), &log, 6);
    let place = Place::read(directory.path(), "c", 1, Scope::Backups, 0).expect("readable");
    assert_eq!(place.backups.iter().map(|it| it.name.index.0).collect::<Vec<_>>(), [5]);
}

#[test]
fn a_cluster_that_was_founded_anew_is_another_history_even_after_its_first_files_are_gone() {
    let directory = tempfile::tempdir().expect("a directory");
    let anew = log(3_600_000);
    write(directory.path(), "c", &log(0), 1, 10);
    let path = write(directory.path(), "c", &anew, 21, 30);
    let (header, entries) = file::read(&path).expect("an intact file");
    let chain = Header::new("c", None, Position::default(), &anew).chain;
    fs::write(path, file::encode(&Header { chain, ..header }, &entries)).expect("a writable file");
    assert_eq!(Catalog::read(directory.path(), None).expect("readable").histories.len(), 2);
}

#[test]
fn a_time_in_a_gap_leads_to_an_index_in_the_gap() {
    let directory = tempfile::tempdir().expect("a directory");
    let log = log(0);
    write(directory.path(), "c", &log, 1, 10);
    write(directory.path(), "c", &log, 21, 30);
    let history = first_history(directory.path());
    let indexes = [999, 8999, 9000, 10_500, 30_000, 30_001].map(|unix_ms| at(&history, unix_ms));
    assert_eq!(indexes, [None, Some(8), Some(9), Some(19), Some(30), None].map(Ok));
    assert!(history.gaps()[0].to_string().contains("11 to 20"));
}

fn at(history: &History, unix_ms: u64) -> Result<Option<u64>, ()> {
    history.find(Point::Time { unix_ms }).map(|found| found.map(|index| index.0)).map_err(drop)
}

#[test]
fn a_time_is_accepted_only_if_the_clock_ran_through_it_once() {
    const HOUR: i64 = 3_600_000;
    const START: i64 = 10 * HOUR;
    // The entries that set the clock, a time, and its index.
    type Case = (&'static [(usize, i64)], i64, Result<Option<u64>, ()>);
    let cases: [Case; 12] = [
        (&[(5, HOUR), (8, 0)], 25_500, Ok(Some(25))),
        (&[(5, HOUR), (8, 0)], 3500, Ok(Some(3))),
        (&[(5, HOUR), (8, 0)], 6500, Err(())),
        (&[(5, HOUR), (8, 0)], HOUR + 6500, Err(())),
        (&[(5, -HOUR), (8, 0)], 6500, Err(())),
        (&[(5, -HOUR), (18, 0)], 25_500, Ok(Some(25))),
        (&[(1, HOUR), (8, 0)], 25_500, Ok(Some(25))),
        (&[(15, -5000)], 12_500, Err(())),
        (&[(15, -5000)], 14_500, Err(())),
        (&[(15, -5000)], 20_500, Ok(Some(25))),
        (&[(15, -100)], 14_950, Ok(Some(14))),
        (&[(15, 100)], 15_050, Ok(Some(14))),
    ];
    for (steps, time_ms, expected) in cases {
        let directory = tempfile::tempdir().expect("a directory");
        let mut log = log(START as u64);
        for &(index, offset_ms) in steps {
            let control = encoding::encode_control(&Control::SetTimeOffset(offset_ms));
            log[index - 1].payload = Payload::Command(Command(control));
        }
        for (first, last) in [(1, 10), (11, 20), (21, 30)] {
            write(directory.path(), "c", &log, first, last);
        }
        let found = at(&first_history(directory.path()), (START + time_ms) as u64);
        assert_eq!(found, expected, "{steps:?} {time_ms}");
    }
}

#[test]
fn the_file_of_format_1_is_read_and_written_unchanged_and_any_damage_is_noticed() {
    let mut entries = log(1_773_480_413_000)[..4].to_vec();
    for (at, control) in [(1, Control::SetTimeOffset(-250)), (2, Control::SetIndexOffset(9000))] {
        entries[at].payload = Payload::Command(Command(encoding::encode_control(&control)));
    }
    let header = Header::new("formats", None, Position::default(), &entries);
    assert_eq!((header.last.unix_ms(), header.last.version()), (1_773_480_416_750, 9004));
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/formats/archive-1.log");
    let bytes = fs::read(path).expect("the fixture");
    assert_eq!(file::encode(&header, &entries), bytes);
    assert_eq!(file::decode(&bytes).expect("an intact file"), (header, entries));
    for at in 0..bytes.len() {
        let mut flipped = bytes.clone();
        flipped[at] ^= 0x10;
        assert!(file::decode(&flipped).is_err(), "a flipped bit in byte {at}");
        assert!(file::decode(&bytes[..at]).is_err(), "cut to {at} bytes");
    }
}

#[test]
fn a_point_is_an_index_or_a_time_with_its_zone() {
    let time = Point::Time { unix_ms: 1_773_480_413_250 };
    assert_eq!("2026-03-14T09:26:53.250Z".parse(), Ok(time));
    assert_eq!("2026-03-14 10:26:53.25+01:00".parse(), Ok(time));
    assert_eq!("12@T3".parse(), Ok(Point::Entry(Index(12), Some(Term(3)))));
    for text in ["", "-1", "12@", "2026-03-14T09:26:53", "2026-03-14", "1969-01-01T00:00:00Z"] {
        assert!(text.parse::<Point>().is_err(), "{text}");
    }
}
