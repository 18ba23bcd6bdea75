//! SCAN and KEYS, including scans of a changing keyspace.

use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;

use super::*;
use crate::config::limits::{QUERY_WORK_MAX, RANGE_PAIRS_MAX, SCAN_KEYS_MAX, V1_REPLY_BYTES_MAX};
use crate::kv::cluster::since;

fn page(
    server: &mut Server,
    cursor: u64,
    pattern: Option<&str>,
    count: usize,
) -> (u64, Vec<Bytes>) {
    let Reply::List(mut parts) =
        server.query(Query::Scan { cursor, pattern: pattern.map(bytes), count })
    else {
        panic!("SCAN returns a list");
    };
    let (Some(Reply::List(keys)), Some(Reply::Value(cursor))) = (parts.pop(), parts.pop()) else {
        panic!("SCAN returns a cursor and a list of keys");
    };
    let key = |outcome| match outcome {
        Reply::Value(key) => key,
        other => panic!("keys are values, not {other:?}"),
    };
    let cursor = std::str::from_utf8(&cursor).expect("cursors are decimal");
    (cursor.parse().expect("cursors are decimal"), keys.into_iter().map(key).collect())
}

/// Some of these keys are adjacent in SCAN order and some are not.
fn number() -> impl Strategy<Value = u32> {
    (0..6_u32, 0..10_u32).prop_map(|(hundreds, ones)| hundreds * 100 + ones)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(600))]

    /// Redis's guarantee: a key that exists throughout the scan is returned at least once, and a
    /// key that never existed is not returned.
    #[test]
    fn a_key_present_throughout_a_scan_is_returned(
        version in any_version(),
        keys in proptest::collection::btree_set(number(), 0..40),
        meanwhile in proptest::collection::vec((number(), any::<bool>()), 0..80),
        counts in proptest::collection::vec(0..9_usize, 1..9),
    ) {
        let mut server = Server::at(version);
        let mut staying: BTreeSet<u32> = keys.clone();
        let mut ever = keys.clone();
        keys.iter().for_each(|key| { server.write(set(&key.to_string(), "v")); });
        let (mut cursor, mut seen) = (0, BTreeMap::new());
        let mut meanwhile = meanwhile.into_iter();
        for round in 0.. {
            let (next, keys) = page(&mut server, cursor, None, counts[round % counts.len()]);
            for key in keys {
                *seen.entry(String::from_utf8_lossy(&key).parse::<u32>().expect("a number"))
                    .or_insert(0) += 1;
            }
            cursor = next;
            if cursor == 0 {
                break;
            }
            prop_assert!(cursor < 1 << 53, "some clients keep it in a floating-point number");
            for (key, is_set) in meanwhile.by_ref().take(2) {
                if is_set {
                    server.write(set(&key.to_string(), "v"));
                    ever.insert(key);
                } else {
                    server.write(delete(&key.to_string()));
                    staying.remove(&key);
                }
            }
        }
        let reported: BTreeSet<u32> = seen.keys().copied().collect();
        let missing = staying.difference(&reported);
        prop_assert!(reported.is_superset(&staying), "{:?} are missing", missing);
        prop_assert!(reported.is_subset(&ever));
        prop_assert!(seen.values().all(|times| *times == 1));
    }
}

/// Runs a query in a transaction, at the server's cluster version.
fn in_transaction(server: &mut Server, query: Query) -> Reply {
    let operations = vec![Statement::from(query)];
    match server.write(Proposal::transaction(Vec::new(), operations)) {
        Reply::List(mut outcomes) => outcomes.remove(0),
        other => panic!("not a list, but {other:?}"),
    }
}

/// The applier visits a bounded number of keys. A larger page is left to another thread.
#[test]
fn a_page_is_bounded() {
    for version in versions() {
        let mut server = Server::at(version);
        for number in 0..3 * SCAN_KEYS_MAX {
            server.write(set(&number.to_string(), "v"));
        }
        let scan = |count| Query::Scan { cursor: 0, pattern: None, count };
        let Reply::List(reply) = in_transaction(&mut server, scan(usize::MAX)) else { panic!() };
        let expected =
            if version < since::LARGE_LISTINGS { SCAN_KEYS_MAX } else { 3 * SCAN_KEYS_MAX };
        assert_matches!(&reply[1], Reply::List(keys) if keys.len() == expected);
        let pairs = (0..QUERY_WORK_MAX).map(|number| (bytes(&format!("-{number}")), bytes("v")));
        server.write(Command::SetMany { pairs: pairs.collect(), if_absent: false });
        for (count, is_deferred) in [(QUERY_WORK_MAX, false), (QUERY_WORK_MAX + 1, true)] {
            let outcome = server.machine.read_as_is(&scan(count).into(), 0, V1_REPLY_BYTES_MAX);
            assert_eq!(matches!(outcome, ReadResult::Slow(_)), is_deferred);
            assert_eq!(page(&mut server, 0, None, count).1.len(), count);
        }
        let (cursor, keys) = page(&mut server, 0, None, SCAN_KEYS_MAX);
        assert_eq!(keys.len(), SCAN_KEYS_MAX);
        let (_, more) = page(&mut server, cursor, None, 0);
        assert_eq!(more.len(), 1, "there is always progress");
        assert!(!keys.contains(&more[0]));
        let (beyond, keys) = page(&mut server, u64::MAX, None, 10);
        assert_eq!((beyond, keys.len()), (0, 0), "an invalid cursor ends the scan");

        // A pattern that is slow to match makes the page shorter.
        let long = format!("*{}", "x".repeat(10_000));
        let (cursor, keys) = page(&mut server, 0, Some(&long), 3 * SCAN_KEYS_MAX + QUERY_WORK_MAX);
        assert!(cursor != 0 && keys.is_empty());
    }
}

/// During an upgrade a client may bring a cursor from a server with the older order. It must not
/// miss keys as a result.
#[test]
fn a_cursor_from_the_older_order_restarts_the_scan() {
    for mut server in versions().map(Server::at) {
        let keys: BTreeSet<Bytes> = (0..100).map(|number| bytes(&number.to_string())).collect();
        for number in 0..100 {
            server.write(set(&number.to_string(), "v"));
        }
        let latest_former = (1 << 52) - 1;
        for cursor in [1, 1 << 36, latest_former] {
            let (next, reported) = page(&mut server, cursor, None, 1000);
            assert_eq!((next, reported.into_iter().collect()), (0, keys.clone()));
        }
    }
}

/// A cursor could not say at which of them to continue.
#[test]
fn keys_with_equal_positions_share_a_page() {
    for version in versions() {
        let colliding = ["475510:x", "678461:x"];
        let position = |key: &str| crate::kv::store::scan_position(key.as_bytes());
        assert_eq!(position(colliding[0]), position(colliding[1]));
        let mut server = Server::at(version);
        colliding.iter().for_each(|key| {
            server.write(set(key, "v"));
        });
        assert_eq!(page(&mut server, 0, None, 1), (0, colliding.map(bytes).to_vec()));
    }
}

/// A partial reply would look like a complete one.
#[test]
fn keys_returns_every_match_or_an_error() {
    for version in versions() {
        let mut server = Server::at(version);
        for number in 0..RANGE_PAIRS_MAX {
            server.write(set(&format!("user:{number}"), "v"));
        }
        server.write(set("other", "v"));
        let keys = |server: &mut Server, pattern: &str| {
            let asked = server.machine.read_as_is(
                &Query::Keys { pattern: bytes(pattern) }.into(),
                0,
                V1_REPLY_BYTES_MAX,
            );
            assert_matches!(asked, ReadResult::Slow(_), "KEYS is always deferred");
            server.query(Query::Keys { pattern: bytes(pattern) })
        };
        let count = |outcome| match outcome {
            Reply::List(list) => list.len(),
            other => panic!("not a list, but {other:?}"),
        };
        let all = Query::Keys { pattern: bytes("*") };
        assert_eq!(count(keys(&mut server, "*")), RANGE_PAIRS_MAX + 1);
        let ReadResult::Slow(deferred) = server.machine.read_as_is(&all.clone().into(), 0, 1000)
        else {
            panic!()
        };
        assert_eq!(deferred.run(), Reply::reply_too_big(1000));
        if version < since::LARGE_LISTINGS {
            assert_eq!(in_transaction(&mut server, all), Reply::too_many_keys(RANGE_PAIRS_MAX));
        } else {
            assert_eq!(count(in_transaction(&mut server, all)), RANGE_PAIRS_MAX + 1);
        }
        assert_eq!(count(keys(&mut server, "user:*")), RANGE_PAIRS_MAX);
        assert_eq!(keys(&mut server, "o?h[a-f]r"), Reply::List(vec![value("other")]));
        assert_eq!(keys(&mut server, r"\user:7"), Reply::List(vec![value("user:7")]));

        // A deferred query sees the store as of its arrival.
        let outcome = server.machine.read_as_is(
            &Query::Keys { pattern: bytes("o*") }.into(),
            0,
            V1_REPLY_BYTES_MAX,
        );
        server.write(Command::Flush);
        let ReadResult::Slow(deferred) = outcome else { panic!("KEYS is always deferred") };
        assert_eq!(deferred.run(), Reply::List(vec![value("other")]));
    }
}
