//! Snapshots: a restored state goes on like its original, and damaged ones are refused.

use proptest::prelude::*;

use super::*;
use crate::kv::encoding::tests::write_of;
use crate::kv::snapshot::{Octets, Pair, Record, Restore, RestoreError, pairs, write};
use crate::limits::{
    ONCE_REPLIES_MAX, SNAPSHOT_ITEM_BYTES, TOMBSTONES_MAX, TOMBSTONES_PRUNED_PER_ENTRY_MAX,
};

fn items(machine: &StateMachine) -> Vec<Vec<u8>> {
    let mut items = Vec::new();
    let mut keep = |item: &[u8]| {
        items.push(item.to_vec());
        Ok::<(), std::convert::Infallible>(())
    };
    let Ok(()) = write(machine, &mut keep);
    items
}

fn restore<I: AsRef<[u8]>>(items: &[I]) -> Result<StateMachine, RestoreError> {
    let mut restore = Restore::default();
    items.iter().try_for_each(|item| restore.item(item.as_ref()))?;
    restore.finish()
}

/// The state as it comes back from a snapshot.
pub(super) fn reread(machine: &StateMachine) -> StateMachine {
    restore(&items(machine)).expect("what was written can be read")
}

/// A state in which there is something of everything.
fn rich() -> Server {
    let mut server = Server::default();
    for number in 0..20 {
        server.write(set_for(&format!("key {number}"), "1", 5 + 7 * number));
    }
    server.write(set("number", "41"));
    server.write(set("empty", ""));
    server.write(delete("key 19"));
    for (client, sequence) in [("ana", 1), ("ana", 2), ("bob", 1), ("ana", 3)] {
        let command = if sequence == 2 { increment("empty") } else { increment("number") };
        server.write(Write::once(bytes(client), sequence, command));
    }
    for (server_number, serial) in [(2, 4), (2, 9), (2, 10), (3, 1)] {
        let mut bytes = encoding::encode(&set("from", "afar").into());
        let request = RequestId { server: server_number, incarnation: 5, serial };
        encoding::tag(&mut bytes, request, 1);
        let index = server.machine.applied_index() + 1;
        server.machine.apply(index, server.now_ms, &bytes, &mut server.changes);
    }
    // Some keys are overdue and still there.
    let index = server.machine.applied_index() + 1;
    server.machine.advance_to(index, server.now_ms + 60, 0, &mut server.changes);
    server
}

/// A state that another cluster begins with. Put the bug back by leaving `begin_cluster` out: then
/// the first write of a server's first incarnation is ignored, as with `old` here.
#[test]
fn a_new_cluster_is_not_taken_for_an_older_life_of_its_servers() {
    let old = reread(&rich().machine);
    let mut new = old.clone();
    new.begin_cluster();
    for (mut machine, is_executed) in [(old.clone(), false), (new.clone(), true)] {
        let mut bytes = encoding::encode(&set("first", "write").into());
        encoding::tag(&mut bytes, RequestId { server: 2, incarnation: 1, serial: 1 }, 1);
        let index = machine.applied_index() + 1;
        let applied = machine.apply(index, machine.clock_ms(), &bytes, &mut Vec::new());
        assert_eq!(applied.outcome.is_some(), is_executed);
    }
    // All else is as it was, above all ONCE.
    assert_eq!(new, reread(&new));
    assert_eq!((new.store(), new.clock_ms()), (old.store(), old.clock_ms()));
    let mut again = new.clone();
    let once = Write::once(bytes("ana"), 3, increment("number"));
    let mut encoded = encoding::encode(&once);
    encoding::tag(&mut encoded, RequestId { server: 1, incarnation: 1, serial: 1 }, 1);
    let index = again.applied_index() + 1;
    let repeated = again.apply(index, again.clock_ms(), &encoded, &mut Vec::new());
    assert_eq!(repeated.outcome, Some(Outcome::Integer(44)), "answered as before, not executed");
    let number = Query::Get { key: bytes("number") };
    assert_eq!(again.query(&number, 0, usize::MAX), new.query(&number, 0, usize::MAX));
}

/// A snapshot can be looked at without building its state: all keys, in their order, and no others.
#[test]
fn the_pairs_of_a_snapshot_are_those_of_its_state() {
    let mut machine = rich().machine;
    let mut shown = Vec::new();
    for (number, item) in (1..).zip(items(&machine)) {
        let mut each = |pair: Pair<'_>| {
            shown.push((pair.key.to_vec(), pair.value.to_vec(), pair.version, pair.deadline_ms));
            Ok::<(), RestoreError>(())
        };
        pairs(number, &item, &mut each).expect("they are well");
    }
    let clock_ms = machine.clock_ms();
    let is_alive = |deadline: &Option<u64>| deadline.is_none_or(|at| at > clock_ms);
    let alive = shown.iter().filter(|(.., deadline)| is_alive(deadline)).count();
    assert_eq!(alive, machine.store().len(), "overdue keys are part of the state, and not counted");
    assert!(shown.is_sorted_by_key(|(key, ..)| key.clone()));
    for (key, value, version, deadline_ms) in shown {
        assert!(version <= machine.applied_index());
        let query = Query::GetVersioned { key: Bytes::from(&key) };
        if is_alive(&deadline_ms) {
            let version = i64::try_from(version).expect("a log index");
            let pair = vec![Outcome::Value(value.into()), Outcome::Integer(version)];
            assert_eq!(machine.query(&query, 0, usize::MAX), Outcome::List(pair));
        }
    }
    let error = pairs(7, &[0xFF], &mut |_| Ok::<(), RestoreError>(())).expect_err("no record");
    assert!(matches!(error, RestoreError::Damaged { item: 7, .. }), "{error}");
}

/// S72: requests seen before a snapshot are known after it, so a second attempt changes nothing.
#[test]
fn a_retry_behind_a_snapshot_is_executed_once() {
    let mut server = Server::default();
    let once = Write::once(bytes("ana"), 1, increment("n"));
    assert_eq!(server.write(once.clone()), Outcome::Integer(1));
    let mut twin = encoding::encode(&increment("n").into());
    encoding::tag(&mut twin, RequestId { server: 1, incarnation: 1, serial: 1 }, 1);

    server.machine = reread(&server.machine);
    assert_eq!(server.machine.apply(2, 2, &twin, &mut server.changes).outcome, None);
    assert_eq!(server.write(once), Outcome::Integer(1));
    assert_eq!(server.ask(get("n")), value("1"));
}

/// A server that was restored must go on like those that were not.
#[test]
fn everything_in_a_state_comes_back() {
    let machine = rich().machine;
    let restored = reread(&machine);
    restored.store.check();
    assert_eq!(restored, machine);
    assert_eq!(restored.state_hash(), machine.recomputed_hash());
    assert_eq!(reread(&StateMachine::default()), StateMachine::default());
}

/// An entry can delete so many keys that only some of their tombstones are kept: at once, as there
/// are too many, or a span of the log later, as each entry forgets a few. The rest lie at the
/// horizon. If no server could load a snapshot of such a state, all servers would end.
#[test]
fn what_is_half_forgotten_comes_back() {
    let mut server = Server::default();
    let fill = |server: &mut Server, keys: usize| {
        for numbers in (0..keys).collect::<Vec<_>>().chunks(1000) {
            let pairs = numbers.iter().map(|number| (bytes(&number.to_string()), bytes("")));
            server.write(Command::SetMany { pairs: pairs.collect(), if_absent: false });
        }
    };
    fill(&mut server, TOMBSTONES_MAX + 2);
    server.write(Command::Flush);
    assert_eq!(server.machine.store.tombstones().horizon(), server.machine.applied_index());
    assert_eq!(reread(&server.machine), server.machine);

    let mut server = Server::default();
    fill(&mut server, TOMBSTONES_PRUNED_PER_ENTRY_MAX + 2);
    server.write(Command::Flush);
    let flushed = server.machine.applied_index();
    while server.machine.store.tombstones().horizon() == 0 {
        server.tick(server.now_ms);
    }
    assert_eq!(server.machine.store.tombstones().horizon(), flushed);
    assert_eq!(server.machine.store.tombstones().keys().count(), 2);
    assert_eq!(reread(&server.machine), server.machine);
}

/// A large state is in many items, and its trees have more than a few nodes. A snapshot is written
/// and read item by item, so that little of it is in memory.
#[test]
fn items_are_small_unless_a_value_is_large() {
    let mut server = Server::default();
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
    let restored = restore(&items).expect("what was written can be read");
    restored.store.check();
    assert_eq!(restored, server.machine);
    assert!(items.iter().all(|item| !item.is_empty()));
    let larger: Vec<_> = items.iter().filter(|item| item.len() > SNAPSHOT_ITEM_BYTES).collect();
    assert_eq!(larger.len(), 1);
    assert!(larger[0].len() < large.len() + 64);
    assert!(items.len() < 12, "small ones are put together");
}

/// A snapshot that a full disk cut off, or that lacks a piece, is no state.
#[test]
fn a_cut_or_a_missing_or_doubled_item_is_noticed() {
    let whole = items(&rich().machine).concat();
    for length in 0..whole.len() {
        assert!(restore(&[&whole[..length]]).is_err(), "cut at {length}");
        // Where items end does not matter, as long as no record is torn.
        let halves = restore(&[&whole[..length], &whole[length..]]);
        assert!(
            halves.is_err_and(|error| matches!(error, RestoreError::Damaged { .. }))
                || restore(&[&whole[..length], &whole[length..]]) == restore(&[&whole])
        );
    }
    assert_eq!(restore::<&[u8]>(&[]), Err(RestoreError::Incomplete { item: 0 }));
    let what = "a record stands in the wrong place";
    assert_eq!(restore(&[&whole, &whole]), Err(RestoreError::Damaged { item: 2, what }));
}

/// A later version will write other items: this one must say so, whatever bytes follow.
#[test]
fn another_encoding_is_named_and_not_guessed() {
    let mut items = items(&StateMachine::default());
    items[0][1] = 2;
    items[0].extend([0xff; 9]);
    assert_eq!(restore(&items), Err(RestoreError::Encoding { found: 2 }));
}

/// Snapshots on disks outlive the program that wrote them: if this test must be changed, so must
/// the version of the encoding.
#[test]
fn the_encoding_stays_as_it_is() {
    let mut server = Server::default();
    server.write(set_for("color", "blue", 1000));
    server.write(delete("gone"));
    server.write(Write::once(bytes("ana"), 1, increment("n")));
    let hex: String =
        items(&server.machine).concat().iter().map(|it| format!("{it:02x}")).collect();
    let expected = "0001010303000205636f6c6f7204626c75650101e90702016e01310300040101\
                    040603616e6101030307020208d4cd8eadf2a683a619";
    assert_eq!(hex, expected);
}

fn records(item: &[u8]) -> Vec<Record<'_>> {
    let (mut rest, mut records) = (item, Vec::new());
    while !rest.is_empty() {
        let (record, behind) = postcard::take_from_bytes(rest).expect("a record");
        records.push(record);
        rest = behind;
    }
    records
}

fn encoded(records: &[Record<'_>]) -> Vec<u8> {
    records.iter().flat_map(|it| postcard::to_stdvec(it).expect("a record")).collect()
}

/// Restores a crafted item as if its author had computed the right hash.
fn restore_crafted(item: &[u8]) -> Result<StateMachine, RestoreError> {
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

/// S98: everything that the tables rely on is checked. Otherwise their own assertions would end the
/// process, or a command would, days later.
#[test]
fn crafted_records_are_refused() {
    let pair = |key: &'static str, version, deadline_ms| {
        let (key, value) = (Octets(key.as_bytes()), Octets(b"v"));
        Record::Pair { key, value, version, deadline_ms }
    };
    let tombstone =
        |key: &'static str, index| Record::Tombstone { key: Octets(key.as_bytes()), index };
    let client = |name: &'static str, last, used_at, used_ms| {
        let name = Octets(name.as_bytes());
        Record::Client { name, last, used_at, used_ms }
    };
    let server = |server| Record::Server { server, incarnation: 1, floor: 5 };
    let range = |first, last| Record::Range { first, last };
    let answer = || Record::Answer((&Outcome::Done).into());
    let many_answers = [vec![client("c", 99, 100, 1)], vec![answer(); ONCE_REPLIES_MAX + 1]];
    let names: Vec<String> = (0..=TOMBSTONES_MAX).map(|number| format!("{number:06}")).collect();
    let many_tombstones = names.iter().map(|name| {
        let key = Octets(name.as_bytes());
        Record::Tombstone { key, index: 50 }
    });
    let cases = [
        ("keys are not in order", vec![pair("b", 1, None), pair("a", 1, None)]),
        ("keys are not in order", vec![pair("a", 1, None), pair("a", 1, None)]),
        ("a value will be written only later", vec![pair("a", 101, None)]),
        ("a value will be written only later", vec![pair("a", 0, None)]),
        ("a deadline is no time", vec![pair("a", 1, Some(0))]),
        ("a deadline is no time", vec![pair("a", 1, Some(1 << 63))]),
        ("a record stands in the wrong place", vec![tombstone("b", 50), pair("a", 1, None)]),
        ("tombstones are not in order", vec![tombstone("b", 50), tombstone("a", 50)]),
        ("a key will be deleted only later", vec![tombstone("a", 101)]),
        ("a tombstone is older than the horizon", vec![tombstone("a", 9)]),
        ("there are more tombstones than are kept", many_tombstones.collect()),
        ("a key that exists has a tombstone", vec![pair("a", 1, None), tombstone("a", 50)]),
        ("servers are not in order", vec![server(2), server(2)]),
        ("a range of serials belongs to no server", vec![range(7, 8)]),
        ("a range of serials is none", vec![server(2), range(8, 7)]),
        ("a range of serials is none", vec![server(2), range(8, u64::MAX)]),
        ("ranges of serials touch", vec![server(2), range(5, 8)]),
        ("ranges of serials touch", vec![server(2), range(7, 8), range(9, 9)]),
        ("an answer belongs to no client", vec![answer()]),
        ("clients are not in order", vec![client("b", 1, 1, 1), client("a", 1, 2, 1)]),
        ("a client will be named only later", vec![client("a", 1, 101, 1)]),
        ("a client will be named only later", vec![client("a", 1, 1, 1001)]),
        ("a client has done more than there was time for", vec![client("a", 0, 1, 1)]),
        ("a client has done more than there was time for", vec![client("a", 2, 1, 1)]),
        ("two clients were named by one entry", vec![client("a", 1, 1, 1), client("b", 1, 1, 1)]),
        ("a client has no answer", vec![client("a", 1, 1, 1)]),
        ("a client has more answers than are kept", vec![client("a", 1, 1, 1), answer(), answer()]),
        ("a client has more answers than are kept", many_answers.concat()),
        (
            "log time went back between two clients",
            vec![client("a", 1, 1, 2), answer(), client("b", 1, 2, 1), answer()],
        ),
    ];
    for (what, middle) in cases {
        let head = Record::Head { applied_index: 100, clock_ms: 1000, horizon: 10 };
        let mut all = vec![Record::Encoding(1), head];
        all.extend(middle);
        all.push(Record::End { hash: 0 });
        let found = restore_crafted(&encoded(&all));
        assert_eq!(found, Err(RestoreError::Damaged { item: 1, what }), "{what}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(500))]

    /// Whenever a snapshot is taken, a server that begins with it does what the others do.
    #[test]
    fn a_restored_state_goes_on_like_its_original(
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
        let (mut machine, mut restored, mut stamp_ms) = (StateMachine::default(), None, 0);
        for (position, (write, step_ms, numbers)) in steps.into_iter().enumerate() {
            if position == taken_after {
                let copy = reread(&machine);
                prop_assert_eq!(&copy, &machine);
                prop_assert_eq!(items(&copy), items(&machine), "equal states give equal bytes");
                restored = Some(copy);
            }
            stamp_ms += step_ms;
            let (server, incarnation, serial, floor) = numbers;
            let encoded = write.map(|write| {
                let mut bytes = encoding::encode(&write);
                let request = RequestId { server, incarnation, serial };
                encoding::tag(&mut bytes, request, floor.min(serial));
                bytes
            });
            let apply = |machine: &mut StateMachine| {
                let (index, mut changes) = (machine.applied_index() + 1, Vec::new());
                let applied = match &encoded {
                    Some(bytes) => Some(machine.apply(index, stamp_ms, bytes, &mut changes)),
                    None => {
                        machine.apply_nothing(index, stamp_ms, &mut changes);
                        None
                    }
                };
                (applied, changes)
            };
            let told = apply(&mut machine);
            if let Some(restored) = &mut restored {
                prop_assert_eq!(apply(restored), told);
                prop_assert_eq!(&*restored, &machine);
                restored.store.check();
            }
            prop_assert_eq!(machine.state_hash(), machine.recomputed_hash());
        }
    }
}

/// S98: a snapshot with some bytes changed is refused, even if an attacker repairs the hash; or it
/// is a state like any other, and executes further commands.
#[test]
fn a_hundred_thousand_mutations_do_no_harm() {
    let server = rich();
    let whole = items(&server.machine).concat();
    let mut seed = 0x2545_f491_4f6c_dd1d_u64;
    let mut random = |below: usize| {
        seed ^= seed << 13;
        seed ^= seed >> 7;
        seed ^= seed << 17;
        (seed >> 33) as usize % below
    };
    let mut accepted = 0;
    for round in 0..100_000 {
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
            assert_eq!(machine, server.machine, "the hash is right, and the state is not: {round}");
        }
        let Ok(machine) = restore_crafted(&mutated) else { continue };
        accepted += 1;
        machine.store.check();
        assert_eq!(machine.state_hash(), machine.recomputed_hash());
        let (now_ms, changes) = (machine.clock_ms().saturating_add(50), Vec::new());
        let mut server = Server { machine, now_ms, changes };
        server.tick(now_ms);
        for command in [increment("number"), delete("key 15"), Command::Flush] {
            let index = server.machine.applied_index() + 1;
            let mut encoded = encoding::encode(&command.into());
            let request = RequestId { server: 9, incarnation: 1, serial: index };
            encoding::tag(&mut encoded, request, 1);
            server.machine.apply(index, server.now_ms, &encoded, &mut server.changes);
        }
        server.machine.store.check();
    }
    assert!(accepted > 1000, "only {accepted} mutations got as far as the hash");
}
