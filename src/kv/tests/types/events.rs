//! What entries report for FEED, in all types and databases.

use std::assert_matches;

use super::Client;
use crate::config::limits::{LISTED_KEYS_MAX, SWAP_LISTED_KEYS_MAX};
use crate::kv::budget::{EntryBudget, MemberBudget};
use crate::kv::cluster::Control;
use crate::kv::store::EntryContext;
use crate::kv::tests::bytes;
use crate::kv::tests::prelude::*;

/// The events since the last call, in sorted order.
fn reported(client: &mut Client) -> String {
    let text = |Event { database, key, effect, .. }| {
        let effect = match effect {
            Effect::String(value) => value.escape_ascii().to_string(),
            Effect::Collection(type_name) => type_name.into(),
            other => format!("{other:?}"),
        };
        format!("{} {} {effect}", database.number(), key.escape_ascii())
    };
    let mut lines: Vec<_> = client.events.drain(..).map(text).collect();
    lines.sort();
    lines.join(", ")
}

#[test]
fn each_entry_reports_the_final_state_of_each_key_that_it_changes() {
    let mut client = Client::new();
    let steps = [
        ("RPUSH a x", "0 a list"),
        ("LMOVE a a LEFT RIGHT", "0 a list"),
        ("LREM a 0 absent", ""),
        ("PEXPIRE a 5000", "0 a list"),
        ("RENAME a b", "0 a Deleted, 0 b list"),
        ("MOVE b 2", "0 b Deleted, 2 b list"),
        ("SET b v", "0 b v"),
        ("HSET h f v", "0 h hash"),
        ("SWAPDB 0 2", "0 b list, 0 h Deleted, 2 b v, 2 h hash"),
        ("LPOP b", "0 b Deleted"),
        ("2 PEXPIRE h 1", "2 h hash"),
        ("SADD s a", "0 s set, 2 h Deleted"),
        ("FLUSHALL", "0 s Deleted, 2 b Deleted"),
    ];
    for (line, expected) in steps {
        client.each(line);
        assert_eq!(reported(&mut client), expected, "{line}");
    }
    client.exec("SET a 1; 1 SET a 2; SADD s x; FLUSHDB; ZADD a 1 x; ZADD a 2 y; 1 SET a 3");
    assert_eq!(reported(&mut client), "0 a zset, 0 s Deleted, 1 a 3");
}

#[test]
fn a_change_is_always_of_database_0() {
    let mut client = Client::new();
    client.each("1 SET a 1; SET b 2; 1 FLUSHDB");
    let changes: Vec<_> = client.events.into_iter().filter_map(Event::into_change).collect();
    assert_eq!(changes, [Change { index: 3, key: bytes("b"), value: Some(bytes("2")) }]);
}

#[test]
fn a_swap_of_too_many_keys_is_a_gap_in_both_databases() {
    let mut client = Client::new();
    let pairs =
        (0..=2 * SWAP_LISTED_KEYS_MAX).map(|it| (bytes(&it.to_string()), bytes(""))).collect();
    client.server.write(Command::SetMany { pairs, if_absent: false });
    client.each("SWAPDB 0 1");
    let gaps = client.events.iter().filter(|event| event.effect == Effect::Gap);
    assert_eq!(gaps.map(|event| event.database.number()).collect::<Vec<_>>(), [0, 1]);
}

/// A script can swap databases a hundred thousand times, and its gaps are not charged.
#[test]
fn a_database_gets_one_gap_per_entry_unless_that_is_undone() {
    let mut events = Vec::new();
    let mut entry = EntryContext::new(7, crate::kv::cluster::ClusterVersion::LATEST, &mut events);
    let flush = |entry: &mut EntryContext<'_>| entry.record_flush(usize::MAX, std::iter::empty());
    entry.merge_events();
    flush(&mut entry);
    entry.discard_merged_events();
    entry.mark();
    flush(&mut entry);
    entry.roll_back_to_mark();
    flush(&mut entry);
    flush(&mut entry);
    assert_matches!(events[..], [Event { effect: Effect::Gap, .. }]);
}

#[test]
fn a_flush_of_too_many_keys_visits_none() {
    let mut events = Vec::new();
    let mut entry = EntryContext::new(7, crate::kv::cluster::ClusterVersion::V6, &mut events);
    entry.record_flush(LISTED_KEYS_MAX + 1, std::iter::from_fn(|| panic!("a key was visited")));
    assert_matches!(events[..], [Event { index: 7, effect: Effect::Gap, .. }]);
}

#[test]
fn a_flush_lists_its_keys_only_if_that_fits_in_the_memory_of_the_entry() {
    let mut client = Client::new();
    let budget = EntryBudget { memory_bytes: 16 << 20, ..EntryBudget::default() };
    let control = Control::RecordBudgets([(1, MemberBudget::new(1, budget))].into_iter().collect());
    client.server.machine.apply_leader_entry(2, 0, Some(&control), &mut Vec::new());
    for (keys, events, effect) in [(100, 100, Effect::Deleted), (200, 1, Effect::Gap)] {
        for number in 0..keys {
            let key = number.to_string() + &"k".repeat(60_000);
            client.execute(vec!["SET".into(), key.into(), "v".into()]);
        }
        assert!(client.writes("FLUSHALL"));
        assert_eq!((client.events.len(), &client.events[0].effect), (events, &effect));
    }
}
