//! ONCE: deduplication of client retries.

mod evicted;

use super::*;
use crate::config::limits::{
    ONCE_BYTES_MAX, ONCE_CLIENTS_MAX, ONCE_IDLE_MS_MAX, ONCE_REPLIES_BYTES_MAX, ONCE_REPLIES_MAX,
};
use crate::kv::cluster::ClusterVersion;
use crate::kv::dedup::OnceTable;

fn once(client: &str, sequence: u64, command: Command) -> Proposal {
    Proposal::once(bytes(client), sequence, command)
}

/// S71: a retry gets the reply of the first attempt, through whichever server it arrives.
#[test]
fn a_retry_gets_the_cached_reply_and_is_not_executed() {
    for mut server in versions().map(Server::at) {
        for _ in 0..3 {
            assert_eq!(server.write(once("ana", 1, increment("n"))), Reply::Integer(1));
        }
        assert_eq!(server.write(once("ana", 2, increment("n"))), Reply::Integer(2));
        assert_eq!(server.write(once("ana", 1, increment("n"))), Reply::Integer(1), "no restart");
        assert_eq!(server.write(once("bob", 1, increment("n"))), Reply::Integer(3));
        // An error caused by the value is cached like any other reply.
        server.write(set("n", "x"));
        assert_eq!(server.write(once("ana", 3, increment("n"))), Reply::not_integer());
        server.write(set("n", "7"));
        assert_eq!(server.write(once("ana", 3, increment("n"))), Reply::not_integer());
        assert_eq!(server.query(get("n")), value("7"));
    }
}

/// A command that may already have executed, or that arrives too early, is not executed.
#[test]
fn gaps_unknown_clients_and_evicted_replies_are_refused() {
    for mut server in versions().map(Server::at) {
        assert_eq!(
            server.write(once("ana", 2, increment("n"))),
            Reply::from(Unknown::OnceUnknownClient)
        );
        assert_eq!(
            server.write(once("ana", 0, increment("n"))),
            Reply::from(Unknown::OnceUnknownClient)
        );
        server.write(once("ana", 1, increment("n")));
        assert_eq!(
            server.write(once("ana", 3, increment("n"))),
            Reply::from(InvalidRequest::OnceGap { expected: 2 })
        );
        let many = ONCE_REPLIES_MAX as u64 + 1;
        for sequence in 2..=many {
            server.write(once("ana", sequence, increment("n")));
        }
        let forgotten = Reply::from(Unknown::OnceForgotten { last: many });
        assert_eq!(server.write(once("ana", 1, increment("n"))), forgotten);
        assert_eq!(server.machine.state_hash(), server.machine.recomputed_hash());
        assert_eq!(server.write(once("ana", 2, increment("n"))), Reply::Integer(2));
        assert_eq!(server.write(once("ana", 0, increment("n"))), forgotten);
        assert_eq!(server.query(get("n")), Reply::Value(bytes(&many.to_string())));
    }
}

/// The idle time counts from the client's last command, even if that was a retry.
#[test]
fn an_idle_client_is_evicted_after_a_day() {
    let mut server = Server::at(ClusterVersion::V1);
    server.write(once("ana", 1, increment("n"))); // at 1
    server.now_ms = 99;
    server.write(once("ana", 1, increment("n"))); // at 100
    server.tick(99 + ONCE_IDLE_MS_MAX);
    let mut late = server.clone();
    assert_eq!(late.machine.once, server.machine.once);
    late.tick(100 + ONCE_IDLE_MS_MAX);
    assert_eq!(late.write(once("ana", 2, increment("n"))), Reply::from(Unknown::OnceUnknownClient));
    assert_eq!(late.machine.once, OnceTable::default());
    server.now_ms = 0; // a timestamp from a slow clock does not rewind log time
    assert_eq!(server.write(once("ana", 2, increment("n"))), Reply::Integer(2));
}

/// Clients can invent any number of names, so the table must be bounded.
#[test]
fn a_full_table_evicts_the_least_recently_used_client() {
    let mut table = OnceTable::default();
    let mut index = 0;
    let mut use_it = |table: &mut OnceTable, name: &str, sequence: u64, reply: &Reply| {
        index += 1;
        let found = table.lookup(index, 0, &bytes(name), sequence);
        if found.is_none() {
            table.record(
                index,
                0,
                crate::kv::dedup::Capacity { version: ClusterVersion::V1, ..Default::default() },
                (bytes(name), sequence),
                reply,
            );
        }
        found
    };
    for number in 0..ONCE_CLIENTS_MAX {
        assert_eq!(use_it(&mut table, &number.to_string(), 1, &Reply::Ok), None);
    }
    assert_eq!(use_it(&mut table, "0", 1, &Reply::Ok), Some(Reply::Ok));
    assert_eq!(use_it(&mut table, "one more", 1, &Reply::Ok), None);
    let unknown = Some(Reply::from(Unknown::OnceUnknownClient));
    assert_eq!(use_it(&mut table, "1", 2, &Reply::Ok), unknown);
    assert_eq!(use_it(&mut table, "0", 2, &Reply::Ok), None, "it was used since");

    // Bytes are limited too, per client and in total, but the newest reply is always kept.
    let large = Reply::Value(Bytes::from(vec![b'x'; ONCE_REPLIES_BYTES_MAX]));
    for sequence in 1..=3 {
        assert_eq!(use_it(&mut table, "large", sequence, &large), None);
    }
    assert_eq!(use_it(&mut table, "large", 3, &large), Some(large.clone()));
    let forgotten = Reply::from(Unknown::OnceForgotten { last: 3 });
    assert_eq!(use_it(&mut table, "large", 2, &large), Some(forgotten));
    let mut recomputed = table.clone();
    recomputed.recompute_sums();
    assert_eq!(table, recomputed, "the incremental sums match the recomputed ones");
    for number in 0..=ONCE_BYTES_MAX / ONCE_REPLIES_BYTES_MAX {
        use_it(&mut table, &format!("large {number}"), 1, &large);
    }
    assert_eq!(use_it(&mut table, "large", 4, &large), unknown);
    let last = format!("large {}", ONCE_BYTES_MAX / ONCE_REPLIES_BYTES_MAX);
    assert_eq!(use_it(&mut table, &last, 1, &large), Some(large));
}
