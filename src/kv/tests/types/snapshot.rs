//! Collections, databases and cached lists in snapshots.

use super::Client;
use crate::config::limits::{CACHED_REPLY_DEPTH_MAX, SNAPSHOT_ITEM_BYTES};
use crate::kv::StateMachine;
use crate::kv::collections::{Element, Form};
use crate::kv::snapshot::RestoreError;
use crate::kv::snapshot::record::{ByteSlice, CollectionHead, Record};
use crate::kv::snapshot::reply::ReplyRecord;
use crate::kv::tests::prelude::*;
use crate::kv::tests::snapshot::{encoded, items, records, restore, restore_crafted, round_trip};

/// The arguments of a command: `pattern` once for each number, which replaces its `#`.
fn each(pattern: &str, count: usize) -> String {
    (0..count).map(|number| pattern.replace('#', &number.to_string()) + " ").collect()
}

fn once(client: &mut Client, sequence: u64, line: &str) -> Reply {
    let words: Vec<Bytes> = line.split(' ').map(Bytes::from).collect();
    let statement = Statement { database: client.database, action: client.action(&words) };
    client.propose(Proposal::Once { client: "c".into(), sequence, statement })
}

/// A state with every form of collection, several databases, and every kind of cached reply.
fn populated() -> Client {
    let mut client = Client::new();
    let long = "x".repeat(65);
    client.check(&format!(
        "RPUSH list a b c d e f
        HSET hash b 1 a 2
        HSET big-hash a 1 b 2 c {long}
        SADD integers 3 -200 1
        SADD set c a b
        SADD big-set a b c {long}
        SREM big-set {long}
        ZADD zset 1 a -inf b 0.1 c
        ZADD big-zset 1 a 1 b 2 {long}
        XGROUP CREATE stream g 0 MKSTREAM
        XADD stream 1 a 1
        XADD stream 2-5 b 2
        XREADGROUP GROUP g c STREAMS stream >
        XADD empty MAXLEN 0 1 a 1
        PEXPIRE hash 5000
        SELECT 9
        SET string value PX 5000
        SADD gone a
        DEL gone
        SWAPDB 0 3
        SELECT 3"
    ));
    let lines = ["LPOP list 2", "LPOP none 2", "ZMPOP 1 zset MAX", "SPOP list", "LPOP list 0"];
    (1..).zip(lines).for_each(|(sequence, line)| _ = once(&mut client, sequence, line));
    client
}

#[test]
fn a_restored_state_has_every_type_database_and_cached_reply() {
    let mut original = populated();
    let mut restored = original.clone();
    restored.server.machine = round_trip(&original.server.machine);
    assert_eq!(restored.server.machine, original.server.machine);
    assert_eq!(items(&restored.server.machine), items(&original.server.machine));
    for sequence in 1..=6 {
        let [found, expected] =
            [&mut restored, &mut original].map(|it| once(it, sequence, "SPOP big-set 2"));
        assert_eq!(found, expected);
    }
    restored.check(
        "HKEYS hash => [b a]
        ZRANGE zset 0 -1 => [b c]
        OBJECT ENCODING big-set => hashtable
        SELECT 9
        GET string => value",
    );
}

/// The order of a set decides what SPOP takes, and the shape of its tree must not.
#[test]
fn large_collections_span_items_and_behave_the_same_when_restored() {
    let mut original = Client::new();
    let padding = "x".repeat(40);
    original.run(&format!("SADD set {}", each(&format!("#{padding}"), 2000)));
    original.run(&format!("RPUSH list {}", each(&format!("#{padding}"), 1000)));
    let items = items(&original.server.machine);
    assert!(items.len() > 3 && items.iter().all(|item| item.len() <= SNAPSHOT_ITEM_BYTES));
    let mut restored = original.clone();
    restored.server.machine = restore(&items).expect("a written snapshot restores");
    for line in ["SPOP set 700", "SSCAN set 0", "LTRIM list 300 -300", "SPOP set", "RPOP list 5"] {
        assert_eq!(restored.run(line), original.run(line), "{line}");
    }
    assert_eq!(restored.server.machine, original.server.machine);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_snapshot_is_verified_against_its_hash_without_keeping_the_keys() {
    let mut client = populated();
    let padding = "x".repeat(100);
    for (command, prefix) in [("SADD", ""), ("RPUSH", ""), ("HSET", "# "), ("ZADD", "# ")] {
        let elements = each(&format!("{prefix}#{padding}"), 2000);
        client.check(&format!("{command} large-{command} {elements} => :2000"));
    }
    (0..500).for_each(|_| _ = client.run(&format!("XADD large-XADD * field {padding}")));
    client.check("SETBIT patched 800000 1\nSETBIT patched 5 1");
    let machine = &client.server.machine;
    for wants_records in [false, true] {
        let verify = |items: &[Vec<u8>]| {
            let mut verifier = crate::kv::snapshot::Verifier::new(wants_records);
            items.iter().try_for_each(|item| verifier.item(item).map(drop))?;
            verifier.finish().map(|it| (it.state_hash, it.keys))
        };
        let intact = items(machine);
        assert_eq!(verify(&intact), Ok((machine.state_hash(), machine.key_count() as u64)));
        for number in 0..intact.len() {
            let Some(at) = memchr::memmem::find(&intact[number], b"xxx") else { continue };
            let mut damaged = intact.clone();
            damaged[number][at + 2] = b'y';
            assert!(verify(&damaged).is_err(), "item {number}");
        }
    }
}

/// The records of a collection that claims to have `len` elements.
fn collection<'a>(form: Form, len: u64, elements: &[Element<'a>]) -> Vec<Record<'a>> {
    let head = CollectionHead { key: ByteSlice(b"k"), form, len, version: 1, deadline: None };
    let elements = elements.iter().map(|element| Record::of_element(*element));
    [Record::Collection(head)].into_iter().chain(elements).collect()
}

/// Checks the error for these records, in an otherwise empty snapshot of this state.
#[track_caller]
fn assert_refused(machine: &StateMachine, middle: Vec<Record<'_>>, what: &'static str) {
    let empty = items(machine).concat();
    let mut all = records(&empty);
    let end = all.len() - 1;
    all.splice(end..end, middle);
    assert_eq!(restore_crafted(&encoded(&all)), Err(RestoreError::Damaged { item: 1, what }));
}

#[test]
fn crafted_collections_are_refused() {
    use Element::{Field, Plain, Scored};
    let machine = Client::new().server.machine;
    let unordered = "elements are not in order";
    let twice = "a collection has a name twice";
    let too_large = "a packed collection is too large";
    let names: Vec<String> = (0..129).map(|number| number.to_string()).collect();
    let many: Vec<_> = names.iter().map(|name| Plain(name.as_bytes())).collect();
    let cases: [(Form, &[Element<'_>], _); 15] = [
        (Form::List, &[], "a collection is empty"),
        (Form::List, &[Field(b"a", b"1")], "an element does not match the type of its collection"),
        (Form::IntegerSet, &[Plain(b"01")], "a member is not an integer"),
        (Form::IntegerSet, &[Plain(b"2"), Plain(b"-1")], unordered),
        (Form::IntegerSet, &[Plain(b"2"), Plain(b"2")], unordered),
        (Form::Set, &many, unordered),
        (Form::Hash, &[Field(b"a", b"1"), Field(b"a", b"2")], unordered),
        (Form::SortedSet, &[Scored(b"b", -0.0), Scored(b"a", 0.0)], unordered),
        (Form::PackedSortedSet, &[Scored(b"a", f64::NAN)], "a score is not a number"),
        (Form::SortedSet, &[Scored(b"a", 1.0), Scored(b"a", 2.0)], twice),
        (Form::PackedSortedSet, &[Scored(b"a", 1.0), Scored(b"a", 2.0)], twice),
        (Form::PackedHash, &[Field(b"a", b"1"), Field(b"b", b"1"), Field(b"a", b"2")], twice),
        (Form::PackedSet, &[Plain(b"a"), Plain(b"a")], twice),
        (Form::PackedSet, &many, too_large),
        (Form::PackedHash, &[Field(b"a", &[0; 65])], too_large),
    ];
    for (form, elements, what) in cases {
        assert_refused(&machine, collection(form, elements.len() as u64, elements), what);
    }
    let list = |len| collection(Form::List, len, &[Plain(b"a"), Plain(b"b")]);
    assert_refused(&machine, list(u64::MAX), "a collection lacks elements");
    assert_refused(&machine, list(1), "an element belongs to no collection");
    assert_refused(&machine, [list(2), list(2)].concat(), "keys are not in order");
    assert_refused(&StateMachine::default(), list(2), "a record is too new");
}

#[test]
fn crafted_databases_and_replies_are_refused() {
    let machine = Client::new().server.machine;
    let database = |number, horizon| Record::Database {
        database: Database::new(number).expect("a database"),
        horizon,
    };
    let swapped = |index| Record::Swapped { index };
    let client = || Record::Client { name: ByteSlice(b"c"), last: 1, used_at: 1, used_ms: 0 };
    let list = || Record::Reply(ReplyRecord::List { len: usize::MAX });
    let nested = [vec![client()], vec![list(); CACHED_REPLY_DEPTH_MAX + 1]].concat();
    for (middle, what) in [
        (vec![database(0, 0)], "databases are not in order"),
        (vec![database(2, 0), database(2, 0)], "databases are not in order"),
        (vec![database(2, 2)], "the tombstone horizon is beyond the applied index"),
        (vec![swapped(2)], "a swap's index is out of range"),
        (vec![swapped(1)], "a database was swapped with no other"),
        (vec![swapped(1), swapped(1)], "a record is out of order"),
        (vec![client(), database(2, 0)], "a record is out of order"),
        (vec![client(), list()], "a reply lacks items"),
        (vec![client(), Record::Reply(ReplyRecord::Mark(99))], "a reply has an unknown shape"),
        (nested, "a reply is nested too deeply"),
    ] {
        assert_refused(&machine, middle, what);
    }
}

/// S98: a changed byte is noticed. With the hash fixed up, the state is refused or works.
#[test]
fn a_mutated_snapshot_of_collections_is_rejected_or_consistent() {
    let original = populated();
    let whole = items(&original.server.machine).concat();
    let positions = (0..whole.len()).step_by(if cfg!(full_tests) { 1 } else { 101 });
    for (at, flipped) in positions.flat_map(|at| [(at, 1), (at, 6), (at, 0x80)]) {
        let mut mutated = whole.clone();
        mutated[at] ^= flipped;
        if let Ok(machine) = restore(&[&mutated]) {
            assert_eq!(machine, original.server.machine, "the hash missed byte {at}");
        }
        let Ok(machine) = restore_crafted(&mutated) else { continue };
        let mut client = original.clone();
        // A changed session could make the next requests look like retries.
        client.server.machine = StateMachine { sessions: Default::default(), ..machine };
        for line in ["SPOP big-set 2", "SADD integers a", "ZPOPMAX big-zset 2", "HDEL big-hash a"] {
            client.run(line);
        }
        for line in ["XADD stream * a 1", "XDEL stream 1", "XINFO STREAM stream FULL"] {
            client.run(line);
        }
        assert_eq!(round_trip(&client.server.machine), client.server.machine, "byte {at}");
    }
}
