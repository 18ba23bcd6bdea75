//! Snapshots: a restored state behaves like the original, and corrupt snapshots are rejected.

use std::assert_matches;

use proptest::prelude::*;

use super::strategies::write_of;
use super::*;
use crate::config::limits::{
    ONCE_REPLIES_MAX, SNAPSHOT_ITEM_BYTES, TOMBSTONES_MAX, TOMBSTONES_PRUNED_PER_ENTRY_MAX,
};
use crate::kv::snapshot::record::{ByteSlice, Record};
use crate::kv::snapshot::{Content, Restore, RestoreError, contents, write};

pub(super) fn items(machine: &StateMachine) -> Vec<Vec<u8>> {
    let mut items = Vec::new();
    let mut keep = |item: &[u8]| {
        items.push(item.to_vec());
        Ok::<(), std::convert::Infallible>(())
    };
    let Ok(()) = write(machine, &mut keep);
    items
}

pub(super) fn restore<I: AsRef<[u8]>>(items: &[I]) -> Result<StateMachine, RestoreError> {
    let mut restore = Restore::default();
    items.iter().try_for_each(|item| restore.item(item.as_ref()))?;
    restore.finish()
}

/// Writes a snapshot of the state and restores it.
pub(super) fn round_trip(machine: &StateMachine) -> StateMachine {
    restore(&items(machine)).expect("a written snapshot restores")
}

/// A state that produces every kind of record.
fn populated(version: ClusterVersion) -> Server {
    let mut server = Server::at(version);
    for number in 0..20 {
        server.write(set_for(&format!("key {number}"), "1", 5 + 7 * number));
    }
    server.write(set("number", "41"));
    server.write(set("empty", ""));
    server.write(delete("key 19"));
    for (client, sequence) in [("ana", 1), ("ana", 2), ("bob", 1), ("ana", 3)] {
        let command = if sequence == 2 { increment("empty") } else { increment("number") };
        server.write(Proposal::once(bytes(client), sequence, command));
    }
    for (server_number, sequence) in [(2, 4), (2, 9), (2, 10), (3, 1)] {
        let mut bytes = encoding::encode(&set("from", "afar").into(), 0);
        let request = RequestId { server: server_number, incarnation: 5, sequence };
        encoding::tag(&mut bytes, request, 1);
        let index = server.machine.applied_index() + 1;
        server.apply(index, server.now_ms, &bytes);
    }
    // Leave some keys expired but not yet removed.
    let index = server.machine.applied_index() + 1;
    server.machine.advance_to(index, server.now_ms + 60, 0, &mut Vec::new());
    server
}

/// Without the reset, as with `old` here, the first write of a new server would be ignored.
#[test]
fn a_restored_cluster_accepts_writes_from_first_incarnations() {
    for version in versions() {
        let old = round_trip(&populated(version).machine);
        let mut new = old.clone();
        new.reset_for_new_cluster(new.applied_index() + crate::config::limits::RESTORE_INDEX_GAP);
        for (mut machine, is_executed) in [(old.clone(), false), (new.clone(), true)] {
            let mut bytes = encoding::encode(&set("first", "write").into(), 0);
            encoding::tag(&mut bytes, RequestId { server: 2, incarnation: 1, sequence: 1 }, 1);
            let index = machine.applied_index() + 1;
            let applied = machine.apply_encoded(index, machine.clock_ms(), &bytes, &mut Vec::new());
            assert_eq!(applied.reply.is_some(), is_executed);
        }
        // Everything else is preserved, in particular the ONCE table.
        assert_eq!(new, round_trip(&new));
        assert_eq!((new.store(), new.clock_ms()), (old.store(), old.clock_ms()));
        let mut again = new.clone();
        let once = Proposal::once(bytes("ana"), 3, increment("number"));
        let mut encoded = encoding::encode(&once, 0);
        encoding::tag(&mut encoded, RequestId { server: 1, incarnation: 1, sequence: 1 }, 1);
        let index = again.applied_index() + 1;
        let repeated = again.apply_encoded(index, again.clock_ms(), &encoded, &mut Vec::new());
        assert_eq!(repeated.reply, Some(Reply::Integer(44)), "the reply is cached");
        let number = Query::Get { key: bytes("number") };
        let read = |it: &mut StateMachine| it.read_as_is(&number.clone().into(), 0, usize::MAX);
        assert_eq!(read(&mut again), read(&mut new));
    }
}

/// A snapshot's keys can be listed, in order, without building the state.
#[test]
fn the_pairs_of_a_snapshot_are_those_of_its_state() {
    for version in versions() {
        let mut machine = populated(version).machine;
        let mut shown = Vec::new();
        for (number, item) in (1..).zip(items(&machine)) {
            let mut each = |content: Content<'_>| {
                let Content::Pair(pair) = content else { return Ok(()) };
                shown.push((
                    pair.key.to_vec(),
                    pair.value.to_vec(),
                    pair.version,
                    pair.deadline_ms,
                ));
                Ok::<(), RestoreError>(())
            };
            contents(number, &item, &mut each).expect("the items are valid");
        }
        let clock_ms = machine.clock_ms();
        let is_alive = |deadline: &Option<u64>| deadline.is_none_or(|at| at > clock_ms);
        let alive = shown.iter().filter(|(.., deadline)| is_alive(deadline)).count();
        assert_eq!(alive, machine.store().len(), "expired keys are listed but not counted");
        assert!(shown.is_sorted_by_key(|(key, ..)| key.clone()));
        for (key, value, version, deadline_ms) in shown {
            assert!(version <= machine.applied_index());
            let query = Query::GetVersioned { key: Bytes::from(&key) };
            if is_alive(&deadline_ms) {
                let version = i64::try_from(version).expect("a log index");
                let pair = vec![Reply::Value(value.into()), Reply::Integer(version)];
                assert_eq!(
                    machine.read_as_is(&query.into(), 0, usize::MAX).into_reply(),
                    Reply::List(pair)
                );
            }
        }
        let error =
            contents(7, &[0xFF], &mut |_| Ok::<(), RestoreError>(())).expect_err("no record");
        assert_matches!(error, RestoreError::Damaged { item: 7, .. }, "{error}");
    }
}

/// S72: a snapshot preserves the requests seen, so a retry after it changes nothing.
#[test]
fn a_retry_after_a_snapshot_is_executed_once() {
    for mut server in versions().map(Server::at) {
        let once = Proposal::once(bytes("ana"), 1, increment("n"));
        assert_eq!(server.write(once.clone()), Reply::Integer(1));
        let mut duplicate = encoding::encode(&increment("n").into(), 0);
        encoding::tag(&mut duplicate, RequestId { server: 1, incarnation: 1, sequence: 1 }, 1);

        server.machine = round_trip(&server.machine);
        assert_eq!(server.apply(2, 2, &duplicate).reply, None);
        assert_eq!(server.write(once), Reply::Integer(1));
        assert_eq!(server.query(get("n")), value("1"));
    }
}

#[test]
fn the_whole_state_round_trips() {
    for version in versions() {
        let machine = populated(version).machine;
        let restored = round_trip(&machine);
        restored.store().check();
        assert_eq!(restored, machine);
        assert_eq!(restored.state_hash(), machine.recomputed_hash());
        assert_eq!(round_trip(&machine_at(version)), machine_at(version));
    }
}

/// Only some of one entry's tombstones may survive, either because there are too many or because
/// pruning is incremental. The survivors are then at the horizon. If such a snapshot could not be
/// loaded, no server could restart.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn partly_pruned_tombstones_round_trip() {
    let mut server = Server::at(ClusterVersion::V1);
    let fill = |server: &mut Server, keys: usize| {
        for numbers in (0..keys).collect::<Vec<_>>().chunks(1000) {
            let pairs = numbers.iter().map(|number| (bytes(&number.to_string()), bytes("")));
            server.write(Command::SetMany { pairs: pairs.collect(), if_absent: false });
        }
    };
    fill(&mut server, TOMBSTONES_MAX + 2);
    server.write(Command::Flush);
    assert_eq!(server.machine.store().tombstones().horizon(), server.machine.applied_index());
    assert_eq!(round_trip(&server.machine), server.machine);

    let mut server = Server::at(ClusterVersion::V1);
    fill(&mut server, TOMBSTONES_PRUNED_PER_ENTRY_MAX + 2);
    server.write(Command::Flush);
    let flushed = server.machine.applied_index();
    while server.machine.store().tombstones().horizon() == 0 {
        server.tick(server.now_ms);
    }
    assert_eq!(server.machine.store().tombstones().horizon(), flushed);
    assert_eq!(server.machine.store().tombstones().iter().count(), 2);
    assert_eq!(round_trip(&server.machine), server.machine);
}

/// Snapshots are streamed item by item, so the item size bounds the memory needed. The state is
/// large enough for trees with many nodes.
#[test]
fn items_are_small_unless_a_value_is_large() {
    for mut server in versions().map(Server::at) {
        for number in 0..5000_i64 {
            let key = (number * 7919 % 5000).to_string();
            if number % 3 == 0 {
                server.write(set_for(&key, &key, 10_000 + number % 100));
            } else {
                server.write(set(&key, &"long ".repeat(number as usize % 20)));
            }
        }
        let large = "x".repeat(3 * SNAPSHOT_ITEM_BYTES);
        server.write(set("2500 is followed by this", &large));
        server.tick(10_050);

        let items = items(&server.machine);
        let restored = restore(&items).expect("a written snapshot restores");
        restored.store().check();
        assert_eq!(restored, server.machine);
        assert!(items.iter().all(|item| !item.is_empty()));
        let larger: Vec<_> = items.iter().filter(|item| item.len() > SNAPSHOT_ITEM_BYTES).collect();
        assert_eq!(larger.len(), 1);
        assert!(larger[0].len() < large.len() + 64);
        assert!(items.len() < 12, "small records share an item");
    }
}

/// A snapshot cut short by a full disk, for example, must not restore.
#[test]
fn a_truncated_or_duplicated_snapshot_is_rejected() {
    for version in versions() {
        let whole = items(&populated(version).machine).concat();
        for length in 0..whole.len() {
            assert!(restore(&[&whole[..length]]).is_err(), "cut at {length}");
            // Item boundaries do not matter, as long as they do not split a record.
            let halves = restore(&[&whole[..length], &whole[length..]]);
            assert!(
                halves.is_err_and(|error| matches!(error, RestoreError::Damaged { .. }))
                    || restore(&[&whole[..length], &whole[length..]]) == restore(&[&whole])
            );
        }
        assert_eq!(restore::<&[u8]>(&[]), Err(RestoreError::Incomplete { item: 0 }));
        let what = "a record is out of order";
        assert_eq!(restore(&[&whole, &whole]), Err(RestoreError::Damaged { item: 2, what }));
    }
}

/// A snapshot from a later version must be reported as such, whatever bytes follow.
#[test]
fn an_unknown_encoding_version_is_reported() {
    let mut items = items(&StateMachine::default());
    items[0][1] = 99;
    items[0].extend([0xff; 9]);
    assert_eq!(restore(&items), Err(RestoreError::Encoding { found: 99 }));
}

/// Snapshots outlive the binary that wrote them. If this test must change, so must the encoding
/// version.
#[test]
fn the_snapshot_encoding_is_stable() {
    let mut server = Server::at(ClusterVersion::V1);
    server.write(set_for("color", "blue", 1000));
    server.write(delete("gone"));
    server.write(Proposal::once(bytes("ana"), 1, increment("n")));
    let hex: String =
        items(&server.machine).concat().iter().map(|it| format!("{it:02x}")).collect();
    let expected = "0001010303000205636f6c6f7204626c75650101e90702016e01310300040101\
                    040603616e6101030307020208d4cd8eadf2a683a619";
    assert_eq!(hex, expected);
}

pub(super) fn records(item: &[u8]) -> Vec<Record<'_>> {
    let mut rest = item;
    let mut records = Vec::new();
    while !rest.is_empty() {
        let (record, after) = postcard::take_from_bytes(rest).expect("a record");
        records.push(record);
        rest = after;
    }
    records
}

pub(super) fn encoded(records: &[Record<'_>]) -> Vec<u8> {
    records.iter().flat_map(|it| postcard::to_vec(it).expect("a record")).collect()
}

/// Restores a crafted item after fixing up its hash.
pub(super) fn restore_crafted(item: &[u8]) -> Result<StateMachine, RestoreError> {
    match restore(&[item]) {
        Err(RestoreError::Hash { found, .. }) => {
            let mut records = records(item);
            records.pop();
            records.push(Record::End { hash: found });
            restore(&[encoded(&records)])
        }
        result => result,
    }
}

/// S98: every invariant of the tables is validated on load. Otherwise an assertion would crash the
/// server, possibly days later.
#[test]
fn crafted_records_are_refused() {
    let pair = |key: &'static str, version, deadline_ms: Option<u64>| {
        let key = ByteSlice(key.as_bytes());
        let value = ByteSlice(b"v");
        Record::Pair { key, value, version, deadline: deadline_ms.map(Into::into) }
    };
    let tombstone =
        |key: &'static str, index| Record::Tombstone { key: ByteSlice(key.as_bytes()), index };
    let client = |name: &'static str, last, used_at, used_ms| {
        let name = ByteSlice(name.as_bytes());
        Record::Client { name, last, used_at, used_ms }
    };
    let server = |server| Record::Server { server, incarnation: 1, low_water_mark: 5 };
    let range = |first, last| Record::Range { first, last };
    let reply = || Record::Reply(crate::kv::snapshot::reply::ReplyRecord::Done);
    let many_replies = [vec![client("c", 99, 100, 1)], vec![reply(); ONCE_REPLIES_MAX + 1]];
    let names: Vec<String> = (0..=TOMBSTONES_MAX).map(|number| format!("{number:06}")).collect();
    let many_tombstones = names.iter().map(|name| {
        let key = ByteSlice(name.as_bytes());
        Record::Tombstone { key, index: 50 }
    });
    let cases = [
        ("keys are not in order", vec![pair("b", 1, None), pair("a", 1, None)]),
        ("keys are not in order", vec![pair("a", 1, None), pair("a", 1, None)]),
        ("a key's version is out of range", vec![pair("a", 101, None)]),
        ("a key's version is out of range", vec![pair("a", 0, None)]),
        ("a deadline is out of range", vec![pair("a", 1, Some(0))]),
        ("a deadline is out of range", vec![pair("a", 1, Some(1 << 63))]),
        ("a record is out of order", vec![tombstone("b", 50), pair("a", 1, None)]),
        ("tombstones are not in order", vec![tombstone("b", 50), tombstone("a", 50)]),
        ("a tombstone's index is out of range", vec![tombstone("a", 101)]),
        ("a tombstone is older than the horizon", vec![tombstone("a", 9)]),
        ("too many tombstones", many_tombstones.collect()),
        ("a key that exists has a tombstone", vec![pair("a", 1, None), tombstone("a", 50)]),
        ("servers are not in order", vec![server(2), server(2)]),
        ("a sequence range belongs to no server", vec![range(7, 8)]),
        ("a sequence range is invalid", vec![server(2), range(8, 7)]),
        ("a sequence range is invalid", vec![server(2), range(8, u64::MAX)]),
        ("sequence ranges overlap or are adjacent", vec![server(2), range(5, 8)]),
        ("sequence ranges overlap or are adjacent", vec![server(2), range(7, 8), range(9, 9)]),
        ("a reply belongs to no client", vec![reply()]),
        ("clients are not in order", vec![client("b", 1, 1, 1), client("a", 1, 2, 1)]),
        ("a client's last use is in the future", vec![client("a", 1, 101, 1)]),
        ("a client's last use is in the future", vec![client("a", 1, 1, 1001)]),
        ("a client's sequence number is out of range", vec![client("a", 0, 1, 1)]),
        ("a client's sequence number is out of range", vec![client("a", 2, 1, 1)]),
        (
            "two clients were last used at the same index",
            vec![client("a", 1, 1, 1), client("b", 1, 1, 1)],
        ),
        ("a client has no reply", vec![client("a", 1, 1, 1)]),
        ("a client has too many replies", vec![client("a", 1, 1, 1), reply(), reply()]),
        ("a client has too many replies", many_replies.concat()),
        (
            "log time decreases between two clients",
            vec![client("a", 1, 1, 2), reply(), client("b", 1, 2, 1), reply()],
        ),
    ];
    for (what, middle) in cases {
        let header = Record::Header { applied_index: 100, clock_ms: 1000, horizon: 10 };
        let mut all = vec![Record::Encoding(1), header];
        all.extend(middle);
        all.push(Record::End { hash: 0 });
        let found = restore_crafted(&encoded(&all));
        assert_eq!(found, Err(RestoreError::Damaged { item: 1, what }), "{what}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(if cfg!(full_tests) { 1000 } else { 200 }))]

    /// Wherever the snapshot is taken, a server restored from it stays equal to the others.
    #[test]
    fn a_restored_state_behaves_like_the_original(
        version in any_version(),
        steps in proptest::collection::vec(
            (
                proptest::option::weighted(0.9, write_of(
                    proptest::sample::select(["", "a", "ab", "b"].map(bytes).to_vec()).boxed(),
                    proptest::sample::select(["", "1", "x"].map(bytes).to_vec()).boxed(),
                )),
                0..8_u64,
                (0..3_u32, 0..2_u64, 1..30_u64, 0..30_u64),
            ),
            0..40,
        ),
        taken_after in 0..40_usize,
    ) {
        let (mut machine, mut restored, mut timestamp_ms) = (machine_at(version), None, 0);
        for (position, (write, step_ms, numbers)) in steps.into_iter().enumerate() {
            if position == taken_after {
                let copy = round_trip(&machine);
                prop_assert_eq!(&copy, &machine);
                prop_assert_eq!(items(&copy), items(&machine), "equal states give equal bytes");
                restored = Some(copy);
            }
            timestamp_ms += step_ms;
            let (server, incarnation, sequence, low_water_mark) = numbers;
            let encoded = write.map(|write| {
                let mut bytes = encoding::encode(&write, 0);
                let request = RequestId { server, incarnation, sequence };
                encoding::tag(&mut bytes, request, low_water_mark.min(sequence));
                bytes
            });
            let apply = |machine: &mut StateMachine| {
                let (index, mut changes) = (machine.applied_index() + 1, Vec::new());
                let applied = match &encoded {
                    Some(it) => Some(machine.apply_encoded(index, timestamp_ms, it, &mut changes)),
                    None => {
                        machine.apply_leader_entry(index, timestamp_ms, None, &mut changes);
                        None
                    }
                };
                (applied, changes)
            };
            let reported = apply(&mut machine);
            if let Some(restored) = &mut restored {
                prop_assert_eq!(apply(restored), reported);
                prop_assert_eq!(&*restored, &machine);
                restored.store().check();
            }
            prop_assert_eq!(machine.state_hash(), machine.recomputed_hash());
        }
    }
}

/// S98: a mutated snapshot, even with its hash fixed up, is either rejected or restores a
/// consistent state that can execute further commands.
#[test]
fn a_mutated_snapshot_is_rejected_or_consistent() {
    for version in versions() {
        let server = populated(version);
        let whole = items(&server.machine).concat();
        const SEED: u64 = 1;
        let mut rng = fastrand::Rng::with_seed(SEED);
        let mut random = |below: usize| rng.usize(..below);
        let mut accepted = 0;
        let rounds = if cfg!(full_tests) { 100_000 } else { 2_000 };
        for round in 0..rounds {
            let mut mutated = whole.clone();
            for _ in 0..=random(3) {
                let at = random(mutated.len());
                match random(6) {
                    0 => mutated[at] = random(256) as u8,
                    1 => mutated[at] ^= 1 << random(8),
                    2 => mutated[at] = mutated[at].wrapping_add(1),
                    3 => mutated.insert(at, [0, 1, 0x7f, 0x80, 0xff][random(5)]),
                    4 => {
                        mutated.remove(at);
                    }
                    _ => {
                        let length = random(40).min(mutated.len() - at);
                        let piece = mutated[at..at + length].to_vec();
                        let to = random(mutated.len());
                        mutated.splice(to..to, piece);
                    }
                }
            }
            if let Ok(machine) = restore(&[&mutated]) {
                assert_eq!(
                    machine, server.machine,
                    "the hash missed a change: seed {SEED}, round {round}"
                );
            }
            let Ok(machine) = restore_crafted(&mutated) else { continue };
            accepted += 1;
            machine.store().check();
            assert_eq!(machine.state_hash(), machine.recomputed_hash());
            let now_ms = machine.clock_ms().saturating_add(50);
            let changes = Vec::new();
            let mut server = Server { machine, now_ms, changes };
            server.tick(now_ms);
            for command in [increment("number"), delete("key 15"), Command::Flush] {
                let index = server.machine.applied_index() + 1;
                let mut encoded = encoding::encode(&command.into(), 0);
                let request = RequestId { server: 9, incarnation: 1, sequence: index };
                encoding::tag(&mut encoded, request, 1);
                server.apply(index, server.now_ms, &encoded);
            }
            server.machine.store().check();
        }
        assert!(
            accepted > rounds / 100,
            "seed {SEED}: only {accepted} mutations passed validation"
        );
    }
}
