//! The rules that every row of the table must follow, whatever its arguments and its budget.
//!
//! The arguments are generated from each row's usage and then damaged, so a new row is covered
//! without a change here.

use std::panic::{AssertUnwindSafe, catch_unwind};

use super::dump::PAYLOADS;
use super::{Client, render, unescape};
use crate::kv::StateMachine;
use crate::kv::access::KeyAccess;
use crate::kv::commands::{Budget, Flag, Random, Section, Spec, TABLE};
use crate::kv::store::Value;
use crate::kv::tests::prelude::*;

const CALLS_PER_ROW: u64 = 300;

/// A word that is too long for a packed collection.
pub(super) const LONG: &str =
    "0123456789012345678901234567890123456789012345678901234567890123456789";

/// Keys of every type: small, with one element and a deadline, and not packed.
pub(super) const SETUP: &str = "
    SET string 12
    SET string1 LONG PX 9000
    HSET hash 0 1 1 2 2 a
    HSET hash1 1 1
    HSET hash2 0 1 1 LONG LONG 2
    RPUSH list 2 1 0 1
    RPUSH list1 1
    RPUSH list2 0 LONG 1
    SADD set 0 1 2
    SADD set1 1
    SADD set2 0 1 LONG
    ZADD zset 0 0 1 1 inf 2
    ZADD zset1 1 1
    ZADD zset2 -inf 0 1 1 1 LONG
    XADD stream 1 0 1
    XADD stream 2 1 LONG
    XADD stream 2-1 0 1
    XGROUP CREATE stream 1 0
    XREADGROUP GROUP 1 1 COUNT 2 STREAMS stream >
    XGROUP CREATE stream1 1 $ MKSTREAM
    PEXPIRE stream1 9000
    PEXPIRE hash1 9000
    PEXPIRE list1 9000
    PEXPIRE set1 9000
    PEXPIRE zset1 9000";

pub(super) const KEYS: &str =
    "none string string1 hash hash1 hash2 list list1 list2 set set1 set2 zset zset1 zset2";

/// The commands of streams need a matching group and id too, so they mostly get a stream.
const STREAM_KEYS: &str = "none string list stream1 stream stream stream stream stream";

const HOSTILE: &str = r#""" \x00 \xff LONG * # ( [ - + 0.5 -0 inf -inf nan 1e308 1e4932 0x1p-1074
    16 64 -100 2147483648 4294967295 4294967296 4611686018427387904 -4611686018427387904
    9223372036854775807 -9223372036854775807 -9223372036854775808 18446744073709551615
    #9223372036854775807 *->1 BY GET STORE LIMIT COUNT MATCH WITHSCORES NX
    $ > ~ 1-* (1 18446744073709551615-18446744073709551615 STREAMS"#;

pub(super) fn pick(random: &Random, words: &str) -> Bytes {
    let words: Vec<_> = words.split_whitespace().collect();
    match words[random.below(words.len())] {
        "LONG" => LONG.into(),
        word => unescape(word),
    }
}

/// The usage with one of each set of alternatives that have several words, such as a geo command
/// with one center, one shape and at most one destination.
fn with_chosen_phrases(spec: &Spec, random: &Random) -> String {
    let parts = spec.usage.split_inclusive(['[', ']']).map(|part| {
        if !part.contains('|') || !part.contains(' ') {
            return part.to_owned();
        }
        let phrases: Vec<_> = part.trim_end_matches(']').split('|').collect();
        format!("] {}", phrases[random.below(phrases.len())])
    });
    let usage = parts.collect::<String>().replace("[] ", "");
    usage.replace("coordinates", &"longitude latitude ".repeat(3))
}

/// Arguments that follow the usage, but for a few.
pub(super) fn arguments(spec: &Spec, random: &Random) -> Vec<Bytes> {
    let mut words = Vec::new();
    let mut is_skipped = false;
    let mut depth = 0;
    let is_geo = spec.section == Section::Geo;
    let has_phrases = is_geo || spec.usage.contains("numfields");
    let usage = if has_phrases { &with_chosen_phrases(spec, random) } else { spec.usage };
    for token in usage.split_whitespace() {
        if depth == 0 {
            is_skipped = token.starts_with('[') && random.below(2) == 0;
        }
        depth = depth + token.matches('[').count() - token.matches(']').count();
        let name = pick(random, &token.replace(['[', ']'], "").replace('|', " "));
        let choices = match &name[..] {
            _ if is_skipped => continue,
            b"..." => continue,
            b"numkeys" | b"numfields" => "1 2",
            b"min" | b"max" => "- + [1 (1 0 1 inf",
            b"old" => "1 12 12",
            b"unit" => "M KM FT MI",
            b"vertices" => "3",
            // Small scores are positions in the south-western corner of the map.
            b"longitude" => "-180 -179.9 0 180",
            b"latitude" => "-85.05112878 -85 0 85.05112878",
            b"radius" | b"width" | b"height" => "0 1 100000 inf",
            b"key" if is_geo => "none string zset zset1 zset2",
            b"type" => "i1 u8 i64 u63 hash",
            [b'k', b'e', b'y', ..] if spec.name.starts_with('X') => STREAM_KEYS,
            b"key" if spec.name.contains("LOCK") => "none string list lock lock lock",
            b"token" | b"index" if spec.name.contains("LOCK") => "0 4 5",
            b"payload" => &PAYLOADS,
            b"id" => "0 1 1 2 3 > *",
            b"source" | b"destination" | [b'k', b'e', b'y', ..] => KEYS,
            [b'A'..=b'Z', ..] => std::str::from_utf8(&name).expect("a keyword"),
            _ => "0 1 1 2 -1",
        };
        words.push(pick(random, choices));
    }
    while random.below(2) == 0 {
        let at = random.below(words.len() + 1);
        match (random.below(6), at < words.len()) {
            (0, true) => drop(words.remove(at)),
            (1, true) => words[at] = words[random.below(words.len())].clone(),
            (2, _) | (_, false) => words.insert(at, pick(random, HOSTILE)),
            (_, true) => words[at] = pick(random, HOSTILE),
        }
    }
    words
}

/// A key's version, deadline and contents.
fn describe(machine: &StateMachine, key: &[u8]) -> Option<(u64, Option<u64>, Vec<u8>)> {
    let found = machine.store().find(key)?;
    let contents = match found.value {
        Value::String(string) => string.joined().to_vec(),
        Value::Collection(collection) => {
            assert!(!collection.is_void(), "an empty collection stays");
            collection.recomputed_hash().to_le_bytes().into()
        }
    };
    Some((found.version, found.deadline.map(u64::from), contents))
}

/// Executes a call on a copy of `start`. Returns whether it has succeeded and, if a write, written.
fn check_rules(start: &StateMachine, call: &Call, random: &Random) -> bool {
    let allowance = || if random.below(6) == 0 { random.below(40) } else { 20_000 };
    let budget = Budget::new(allowance(), allowance(), allowance());
    let mut after = start.clone();
    let mut events = Vec::new();
    let index = start.applied_index() + 1;
    let mut entry = after.advance_to(index, start.clock_ms(), 0, &mut events);
    let before = after.clone();
    let outcome = call.execute(&mut after.databases, Database::FIRST, &mut entry, &budget, random);
    let outcome = outcome.unwrap_or_else(crate::kv::reply::Reply::from);

    let has_failed = render(&outcome).starts_with('-');
    let has_changed = after.state_hash() != before.state_hash() || !events.is_empty();
    assert!(!(has_changed && has_failed), "a failure changes the state: {outcome:?}");
    assert!(!has_changed || call.writes(), "a read changes the state");
    let keys = KEYS.split(' ').chain(STREAM_KEYS.split(' ')).map(Bytes::from);
    for key in keys.chain(call.arguments().iter().cloned()).filter(|_| has_changed) {
        let old = describe(&before, &key);
        let new = describe(&after, &key);
        if old != new && !call.spec().keys.listed().is_empty() {
            let is_written = |access: KeyAccess| !access.is_given_by(true, false);
            let is_named = call.keys().any(|(named, access)| *named == key && is_written(access));
            assert!(is_named, "{key:?} changes without write access");
            // It may note that its consumer was seen, which does not count as a write.
            let entries = format!("{} [[", key.escape_ascii());
            let was_only_seen = match call.name() {
                "XREADGROUP" => !render(&outcome).contains(&entries),
                "XCLAIM" => render(&outcome) == "[]",
                "XAUTOCLAIM" => render(&outcome).ends_with(" [] []]"),
                _ => false,
            };
            if was_only_seen {
                continue;
            }
            assert!(new.is_none_or(|(version, ..)| version == index), "{key:?} keeps its version");
            assert!(!events.is_empty(), "{key:?} changes without an event");
        }
    }
    if call.writes() {
        assert_eq!(after.state_hash(), after.recomputed_hash(), "the state hash is wrong");
    }
    !has_failed && has_changed == call.writes()
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn no_call_panics_fails_halfway_or_writes_to_a_key_that_it_does_not_name() {
    let mut client = Client::new();
    client.check("LEASE GRANT 9000 \n LEASE GRANT 9000 \n LOCK lock 1 LEASE 2 => :4");
    client.check("LOCKQUEUE lock 1 LEASE 3 WAIT 0 => [:5]");
    client.check(&SETUP.replace("LONG", LONG));
    client.check("HEXPIRE hash 9 FIELDS 2 0 1 \n HEXPIRE hash2 9 FIELDS 1 1");
    client.check("RPUSH list held");
    client.pop(1, "RPOP list");
    let start = &client.server.machine;
    let hash = start.recomputed_hash();
    let is_logged = |spec: &&Spec| spec.is_call && !spec.has(Flag::IsLocalRead);
    let mut never_effective = Vec::new();
    for spec in TABLE.iter().map(|row| &row.spec).filter(is_logged) {
        let mut effective = 0;
        for seed in 0..CALLS_PER_ROW {
            let random = Random::new(seed);
            let arguments = arguments(spec, &random);
            let Some(call) = Call::new(spec.name.as_bytes(), arguments, 1000) else { continue };
            match catch_unwind(AssertUnwindSafe(|| check_rules(start, &call, &random))) {
                Ok(is_effective) => effective += usize::from(is_effective),
                Err(_) => panic!("seed {seed}: {} {:?}", spec.name, call.arguments()),
            }
        }
        never_effective.extend((effective == 0).then_some(spec.name));
    }
    assert_eq!(never_effective, [""; 0], "the arguments never reach the work of these commands");
    assert_eq!(start.recomputed_hash(), hash, "a write to a copy has changed the original");
}
