//! String commands, and the limits on values and replies.

use std::assert_matches;

use super::*;
use crate::config::limits::{
    FLUSHED_KEYS_MAX, QUERY_WORK_MAX, RANGE_BYTES_MAX, RANGE_PAIRS_MAX, V1_REPLY_BYTES_MAX,
    V1_VALUE_BYTES_MAX,
};

/// S99: all servers must agree on what an integer is and when it overflows.
#[test]
fn integers_are_canonical_and_do_not_wrap() {
    for version in versions() {
        for text in ["0", "7", "-7", "9223372036854775807", "-9223372036854775808"] {
            assert_eq!(parse_integer(text.as_bytes()), text.parse().ok(), "{text}");
        }
        let not_integers =
            ["", "-", "-0", "00", "07", "-07", "+7", " 7", "7 ", "7\n", "1e3", "0x7"];
        let too_big = ["9223372036854775808", "-9223372036854775809", "99999999999999999999"];
        for text in not_integers.iter().chain(&too_big) {
            assert_eq!(parse_integer(text.as_bytes()), None, "{text:?}");
        }

        let mut server = Server::at(version);
        let mut add = |delta| {
            let outcome = server.write(Command::Increment { key: bytes("n"), delta });
            (outcome, server.machine.store().get(&bytes("n")).map(|found| found.version))
        };
        assert_eq!(add(i64::MAX), (Reply::Integer(i64::MAX), Some(1)));
        assert_eq!(add(1), (Reply::overflow(), Some(1)), "a refused increment changes nothing");
        assert_eq!(add(i64::MIN), (Reply::Integer(-1), Some(3)));
        assert_eq!(add(i64::MIN), (Reply::overflow(), Some(3)));
        server.write(set("n", "07"));
        assert_eq!(server.write(increment("n")), Reply::not_integer());
    }
}

/// The limit is enforced when a value grows, not only when a request is parsed.
#[test]
fn append_stops_at_the_largest_value() {
    for mut server in versions().map(Server::at) {
        let append = |length| Command::Append {
            key: bytes("k"),
            value: Bytes::from(vec![b'x'; length]),
            value_bytes_max: V1_VALUE_BYTES_MAX as u64,
        };
        let max = V1_VALUE_BYTES_MAX as i64;
        assert_eq!(server.write(append(V1_VALUE_BYTES_MAX - 1)), Reply::Integer(max - 1));
        assert_eq!(server.write(append(1)), Reply::Integer(max));
        let too_big = Reply::value_too_big(V1_VALUE_BYTES_MAX + 1, V1_VALUE_BYTES_MAX);
        assert_eq!(server.write(append(1)), too_big);
        assert_eq!(server.machine.store().get(&bytes("k")).map(|found| found.version), Some(2));
    }
}

/// SETRANGE has the same size limit as APPEND, and also keeps the deadline.
#[test]
fn setrange_overwrites_and_zero_pads() {
    for mut server in versions().map(Server::at) {
        let set_range = |offset, value: &str| Command::SetRange {
            key: bytes("k"),
            offset,
            value: bytes(value),
            value_bytes_max: 8,
        };
        assert_eq!(server.write(set_range(3, "")), Reply::Integer(0));
        assert_eq!(server.query(get("k")), Reply::Nothing, "nothing is written");
        assert_eq!(server.write(set_range(2, "ab")), Reply::Integer(4));
        assert_eq!(server.query(get("k")), value("\0\0ab"));
        assert_eq!(server.write(set_range(3, "cdefg")), Reply::Integer(8));
        let too_big = Reply::value_too_big(9, 8);
        assert_eq!(server.write(set_range(4, "hijkl")), too_big);
        let too_big = Reply::value_too_big(usize::MAX, 8);
        assert_eq!(server.write(set_range(u64::MAX, "x")), too_big);
        server.write(set_for("k", "abc", 1000));
        assert_eq!(server.write(set_range(1, "x")), Reply::Integer(3));
        assert_eq!(server.query(get("k")), value("axc"));
        let deadline_ms = server.machine.store().get(b"k").and_then(|found| found.deadline_ms);
        assert!(deadline_ms.is_some(), "as APPEND does");
    }
}

/// Renaming a key to itself must not lose it.
#[test]
fn rename_and_copy_carry_the_deadline() {
    for mut server in versions().map(Server::at) {
        let rename = |key: &str, new_key: &str, if_absent| Command::Rename {
            key: bytes(key),
            new_key: bytes(new_key),
            if_absent,
        };
        let copy = |replace| Command::Copy { key: bytes("b"), new_key: bytes("a"), replace };
        let found =
            |server: &Server, key: &str| server.machine.store().get(key.as_bytes()).cloned();
        server.write(set_for("a", "1", 1000));
        let deadline_ms = found(&server, "a").and_then(|found| found.deadline_ms);
        assert_eq!(server.write(rename("x", "a", false)), Reply::no_such_key());
        assert_eq!(server.write(rename("a", "a", false)), Reply::Ok);
        assert_eq!(server.write(rename("a", "a", true)), Reply::Integer(0));
        assert_eq!(server.query(get("a")), value("1"));

        server.changes.clear();
        assert_eq!(server.write(rename("a", "b", true)), Reply::Integer(1));
        let reported: Vec<_> =
            server.changes.iter().map(|it| (&it.key[..], it.value.is_some())).collect();
        assert_eq!(
            reported,
            [(b"a".as_slice(), false), (b"b".as_slice(), true)],
            "both keys are reported"
        );
        assert_eq!(server.query(get("a")), Reply::Nothing);
        assert_eq!(found(&server, "b").and_then(|found| found.deadline_ms), deadline_ms);

        assert_eq!(server.write(copy(false)), Reply::Integer(1));
        assert_eq!(found(&server, "a").and_then(|found| found.deadline_ms), deadline_ms);
        server.write(set("b", "2"));
        assert_eq!(server.write(copy(false)), Reply::Integer(0));
        assert_eq!(server.write(rename("b", "a", true)), Reply::Integer(0));
        assert_eq!(server.query(get("a")), value("1"));
        assert_eq!(server.write(copy(true)), Reply::Integer(1));
        let copied = found(&server, "a").map(|found| (found.value, found.deadline_ms));
        assert_eq!(copied, Some((bytes("2"), None)));
        server.machine.store().check();
    }
}

#[test]
fn append_does_not_modify_a_value_already_returned() {
    for version in versions() {
        let append = Command::Append {
            key: bytes("k"),
            value: bytes(&["x"; 30].concat()),
            value_bytes_max: 1000,
        };
        let mut server = Server::at(version);
        server.write(append.clone());
        let Reply::Value(old) = server.query(get("k")) else { panic!("it exists") };
        server.write(append);
        assert_eq!(old, bytes(&["x"; 30].concat()));
        assert_eq!(server.query(Query::Length { key: bytes("k") }), Reply::Integer(60));
    }
}

/// S76: a reply is measured before memory is allocated for it.
#[test]
fn large_replies_are_refused() {
    for mut server in versions().map(Server::at) {
        let half = Bytes::from(vec![b'x'; RANGE_BYTES_MAX / 2]);
        for key in ["a", "b", "c"] {
            server.write(Command::set(bytes(key), half.clone(), Condition::Always));
        }
        let range = |server: &mut Server, from: &str, to: Option<&str>, limit| {
            let query = Query::Range { from: bytes(from), to: to.map(bytes), limit };
            match server.query(query) {
                Reply::List(list) => list.len() / 2,
                other => panic!("a range is a list, not {other:?}"),
            }
        };
        assert_eq!(range(&mut server, "", None, RangeLimit::First(10)), 3);
        assert_eq!(range(&mut server, "b", Some("b"), RangeLimit::First(10)), 0);
        assert_eq!(range(&mut server, "c", Some("a"), RangeLimit::First(10)), 0);
        assert_eq!(range(&mut server, "", None, RangeLimit::First(0)), 0);

        let mut mget = |keys| server.query(Query::GetMany { keys: vec![bytes("a"); keys] });
        let keys_max = V1_REPLY_BYTES_MAX / half.len();
        assert_matches!(mget(keys_max), Reply::List(list) if list.len() == keys_max);
        assert_eq!(mget(keys_max + 1), Reply::reply_too_big(V1_REPLY_BYTES_MAX));

        for number in 0..RANGE_PAIRS_MAX + 1 {
            server.write(set(&format!("d{number}"), ""));
        }
        assert_eq!(range(&mut server, "d", None, RangeLimit::All), RANGE_PAIRS_MAX + 1);
    }
}

/// A range makes progress even if its first pair exceeds the byte limit.
#[test]
fn a_range_returns_at_least_one_pair() {
    for mut server in versions().map(Server::at) {
        server.write(set("k", &"x".repeat(V1_VALUE_BYTES_MAX)));
        let query = Query::Range { from: bytes(""), to: None, limit: RangeLimit::First(10) };
        assert_matches!(server.query(query), Reply::List(list) if list.len() == 2);
    }
}

#[test]
fn every_query_respects_the_reply_limit() {
    for mut server in versions().map(Server::at) {
        for key in ["ab", "ac", "ad"] {
            server.write(set(key, "12345678"));
        }
        let all = || bytes("*");
        let list = |count: usize| Query::GetMany { keys: vec![bytes("ab"); count] };
        let prefix = Query::Range { from: bytes("a"), to: None, limit: RangeLimit::First(10) };
        let mut run = |query: &Query, bytes_max| {
            server.machine.read_as_is(&query.clone().into(), 0, bytes_max).into_reply()
        };
        for (query, bytes) in [
            (Query::Get { key: bytes("ab") }, 8),
            (Query::GetVersioned { key: bytes("ab") }, 8),
            (Query::GetRange { key: bytes("ab"), start: 0, end: 4 }, 5),
            (list(3), 24),
            (prefix, 30),
            (Query::Scan { cursor: 0, pattern: Some(all()), count: 10 }, 7), // with the cursor
            (Query::Keys { pattern: all() }, 6),
            (Query::Echo { message: Some(all()) }, 1),
        ] {
            let fitting = run(&query, bytes);
            assert_eq!(fitting.bytes(), bytes, "{query:?}");
            let too_big = Reply::reply_too_big(bytes - 1);
            assert_eq!(run(&query, bytes - 1), too_big, "{query:?}");
        }
    }
}

/// Expired keys are invisible, but skipping many of them is slow.
#[test]
fn a_range_over_many_expired_keys_is_deferred() {
    for version in versions() {
        let mut machine = machine_at(version);
        let mut changes = Vec::new();
        let mut entry = machine.advance_to(1, 1, 0, &mut changes);
        for number in 0..QUERY_WORK_MAX {
            machine.execute(&mut entry, 0, set_for(&number.to_string(), "v", 1).into());
        }
        machine.execute(&mut entry, 0, set("z", "v").into());
        machine.advance_to(2, 10, 0, &mut changes);
        let query = Query::Range { from: bytes(""), to: None, limit: RangeLimit::First(1) };
        let ReadResult::Slow(deferred) = machine.read_as_is(&query.into(), 0, V1_REPLY_BYTES_MAX)
        else {
            panic!("the query is deferred")
        };
        assert_eq!(deferred.run(), Reply::List(vec![value("z"), value("v")]));
    }
}

/// As in Redis, both ends are inclusive and negative offsets count from the end. Unlike there, a
/// range that ends before the first byte is empty.
#[test]
fn getrange_clamps_its_offsets() {
    for mut server in versions().map(Server::at) {
        server.write(set("k", "This is a string"));
        for (start, end, part) in [
            (0, 3, "This"),
            (-3, -1, "ing"),
            (0, -1, "This is a string"),
            (10, 100, "string"),
            (i64::MIN, i64::MAX, "This is a string"),
            (5, 3, ""),
            (16, 20, ""),
            (-1, -5, ""),
            (0, i64::MIN, ""),
            (-30, -20, ""),
            (-20, -30, ""),
        ] {
            let query = Query::GetRange { key: bytes("k"), start, end };
            assert_eq!(server.query(query), value(part), "{start} {end}");
        }
        assert_eq!(server.query(Query::GetRange { key: bytes("-"), start: 0, end: -1 }), value(""));
        let operations =
            vec![Statement::from(Query::GetRange { key: bytes("k"), start: 0, end: -99 })];
        let outcome = server.write(Proposal::transaction(Vec::new(), operations));
        assert_eq!(outcome, Reply::List(vec![value("")]));
    }
}

/// Outcomes reference the keys in the store, so unread replies that repeat the same keys take no
/// additional memory for them.
#[test]
fn outcomes_do_not_copy_keys() {
    for mut server in versions().map(Server::at) {
        server.write(set(&"k".repeat(1000), "v"));
        let queries = [
            Query::Scan { cursor: 0, pattern: None, count: 10 },
            Query::Range { from: bytes(""), to: None, limit: RangeLimit::First(10) },
        ];
        let addresses = queries.map(|query| {
            let Reply::List(mut list) = server.query(query) else { panic!("a list") };
            if let Reply::List(keys) = &list[1] {
                list = keys.clone();
            }
            let Reply::Value(key) = &list[0] else { panic!("a key") };
            assert_eq!(key.len(), 1000);
            key.as_ptr()
        });
        assert_eq!(addresses[0], addresses[1]);
    }
}

/// A snapshot stores both values separately. If a running server shared them, it might not have
/// enough memory to restart.
#[test]
fn copy_does_not_share_the_value() {
    for mut server in versions().map(Server::at) {
        server.write(set("k", &"v".repeat(1000)));
        let copy = Command::Copy { key: bytes("k"), new_key: bytes("copy"), replace: false };
        assert_eq!(server.write(copy), Reply::Integer(1));
        let address =
            |key: &[u8]| server.machine.store().get(key).expect("it was set").value.as_ptr();
        assert_ne!(address(b"k"), address(b"copy"));
    }
}

/// A shared substring would keep the whole value alive without counting against any limit, and
/// would stop the next SET from reusing the memory.
#[test]
fn getrange_does_not_keep_the_whole_value_alive() {
    for mut server in versions().map(Server::at) {
        let value = Bytes::from(vec![b'x'; 1000]);
        server.write(Command::set(bytes("k"), value, Condition::Always));
        let range = |end| Query::GetRange { key: bytes("k"), start: 0, end };
        let all = server.machine.store().get(b"k").expect("it was set").value.as_ptr_range();
        for end in [9, 899] {
            let Reply::Value(part) = server.query(range(end)) else { panic!("a part") };
            assert!(!all.contains(&part.as_ptr()));
        }
    }
}

/// FLUSHALL blocks the applier of every server while it runs.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_flush_is_bounded() {
    let mut server = Server::at(ClusterVersion::V1);
    for number in 0..FLUSHED_KEYS_MAX {
        server.write(set(&number.to_string(), "v"));
    }
    let mut one_more = server.clone();
    one_more.write(set("one more", "v"));
    let refused = Reply::too_many_keys(FLUSHED_KEYS_MAX);
    assert_eq!(one_more.write(Command::Flush), refused);
    assert_eq!(one_more.query(Query::Count), Reply::Integer(FLUSHED_KEYS_MAX as i64 + 1));
    // ONCE caches this refusal too, so it must be hashed and survive a snapshot.
    let once = Proposal::once(bytes("ana"), 1, Command::Flush);
    assert_eq!(one_more.write(once.clone()), refused);
    assert_eq!(one_more.machine.state_hash(), one_more.machine.recomputed_hash());
    one_more.machine = snapshot::round_trip(&one_more.machine);
    assert_eq!(one_more.write(once), refused);
    assert_eq!(server.write(Command::Flush), Reply::Ok);
    assert_eq!(server.query(Query::Count), Reply::Integer(0));
}
