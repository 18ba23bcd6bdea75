//! ONCE with calls, and with replies of every kind and size.

use super::transactions::MIB;
use super::{Client, render};
use crate::kv::bytes::Bytes;
use crate::kv::cluster::ClusterVersion;
use crate::kv::dedup::{Capacity, OnceTable};
use crate::kv::tests::prelude::*;
use crate::kv::tests::snapshot::round_trip;
use crate::kv::tests::{bytes, value};

fn once(client: &mut Client, name: &str, line: &str) -> Reply {
    let statement = client.statement(line);
    client.propose(Proposal::Once { client: bytes(name), sequence: 1, statement })
}

#[test]
fn a_retry_returns_the_first_reply_even_after_a_snapshot() {
    let mut client = Client::new();
    client.each("3 SADD s a b c d e f; RPUSH l a b c; ZADD z 1 a 2 b 3 c; RPUSH large MIB MIB");
    let lines = [
        "3 SPOP s 3",
        "LPOP l 2",
        "LPOP absent 2",
        "LPOP z",
        "LSET l 9 x",
        "ZINCRBY z 0.5 a",
        "ZMPOP 1 z MIN COUNT 2",
        "LPOP large 2",
        "BITFIELD bits OVERFLOW FAIL INCRBY u1 0 5 GET u8 0",
        "TYPE z",
    ];
    let first = lines.map(|line| once(&mut client, line, line));
    let restored = round_trip(&client.server.machine);
    assert!(restored == client.server.machine);
    client.server.machine = restored;
    client.events.clear();
    for (line, first) in lines.iter().zip(first) {
        let expected = if first == Reply::Text("zset") { value("zset") } else { first };
        assert_eq!(render(&once(&mut client, line, line)), render(&expected), "{line}");
    }
    assert_eq!(client.events, []);
    client.check("");
}

#[test]
fn large_replies_evict_only_each_other() {
    let large = Reply::List(vec![Reply::Value(Bytes::from(vec![0; MIB])); 60]);
    let replies = [("small", Reply::Ok), ("a", large.clone()), ("b", large.clone()), ("c", large)];
    let mut table = OnceTable::default();
    for (index, (name, reply)) in (1..).zip(&replies) {
        let rules = Capacity { version: ClusterVersion::V6, ..Capacity::default() };
        table.record(index, 0, rules, (bytes(name), 1), reply);
    }
    let kept: Vec<_> = table.clients().map(|(name, _)| name.clone()).collect();
    assert_eq!(kept, ["b", "c", "small"].map(bytes));
    assert_eq!(
        table.lookup(5, 0, &bytes("a"), 1),
        Some(Reply::from(Unknown::OnceForgotten { last: 1 }))
    );
}

#[test]
fn the_table_shrinks_with_the_memory_of_the_smallest_member() {
    let reply = Reply::Value(vec![0; 1_000_000].into());
    let budget = crate::kv::budget::EntryBudget { time_ms: 1000, memory_bytes: 64 << 20 };
    for (version, kept) in [(ClusterVersion::V6, 16), (ClusterVersion::V7, 11)] {
        let mut table = OnceTable::default();
        for index in 1..=16 {
            let capacity = Capacity { version, budget, reserve_bytes: None };
            table.record(index, 0, capacity, (index.to_string().into(), 1), &reply);
        }
        assert_eq!(table.clients().count(), kept);
    }
}
