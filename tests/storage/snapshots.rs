//! Snapshot files under crashes, corruption and a full disk; `compaction.rs` tests them together
//! with the journal. Rows of `scenarios.md`: S35 full disk, S36 lost names, S38 truncated and
//! corrupt files, S39 names, S98 crafted files.

use std::assert_matches;
use std::io;

use proptest::prelude::*;
use raft_server::internals::config::limits::SNAPSHOT_ITEM_BYTES_MAX;
use raft_server::internals::kv::StateMachine;
use raft_server::internals::storage::disk::{
    Cuts, Disk, DiskReader, Files, MemoryDisk, RealDisk, RecordingDisk, Throttle, Urgency,
};
use raft_server::internals::storage::snapshot::format::{self, Kind};
use raft_server::internals::storage::snapshot::{
    self, Discovered, Header, Options, Reader, SnapshotError, SnapshotFile, Snapshots, file_name,
};
use raft_server::internals::storage::state_file::{self, StateFileError};
use raft_server::raft::types::{EntryId, Index, ServerId, SnapshotId, Term, Timestamp};

const CLUSTER: &str = "c";

/// Blocks of two or three items.
fn options() -> Options {
    Options { block_bytes: 40, ..Options::new(CLUSTER.to_owned()) }
}

fn id(index: u64, term: u64) -> SnapshotId {
    SnapshotId { last: EntryId::new(Term(term), Index(index)), timestamp: Timestamp(7 * index) }
}

fn header(id: SnapshotId) -> Header {
    let membership = vec![ServerId(1), ServerId(2), ServerId(3)];
    Header { cluster_id: CLUSTER.to_owned(), membership, id, state_hash: 0xABCD, keys: 9 }
}

/// Eight items, of which one is empty, and one is longer than a block.
fn items(id: SnapshotId) -> Vec<Vec<u8>> {
    let lengths = [3, 9, 0, 12, 90, 1, 17, 20];
    lengths.into_iter().map(|length| vec![id.last.index.0 as u8; length]).collect()
}

fn open<D: Disk>(disk: D) -> (Snapshots<D>, Discovered<D>) {
    Snapshots::open(disk, options()).expect("no fault is injected")
}

/// Puts all items in one block, to keep the number of crash states small.
fn open_few(disk: &RecordingDisk) -> (Snapshots<RecordingDisk>, Discovered<RecordingDisk>) {
    let options = Options { block_bytes: 1000, ..options() };
    Snapshots::open(disk.clone(), options).expect("no fault is injected")
}

fn take<D: Disk>(
    snapshots: &Snapshots<D>,
    id: SnapshotId,
) -> Result<SnapshotFile<D>, SnapshotError> {
    let mut writer = snapshots.begin(header(id))?;
    for item in items(id) {
        writer.item(&item)?;
    }
    writer.finish()
}

fn read<R: DiskReader>(mut reader: Reader<R>) -> Result<Vec<Vec<u8>>, SnapshotError> {
    let mut items = Vec::new();
    while let Some(item) = reader.next_item()? {
        items.push(item.to_vec());
    }
    assert!(reader.next_item()?.is_none(), "the end is sticky");
    Ok(items)
}

/// A directory with the snapshot of entry 5 and that of entry 9.
fn two() -> MemoryDisk {
    let disk = MemoryDisk::new();
    let (snapshots, _) = open(disk.clone());
    for id in [id(5, 1), id(9, 2)] {
        take(&snapshots, id).expect("no fault is injected");
    }
    disk
}

fn bytes_of(disk: &MemoryDisk, id: SnapshotId) -> Vec<u8> {
    disk.read(&file_name(id.last)).expect("the file exists")
}

/// The snapshot that startup picks, and how many corrupt ones it skips.
fn start(disk: MemoryDisk) -> (SnapshotId, usize) {
    let (_, found) = open(disk);
    (found.id(), found.damaged.len())
}

/// Items come back in order, on this server and on one that has received the file.
#[test]
fn a_snapshot_returns_what_was_written() {
    let disk = two();
    let (snapshots, found) = open(disk.clone());
    let newest = found.newest.expect("there are two");
    assert_eq!((newest.id(), newest.header()), (id(9, 2), &header(id(9, 2))));
    assert_eq!(
        read(newest.read().expect("the data is intact")).expect("the data is intact"),
        items(id(9, 2))
    );
    let older = snapshots.read(id(5, 1)).expect("the data is intact");
    assert_eq!(read(older).expect("the data is intact"), items(id(5, 1)));

    let follower = MemoryDisk::new();
    let (snapshots, found) = open(follower.clone());
    assert!(found.newest.is_none() && found.damaged.is_empty());
    let mut receiver =
        snapshots.receive(newest.id(), newest.length_bytes()).expect("in-memory I/O");
    while receiver.stored_bytes() < newest.length_bytes() {
        let offset = receiver.stored_bytes();
        let chunk = newest.chunk(offset, 11).expect("it is open");
        let early = receiver.store(offset + 1, &chunk);
        assert_matches!(early, Err(SnapshotError::Misplaced { .. }));
        receiver.store(offset, &chunk).expect("in-memory I/O");
        let again = receiver.store(offset, &chunk);
        assert_matches!(again, Err(SnapshotError::Misplaced { .. }));
    }
    assert!(newest.chunk(newest.length_bytes(), 11).expect("it is open").is_empty());
    let received = receiver.finish().expect("the file is complete");
    assert_eq!(received.header(), newest.header());
    assert_eq!(bytes_of(&follower, id(9, 2)), bytes_of(&disk, id(9, 2)), "equal to the byte");
    assert_eq!(start(follower), (id(9, 2), 0));
}

/// S38: a snapshot that is truncated, extended, or has any bit flipped is detected, and startup
/// takes the previous one.
#[test]
fn any_corruption_falls_back_to_the_previous_snapshot() {
    let disk = two();
    let bytes = bytes_of(&disk, id(9, 2));
    let mut damaged: Vec<Vec<u8>> = Vec::new();
    damaged.extend((0..bytes.len()).map(|length| bytes[..length].to_vec()));
    damaged.extend((0..bytes.len() * 8).map(|bit| {
        let mut flipped = bytes.clone();
        flipped[bit / 8] ^= 1 << (bit % 8);
        flipped
    }));
    // Zeroed suffixes, and trailing bytes.
    damaged.extend((0..bytes.len()).map(|from| {
        let mut zeroed = bytes.clone();
        zeroed[from..].fill(0);
        zeroed
    }));
    damaged.extend([&[0][..], &[0; 4096], b"x", &bytes].map(|tail| [&bytes, tail].concat()));
    for (number, bytes) in damaged.into_iter().enumerate() {
        let expected = bytes == bytes_of(&disk, id(9, 2)); // the suffix was already zero
        let copy = MemoryDisk::new();
        copy.overwrite(&file_name(id(5, 1).last), bytes_of(&disk, id(5, 1)));
        copy.overwrite(&file_name(id(9, 2).last), bytes);
        let taken = start(copy.clone());
        assert_eq!(taken == (id(9, 2), 0), expected, "damage {number}: {taken:?}");
        assert!(expected || taken == (id(5, 1), 1), "damage {number}: {taken:?}");
        let (snapshots, _) = open(copy);
        if let (false, Ok(mut reader)) = (expected, snapshots.read(id(9, 2))) {
            while let Ok(Some(_)) = reader.next_item() {}
            assert!(reader.next_item().is_err(), "the error is sticky");
        }
    }
}

/// S38: if all snapshots are corrupt, startup finds none and reports each file.
#[test]
fn a_corrupt_snapshot_is_reported_and_kept() {
    let disk = two();
    for id in [id(5, 1), id(9, 2)] {
        let mut bytes = bytes_of(&disk, id);
        bytes.pop();
        disk.overwrite(&file_name(id.last), bytes);
    }
    let (snapshots, found) = open(disk.clone());
    assert_eq!((found.id(), found.damaged.len()), (SnapshotId::NONE, 2));
    let message = found.damaged[0].to_string();
    assert!(message.contains(&file_name(id(9, 2).last)), "{message}");
    // The next good snapshot replaces the older ones, damaged or not.
    let newest = take(&snapshots, id(9, 2)).expect("no fault is injected");
    assert_eq!(snapshots.keep_only(&newest).expect("no fault is injected"), 1);
    assert_eq!(disk.list().expect("in-memory I/O"), [file_name(id(9, 2).last)]);
    assert_eq!(start(disk), (id(9, 2), 0));
}

/// S39: terms do not affect the order, and a file's name must match its header.
#[test]
fn the_newest_snapshot_is_the_one_with_the_highest_index() {
    let disk = two();
    let (snapshots, _) = open(disk.clone());
    // As an old server of a high term, and a new one of a low term, would leave them.
    for id in [id(3, 900), id(10, 2), id(100, 2)] {
        take(&snapshots, id).expect("no fault is injected");
    }
    assert_eq!(start(disk.clone()), (id(100, 2), 0));
    disk.overwrite(&file_name(id(101, 1).last), bytes_of(&disk, id(3, 900)));
    assert_eq!(start(disk.clone()), (id(100, 2), 1), "a misnamed snapshot");
    let (snapshots, found) = open(disk.clone());
    let newest = found.newest.expect("there are some");
    assert_eq!(snapshots.keep_only(&newest).expect("no fault is injected"), 4);
    assert_eq!(start(disk), (id(100, 2), 1));
}

#[test]
fn foreign_files_are_kept_and_temporary_ones_removed() {
    let disk = two();
    let foreign = ["notes.txt", "9-2.snap", "x.new", "00000000000000000000-0000000000000001.snap"];
    for name in foreign {
        disk.overwrite(name, Vec::new());
    }
    disk.overwrite("written-1.new", vec![1]);
    disk.overwrite("received-7.new", vec![1]);
    let (snapshots, found) = open(disk.clone());
    assert_eq!(found.unrecognised.len(), foreign.len());
    assert_eq!(disk.list().expect("in-memory I/O").len(), 2 + foreign.len());
    let newest = found.newest.expect("there are two");
    assert_eq!(snapshots.keep_only(&newest).expect("no fault is injected"), 1);
    assert_eq!(disk.list().expect("in-memory I/O").len(), 1 + foreign.len());
}

/// The first attempt can no longer be published.
#[test]
fn a_second_attempt_discards_the_first() {
    let disk = two();
    let (snapshots, found) = open(disk.clone());
    let bytes = bytes_of(&disk, id(9, 2));
    let newest = found.newest.expect("there are two");
    let receive = || snapshots.receive(newest.id(), newest.length_bytes()).expect("in-memory I/O");
    let mut first = receive();
    first.store(0, &bytes).expect("in-memory I/O");
    let second = receive();
    assert_eq!(disk.list().expect("in-memory I/O").len(), 3);
    assert!(first.finish().is_err());
    second.abandon();
    let first = snapshots.begin(header(id(11, 2))).expect("in-memory I/O");
    let second = snapshots.begin(header(id(12, 2))).expect("in-memory I/O");
    assert!(first.finish().is_err());
    assert_eq!(second.finish().expect("in-memory I/O").id(), id(12, 2));
    assert_eq!(disk.list().expect("in-memory I/O").len(), 3);
}

/// A leader may still be sending a snapshot when a newer one replaces it.
#[test]
fn an_open_snapshot_stays_readable_after_removal() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let (snapshots, _) = open(RealDisk::open(directory.path()).expect("it exists"));
    let old = take(&snapshots, id(5, 1)).expect("no fault is injected");
    let whole = old.chunk(0, 10_000).expect("it is open");
    let new = take(&snapshots, id(9, 2)).expect("no fault is injected");
    assert_eq!(snapshots.keep_only(&new).expect("no fault is injected"), 1);
    assert!(!old.path().exists() && new.path().exists());
    assert_eq!(old.clone().chunk(0, 10_000).expect("it is open"), whole);
    assert_eq!(read(old.read().expect("it is open")).expect("the data is intact"), items(id(5, 1)));
}

/// A removed snapshot that has a reader stays intact. The space of the others is freed before the
/// removal returns, even though they are still open.
#[test]
fn a_removed_snapshot_stays_whole_for_its_readers_and_its_other_names() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let mut options = options();
    options.pace = Throttle::Considerate(Urgency::default());
    let disk = RealDisk::open(directory.path()).expect("it exists");
    let (snapshots, _) = Snapshots::open(disk, options).expect("it is empty");
    let taken = |index| take(&snapshots, id(index, 1)).expect("no fault is injected");
    let old = taken(5);
    let new = taken(9);
    let path = directory.path().join(snapshot::file_name(old.id().last));
    let bytes = std::fs::read(&path).expect("a file");
    let elsewhere = tempfile::tempdir().expect("a directory");
    let link = elsewhere.path().join("kept.snap");
    std::fs::hard_link(&path, &link).expect("one file system");
    assert_eq!(snapshots.keep_only(&new).expect("no fault is injected"), 1);
    assert_eq!(read(old.read().expect("it is open")).expect("the data is intact"), items(id(5, 1)));
    assert_eq!(std::fs::read(link).expect("the link"), bytes);
    let disk = RealDisk::open(directory.path()).expect("it exists");
    assert_eq!(snapshot::discover(&disk, CLUSTER).expect("the data is intact").id(), new.id());
}

/// A received file must be the announced snapshot, and belong to this cluster.
#[test]
fn an_unexpected_snapshot_is_refused() {
    let disk = two();
    let bytes = bytes_of(&disk, id(9, 2));
    let receive = |disk: &MemoryDisk, options, id, bytes: &[u8], claimed| {
        let (snapshots, _) = Snapshots::open(disk.clone(), options).expect("in-memory I/O");
        let mut receiver = snapshots.receive(id, claimed).expect("in-memory I/O");
        receiver.store(0, bytes)?;
        receiver.finish().map(|_| ())
    };
    let other_timestamp = SnapshotId { timestamp: Timestamp(1), ..id(9, 2) };
    let elsewhere = Options { cluster_id: "d".to_owned(), ..options() };
    let length = bytes.len() as u64;
    for (options, id, bytes) in [
        (options(), id(9, 3), &bytes[..]),
        (options(), id(8, 2), &bytes[..]),
        (options(), other_timestamp, &bytes[..]),
        (elsewhere, id(9, 2), &bytes[..]),
        (options(), id(9, 2), &bytes[..bytes.len() - 1]),
        (options(), id(9, 2), &[]),
    ] {
        let follower = MemoryDisk::new();
        let refused = receive(&follower, options, id, bytes, length);
        assert_matches!(refused, Err(SnapshotError::Damaged { .. }));
        assert!(follower.list().expect("in-memory I/O").is_empty());
    }
    let follower = MemoryDisk::new();
    let more = receive(&follower, options(), id(9, 2), &bytes, length - 1);
    assert_matches!(more, Err(SnapshotError::Misplaced { .. }));
}

/// A leader with corrupt memory may write a file that has valid checksums but cannot be loaded. If
/// it were published, the next start would pick it over the intact older snapshot, and fail.
#[test]
fn an_unloadable_snapshot_is_not_published() {
    let wrong = MemoryDisk::new();
    let (snapshots, _) = open(wrong.clone());
    take(&snapshots, id(9, 2)).expect("the file is complete");
    let bytes = bytes_of(&wrong, id(9, 2));

    let follower = MemoryDisk::new();
    let (snapshots, _) = open(follower.clone());
    let mut state = StateMachine::default();
    (1..=5).for_each(|index| state.apply_leader_entry(index, 7 * index, None, &mut Vec::new()));
    let before = state_file::save(&snapshots, CLUSTER, vec![ServerId(1)], id(5, 1), &state);
    let before = before.expect("no fault is injected").id();
    let mut receiver = snapshots.receive(id(9, 2), bytes.len() as u64).expect("in-memory I/O");
    receiver.store(0, &bytes).expect("in-memory I/O");
    let refused = state_file::install(receiver);
    assert_matches!(refused, Err(StateFileError::State { .. }));
    assert_eq!(follower.list().expect("in-memory I/O"), [file_name(before.last)]);
    let (_, found) = open(follower);
    state_file::load(&found.newest.expect("the file exists")).expect("it can be loaded");
}

/// Of two different states at one index, one is wrong. Neither may silently replace the other.
#[test]
fn an_existing_snapshot_is_not_replaced() {
    let disk = two();
    let before = bytes_of(&disk, id(9, 2));
    let (snapshots, _) = open(disk.clone());
    assert_eq!(take(&snapshots, id(9, 2)).expect("it is the same").id(), id(9, 2));
    let other = Header { state_hash: 1, ..header(id(9, 2)) };
    let differs = snapshots.begin(other).expect("in-memory I/O").finish();
    assert_matches!(differs, Err(SnapshotError::Differs { .. }));
    assert_eq!(bytes_of(&disk, id(9, 2)), before);
    assert_eq!(disk.list().expect("in-memory I/O").len(), 2);
}

/// Startup must not fall back to an older snapshot.
#[test]
fn a_newer_format_is_not_reported_as_corruption() {
    let disk = two();
    let mut frame = format::header_frame(&header(id(9, 2)));
    frame[format::FRAME_HEAD_BYTES] += 1;
    format::finish(0, Kind::Header, &mut frame);
    disk.overwrite(&file_name(id(9, 2).last), frame);
    let error = Snapshots::open(disk, options()).expect_err("refused");
    assert_matches!(error, SnapshotError::UnknownFormat { found: 2, known: 1, .. }, "{error}");
}

/// S35: each operation in turn fails once, and no file is left over.
#[test]
fn a_failed_snapshot_changes_nothing_and_the_next_succeeds() {
    let begin = |disk: &RecordingDisk| {
        let (snapshots, _) = open_few(disk);
        take(&snapshots, id(5, 1)).expect("no fault is injected");
        snapshots
    };
    let disk = RecordingDisk::default();
    let snapshots = begin(&disk);
    let first = disk.operations();
    let before = disk.files();
    take(&snapshots, id(9, 2)).expect("no fault is injected");
    for failing in first..disk.operations() {
        let disk = RecordingDisk::default();
        let snapshots = begin(&disk);
        disk.fail_at(failing);
        let failed = take(&snapshots, id(9, 2));
        assert_matches!(failed, Err(SnapshotError::Io { .. }), "operation {failing}");
        assert_eq!(disk.files(), before, "operation {failing}");
        let newest = take(&snapshots, id(10, 2)).expect("only one operation fails");
        snapshots.keep_only(&newest).expect("only one operation fails");
        disk.crash_states(disk.operations(), Cuts::Few, &mut |files| {
            let (_, found) = open(RecordingDisk::new(&files));
            assert!(found.damaged.is_empty(), "{:?}", found.damaged);
            assert_eq!(found.id(), id(10, 2));
        });
    }
}

/// S36, S38: the power fails after any operation of writing, receiving or removing. Startup finds
/// the newest finished snapshot or the one being finished, never a partial one.
#[test]
fn every_crash_state_has_the_newest_finished_snapshot() {
    let disk = RecordingDisk::default();
    let mut finished: Vec<SnapshotId> = vec![SnapshotId::NONE];
    let mut note = |disk: &RecordingDisk, during: SnapshotId, after: SnapshotId| {
        finished.resize(disk.operations(), during);
        finished.push(after);
    };
    let (snapshots, _) = open_few(&disk);
    note(&disk, SnapshotId::NONE, SnapshotId::NONE);
    let mut before = SnapshotId::NONE;
    for id in [id(5, 1), id(9, 2)] {
        let file = take(&snapshots, id).expect("no fault is injected");
        note(&disk, before, id);
        snapshots.keep_only(&file).expect("no fault is injected");
        note(&disk, id, id);
        before = id;
    }
    let leader = RecordingDisk::default();
    let sent = take(&open(leader).0, id(20, 3)).expect("no fault is injected");
    let mut receiver = snapshots.receive(sent.id(), sent.length_bytes()).expect("in-memory I/O");
    receiver.store(0, &sent.chunk(0, 100).expect("open")).expect("in-memory I/O");
    receiver.store(100, &sent.chunk(100, 10_000).expect("open")).expect("in-memory I/O");
    let file = receiver.finish().expect("no fault is injected");
    note(&disk, before, sent.id());
    snapshots.keep_only(&file).expect("no fault is injected");
    note(&disk, sent.id(), sent.id());
    let mut states = 0;
    for (operations, expected) in finished.iter().enumerate() {
        disk.crash_states(operations, Cuts::Every, &mut |files: Files| {
            let (_, found) = open(RecordingDisk::new(&files));
            assert!(found.damaged.is_empty(), "{:?}", found.damaged);
            let index = found.id().last.index;
            assert!(index >= expected.last.index, "{index} after {expected}");
            states += 1;
        });
    }
    println!("{states} crash states, 0 wrong");
    assert!(states > 1000, "the workload has become too small: {states}");
}

/// An item of the maximum size round-trips. A longer one fails the whole snapshot.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_item_size_limit_is_exact() {
    let disk = MemoryDisk::new();
    let (snapshots, _) = Snapshots::open(disk.clone(), Options::new(CLUSTER.to_owned()))
        .expect("no fault is injected");
    let mut writer = snapshots.begin(header(id(1, 1))).expect("in-memory I/O");
    let full = vec![3; SNAPSHOT_ITEM_BYTES_MAX];
    writer.item(&full).expect("it is not too long");
    writer.item(b"small").expect("in-memory I/O");
    let file = writer.finish().expect("in-memory I/O");
    let mut reader = file.read().expect("the data is intact");
    assert!(reader.next_item().expect("the data is intact") == Some(&full[..]));
    assert_eq!(reader.next_item().expect("the data is intact"), Some(&b"small"[..]));
    let mut writer = snapshots.begin(header(id(2, 1))).expect("in-memory I/O");
    let too_long = writer.item(&vec![3; SNAPSHOT_ITEM_BYTES_MAX + 1]);
    assert_matches!(too_long, Err(SnapshotError::ItemTooLong(_)));
    assert!(writer.item(b"small").is_ok() || disk.list().expect("in-memory I/O").len() == 1);
    assert!(writer.finish().is_err());
    assert_eq!(disk.list().expect("in-memory I/O").len(), 1);
}

/// A file of arbitrary frames with valid checksums (S98).
fn crafted(frames: &[(Kind, Vec<u8>)]) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut crc = 0;
    for (kind, payload) in frames {
        let mut frame = vec![0; format::FRAME_HEAD_BYTES];
        frame.extend(payload);
        crc = format::finish(crc, *kind, &mut frame);
        bytes.extend(frame);
    }
    bytes
}

fn is_refused(bytes: Vec<u8>) -> bool {
    let disk = MemoryDisk::new();
    disk.overwrite(&file_name(id(9, 2).last), bytes);
    snapshot::verify(&disk, id(9, 2).last, CLUSTER).is_err()
}

/// S98: invalid frames are refused even if their checksums are valid.
#[test]
fn crafted_files_are_refused() {
    let header_of = |header: &Header| {
        let payload = format::header_frame(header)[format::FRAME_HEAD_BYTES..].to_vec();
        (Kind::Header, payload)
    };
    let valid = header_of(&header(id(9, 2)));
    let end = |items: u64| (Kind::End, items.to_le_bytes().to_vec());
    let block = |bytes: &[u8]| (Kind::Block, bytes.to_vec());
    assert!(!is_refused(crafted(&[valid.clone(), end(0)])));
    assert!(!is_refused(crafted(&[valid.clone(), block(&[1, 0, 0, 0, 7]), end(1)])));
    let mut longer = valid.clone();
    longer.1.push(0);
    let wrong = |change: fn(&mut Header)| {
        let mut header = header(id(9, 2));
        change(&mut header);
        header_of(&header)
    };
    for frames in [
        vec![],
        vec![end(0)],
        vec![block(&[0; 4]), end(1)],
        vec![valid.clone()],
        vec![valid.clone(), valid.clone(), end(0)],
        vec![valid.clone(), end(1)],
        vec![valid.clone(), end(0), end(0)],
        vec![valid.clone(), end(0), block(&[0; 4])],
        vec![valid.clone(), (Kind::End, Vec::new())],
        vec![valid.clone(), block(&[1, 0, 0]), end(1)],
        vec![valid.clone(), block(&[2, 0, 0, 0, 7]), end(1)],
        vec![valid.clone(), block(&[255, 255, 255, 255, 7]), end(1)],
        vec![longer, end(0)],
        vec![(Kind::Header, vec![1]), end(0)],
        vec![(Kind::Header, vec![1, 0, 255, 255, 255, 255, 255, 255, 255, 255, 127]), end(0)],
        vec![wrong(|header| header.id = SnapshotId::NONE), end(0)],
        vec![wrong(|header| header.id.last.index = Index(u64::MAX)), end(0)],
        vec![wrong(|header| header.id.last.term = Term(u64::MAX)), end(0)],
        vec![wrong(|header| header.membership = Vec::new()), end(0)],
        vec![wrong(|header| header.cluster_id = "d".to_owned()), end(0)],
    ] {
        assert!(is_refused(crafted(&frames)), "{frames:?}");
    }
    // A block that claims 4 GiB.
    let mut claims = crafted(&[valid]);
    claims.extend(b"RSB1");
    claims.extend([255; 8]);
    assert!(is_refused(claims));
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    /// S98: any bytes are refused or read, and cause no panic.
    #[test]
    fn random_bytes_never_panic(
        bytes in proptest::collection::vec(any::<u8>(), 0..200),
        payload in proptest::collection::vec(any::<u8>(), 0..60),
        changes in proptest::collection::vec((any::<u16>(), any::<u8>()), 1..8),
    ) {
        is_refused(bytes);
        is_refused(crafted(&[(Kind::Header, payload.clone())]));
        let valid = format::header_frame(&header(id(9, 2)))[format::FRAME_HEAD_BYTES..].to_vec();
        is_refused(crafted(&[(Kind::Header, valid), (Kind::Block, payload)]));
        let mut changed = bytes_of(&two(), id(9, 2));
        for (at, byte) in changes {
            let at = usize::from(at) % changed.len();
            changed[at] = byte;
        }
        let same = changed == bytes_of(&two(), id(9, 2));
        prop_assert!(same || is_refused(changed));
    }

    /// Any items, with any block size.
    #[test]
    fn any_items_round_trip(
        lengths in proptest::collection::vec(0_usize..300, 0..40),
        block_bytes in 1_usize..400,
    ) {
        let options = Options { block_bytes, ..options() };
        let (snapshots, _) = Snapshots::open(MemoryDisk::new(), options).expect("in-memory I/O");
        let items: Vec<Vec<u8>> =
            lengths.iter().map(|&length| vec![length as u8; length]).collect();
        let mut writer = snapshots.begin(header(id(1, 1))).expect("in-memory I/O");
        for item in &items {
            writer.item(item).expect("in-memory I/O");
        }
        let file = writer.finish().expect("in-memory I/O");
        let reader = file.read().expect("the data is intact");
        prop_assert_eq!(read(reader).expect("the data is intact"), items);
    }
}

#[test]
fn many_items_are_verified_on_a_real_disk() {
    write_and_verify_items(20_000);
}

#[test]
#[ignore = "speed: limits the time of a restart"]
fn a_large_snapshot_is_verified_in_seconds() {
    assert!(write_and_verify_items(1_000_000) < std::time::Duration::from_secs(3));
}

/// Each item takes 300 bytes. Returns the time of verifying them.
fn write_and_verify_items(items: usize) -> std::time::Duration {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let disk = || RealDisk::open(directory.path()).expect("it exists");
    let options = Options::new(CLUSTER.to_owned());
    let (snapshots, _) = Snapshots::open(disk(), options.clone()).expect("it is empty");
    let started = std::time::Instant::now();
    let mut writer = snapshots.begin(header(id(7, 1))).expect("no fault is injected");
    for _ in 0..items {
        writer.item(&[7; 296]).expect("no fault is injected");
    }
    let file = writer.finish().expect("no fault is injected");
    println!("{} bytes written and verified in {:?}", file.length_bytes(), started.elapsed());
    let started = std::time::Instant::now();
    let (_, found) = Snapshots::open(disk(), options).expect("the data is intact");
    println!("{} bytes verified in {:?}", file.length_bytes(), started.elapsed());
    assert_eq!(found.id(), id(7, 1));
    started.elapsed()
}

/// On a real disk, a chunk stops at the end of the file, and one beyond it is empty.
#[test]
fn chunks_end_with_the_file() -> io::Result<()> {
    let directory = tempfile::tempdir()?;
    let (snapshots, _) = open(RealDisk::open(directory.path())?);
    let file = take(&snapshots, id(5, 1)).expect("no fault is injected");
    let length = file.length_bytes();
    assert_eq!(file.chunk(0, usize::MAX)?.len() as u64, length);
    assert_eq!(file.chunk(length - 3, 10)?.len(), 3);
    assert!(file.chunk(length, 10)?.is_empty() && file.chunk(u64::MAX, 10)?.is_empty());
    Ok(())
}
