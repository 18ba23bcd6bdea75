//! The table of ONCE and the tombstones stay within the smallest member's limits.

use super::Client;
use crate::config::limits::ONCE_GENERATION_CLIENTS;
use crate::kv::budget::{EntryBudget, MemberBudget, StateLimits};
use crate::kv::cluster::{ClusterVersion, Control};
use crate::kv::dedup::{Capacity, OnceTable};
use crate::kv::tests::bytes;
use crate::kv::tests::prelude::*;
use crate::kv::tests::snapshot::round_trip;

const MIB: usize = 1 << 20;

/// Records one member with this limit on both tables, and one without any.
fn limit(client: &mut Client, bytes: u64) {
    let record = |bytes| {
        let limits = StateLimits { store_bytes: 1, once_bytes: bytes, tombstone_bytes: bytes };
        MemberBudget { limits: Some(limits), ..MemberBudget::new(1, EntryBudget::default()) }
    };
    let budgets = [(1, record(u64::MAX)), (2, record(bytes))].into_iter().collect();
    client.control(&Control::recording(budgets));
}

fn record(table: &mut OnceTable, index: usize, reply: &Reply) {
    let capacity = Capacity { version: ClusterVersion::V8, ..Capacity::default() };
    table.record(index as u64, 0, capacity, (index.to_string().into(), 1), reply);
}

#[test]
fn the_tombstones_of_all_databases_share_one_limit_and_no_deletion_is_missed() {
    let mut client = Client::new();
    let mut deletions = Vec::new();
    for database in 0..4 {
        client.check(&format!("SELECT {database}"));
        for key in (0..100).map(|number| format!("key{number}")) {
            client.check(&format!("RPUSH {key} x\nLPOP {key}"));
            deletions.push((client.database, key, client.server.machine.applied_index()));
            assert!(database == 0 || client.server.machine.tombstone_memory_bytes() <= 10_000);
        }
        if database == 0 {
            assert!(client.server.machine.tombstone_memory_bytes() > 20_000);
            limit(&mut client, 10_000);
            assert!(client.server.machine.tombstone_memory_bytes() <= 10_000);
        }
    }
    let machine = &client.server.machine;
    assert!(machine.tombstone_memory_bytes() > 9_000, "only the oldest are dropped");
    for (database, key, index) in deletions {
        assert!(machine.databases.last_modified(database, key.as_bytes()) >= index, "{key}");
    }
    assert!(round_trip(machine) == *machine);
}

#[test]
fn a_lower_limit_evicts_clients_at_once_and_none_executes_again() {
    let mut client = Client::new();
    let push = |client: &mut Client, name: usize| {
        let statement = client.statement("RPUSH list x");
        client.propose(Proposal::Once { client: name.to_string().into(), sequence: 1, statement })
    };
    (0..200).for_each(|name| drop(push(&mut client, name)));
    assert!(client.server.machine.once_memory_bytes() > 70_000);
    limit(&mut client, 40_000);
    assert!(client.server.machine.once_memory_bytes() <= 40_000);
    assert!(round_trip(&client.server.machine) == client.server.machine);
    assert_eq!(push(&mut client, 199), Reply::Integer(200));
    assert_eq!(push(&mut client, 0), Reply::from(Unknown::OnceForgotten { last: 1 }));
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_small_table_keeps_one_generation_of_evicted_clients() {
    let mut table = OnceTable::default();
    table.set_limit(Some(5 * MIB as u64));
    let count = 3 * ONCE_GENERATION_CLIENTS;
    for index in 1..=count {
        record(&mut table, index, &Reply::Ok);
        assert!(table.memory_bytes() <= 5 * MIB, "after {index} clients");
    }
    let remembered = (count - ONCE_GENERATION_CLIENTS).to_string().into();
    let forgotten = Reply::from(Unknown::OnceForgotten { last: 1 });
    assert_eq!(table.lookup(count as u64 + 1, 0, &remembered, 1), Some(forgotten));
}

#[test]
fn the_newest_large_reply_outlasts_the_commands_of_ordinary_clients() {
    let mut table = OnceTable::default();
    table.set_limit(Some(MIB as u64));
    let large = Reply::Value(vec![0; 2 * MIB].into());
    for (index, reply) in (1..).zip([&Reply::Ok, &large, &large, &Reply::Ok]) {
        record(&mut table, index, reply);
    }
    table.trim(ClusterVersion::V8);
    let kept: Vec<_> = table.clients().map(|(name, _)| name.clone()).collect();
    assert_eq!(kept, ["1", "3", "4"].map(bytes));
}

#[test]
fn a_reply_as_large_as_the_ordinary_share_evicts_no_ordinary_client() {
    let mut table = OnceTable::default();
    table.set_limit(Some(MIB as u64));
    let long = Reply::Value(vec![0; MIB / 2].into());
    for (index, reply) in (1..).zip([&Reply::Ok, &long, &Reply::Ok]) {
        record(&mut table, index, reply);
    }
    assert_eq!(table.clients().count(), 3);
}
