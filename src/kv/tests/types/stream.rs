//! Streams and consumer groups.

use std::collections::BTreeSet;

use super::{Client, check, unescape};
use crate::config::limits::{SNAPSHOT_ITEM_BYTES, STREAM_NAME_BYTES_MAX};
use crate::kv::cluster::Control;
use crate::kv::commands::Random;
use crate::kv::request::Cost;
use crate::kv::snapshot::StreamPart;
use crate::kv::snapshot::record::Record;
use crate::kv::tests::prelude::*;
use crate::kv::tests::snapshot::{encoded, items, records, restore_crafted, round_trip};

/// The stream `s` with the entries 1-0 to `len`-0, and the group `g` that has read none.
fn with_entries(len: usize) -> Client {
    let mut client = Client::new();
    client.check("XGROUP CREATE s g 0 MKSTREAM");
    (1..=len).for_each(|ms| _ = client.run(&format!("XADD s {ms} n {ms}")));
    client
}

#[test]
fn a_deletion_can_wait_for_every_group_or_acknowledge_in_all() {
    with_entries(4).check(
        "XGROUP CREATE s other 0
        XREADGROUP GROUP g ana COUNT 3 STREAMS s >
        XACKDEL s g ACKED IDS 3 1 1 4 => [:2 :-1 :-1]
        XREADGROUP GROUP other bob COUNT 3 STREAMS s >
        XACKDEL s other ACKED IDS 2 1 2 => [:1 :2]
        XDELEX s ACKED IDS 2 3 4 => [:2 :2]
        XLEN s => :3
        XDELEX s IDS 2 2 9 => [:1 :-1]
        XACK s g 2 => :1
        XDELEX s DELREF IDS 1 3 => [:1]
        XACK s g 3 => :0
        XACK s other 3 => :0
        XDELEX s IDS 2 4 x => -ERR Invalid stream ID specified as stream command argument
        XDELEX s IDS 2 4 => -ERR The `numids` parameter must match the number of arguments
        XACKDEL s absent IDS 1 4 => [:-1]
        XLEN s => :1",
    );
}

#[test]
fn entries_are_added_listed_and_removed() {
    check(
        "XADD s 5-1 a 1
        XADD s 5-1 a 1 => -ERR The ID specified in XADD is equal or smaller than the target \
            stream top item",
    );
    check(
        r#"XADD s NOMKSTREAM 1 a 1 => _
        XADD s 0 a 1 => -ERR The ID specified in XADD must be greater than 0-0
        XADD s 0-* a 1 b "" => 0-1
        XADD s 5-* a 2 b 3 => 5-0
        XADD s 5-* c \xff => 5-1
        XADD s 6 a 1 b => -ERR wrong number of arguments for 'xadd' command
        XRANGE s - + => [[0-1 [a 1 b ""]] [5-0 [a 2 b 3]] [5-1 [c \xff]]]
        XRANGE s (5-0 5 => [[5-1 [c \xff]]]
        XRANGE s 5 0 => []
        XREVRANGE s (5-1 - COUNT 1 => [[5-0 [a 2 b 3]]]
        XRANGE s - + COUNT 0 => _list
        XREAD COUNT 1 BLOCK 0 STREAMS none s s 0 5 $ => Keyed[s [[5-1 [c \xff]]]]
        XREAD BLOCK -1 STREAMS s 0 => -ERR timeout is negative
        XSETID s 4 => -ERR The ID specified in XSETID is smaller than the target stream top item
        XLASTIDS s none => [5-1 0-0]
        XDEL s 5-1 x => -ERR Invalid stream ID specified as stream command argument
        XDEL s 5-1 5-1 9 => :1
        XREAD STREAMS s 5 => _list
        XSETID s 5 => -ERR The ID specified in XSETID is smaller than current max_deleted_entry_id
        XTRIM s MINID 5 => :1
        XTRIM s MAXLEN 0 => :1
        TYPE s => +stream
        OBJECT ENCODING s => stream
        SORT s => -WRONGTYPE
        COPY s t DB 0 => :1
        XADD t 5-* a 1 => 5-2
        XLEN s => :0"#,
    );
}

#[test]
fn ids_and_idle_times_follow_the_time_of_day() {
    let mut client = with_entries(0);
    let server = &mut client.server;
    let offset = Control::SetTimeOffset(5000);
    server.machine.apply_next_control(server.now_ms, &offset);
    server.now_ms = 999_999;
    client.check(
        "XADD s * a 1 => 1005000-0
        XREADGROUP GROUP g ana STREAMS s >
        XADD s 2000000-18446744073709551615 a 1
        XADD s * a 1 => 2000001-0",
    );
    // No entry has this time yet.
    client.server.now_ms += 98;
    client.check(
        "XPENDING s g IDLE 100 - + 9 => [[1005000-0 ana :100 :1]]
        XPENDING s g IDLE 101 - + 9 => []
        XINFO CONSUMERS s g => [Map[name ana pending :1 idle :100 inactive :100]]
        XCLAIM s g bob 102 1005000 => []
        XCLAIM s g bob 102 1005000 IDLE 7 JUSTID => [1005000-0]
        XPENDING s g - + 9 => [[1005000-0 bob :7 :1]]",
    );
}

#[test]
fn an_entry_is_pending_for_one_consumer_until_it_is_acknowledged() {
    with_entries(4).check(
        "XREADGROUP GROUP g ana COUNT 1 STREAMS s s > > => Keyed[s [[1-0 [n 1]]] s [[2-0 [n 2]]]]
        XREADGROUP GROUP g bob COUNT 1 NOACK STREAMS s > => Keyed[s [[3-0 [n 3]]]]
        XINFO GROUPS s => [Map[name g consumers :2 pending :2 last-delivered-id 3-0 \
            entries-read :3 lag :1]]
        XREADGROUP GROUP g bob STREAMS s > => Keyed[s [[4-0 [n 4]]]]
        XREADGROUP GROUP g bob STREAMS s > => _list
        XDEL s 1
        XREADGROUP GROUP g ana STREAMS s 0 => Keyed[s [[1-0 _list] [2-0 [n 2]]]]
        XPENDING s g => [:3 1-0 4-0 [[ana 2] [bob 1]]]
        XAUTOCLAIM s g bob 0 - COUNT 2 => [4-0 [[2-0 [n 2]]] [1-0]]
        XPENDING s g - 2 9 bob => [[2-0 bob :0 :3]]
        XPENDING s g - + 9 ana => []
        XACK s g 2 2 3 => :1
        XGROUP SETID s g 3
        XREADGROUP GROUP g ana STREAMS s >
        XPENDING s g => [:1 4-0 4-0 [[ana 1]]]
        XGROUP DELCONSUMER s g ana => :1
        XPENDING s g => [:0 _ _ _list]
        XGROUP CREATE s g 0 => -BUSYGROUP Consumer Group name already exists
        XGROUP DESTROY s g => :1
        XPENDING s g\\x0a => -NOGROUP No such key 's' or consumer group 'g '",
    );
}

#[test]
fn a_read_of_a_group_that_delivers_nothing_is_no_write() {
    let mut client = with_entries(1);
    for (line, writes) in [
        ("XREADGROUP GROUP g ana STREAMS s 0", false),
        ("XREADGROUP GROUP g ana STREAMS s >", true),
        ("XREADGROUP GROUP g bob STREAMS s >", false),
        ("XREADGROUP GROUP g ana STREAMS s 0", true),
        ("XAUTOCLAIM s g bob 9000 0", false),
        ("XACK s g 1", true),
        ("XACK s g 1", false),
        ("XTRIM s MAXLEN ~ 0 LIMIT 0", true),
        ("XTRIM s MAXLEN 0", false),
    ] {
        let version = client.run("OBJECT VERSION s");
        assert_eq!(client.writes(line), writes, "{line}");
        assert_eq!(client.run("OBJECT VERSION s") != version, writes, "{line}");
    }
    assert_eq!(client.run("XINFO CONSUMERS s g").matches("name").count(), 2);
}

#[test]
fn a_consumer_is_seen_at_each_attempt_and_is_active_only_when_it_gets_an_entry() {
    let mut client = with_entries(1);
    client.check(
        "XREADGROUP GROUP g ana STREAMS s >
        XAUTOCLAIM s g bob 9000 0
        XREADGROUP GROUP g ana STREAMS s > => _list",
    );
    let Reply::Value(payload) = client.execute(vec!["DUMP".into(), "s".into()]) else {
        panic!("the key exists")
    };
    client.execute(vec!["RESTORE".into(), "copy".into(), "0".into(), payload]);
    client.server.machine = round_trip(&client.server.machine);
    for key in ["s", "copy"] {
        client.check(&format!(
            "XINFO CONSUMERS {key} g => [Map[name ana pending :1 idle :1 inactive :3] \
                Map[name bob pending :0 idle :2 inactive :-1]]"
        ));
    }
}

#[test]
fn a_lag_that_is_known_is_the_number_of_entries_left_to_read() {
    let mut client = with_entries(0);
    let random = Random::new(1);
    let mut known = 0;
    for ms in 1..2000_usize {
        let line = match random.below(16) {
            0 => format!("XTRIM s MAXLEN {}", random.below(4)),
            1 => format!("XDEL s {}", ms.saturating_sub(random.below(6))),
            2..6 => format!("XREADGROUP GROUP g ana COUNT {} NOACK STREAMS s >", random.below(4)),
            _ => format!("XADD s MAXLEN 6 {ms} n 1"),
        };
        client.check(&line);
        let left =
            client.clone().run("XREADGROUP GROUP g ana STREAMS s >").matches("[n 1]").count();
        let group = client.run("XINFO GROUPS s");
        if !group.ends_with("lag _]]") {
            assert!(group.ends_with(&format!("lag :{left}]]")), "{left} after {line}: {group}");
            known += 1;
        }
    }
    assert!(known > 1500, "{known}");
}

#[test]
fn a_backlog_can_be_worked_off_in_a_full_store() {
    let client = Client::new();
    for (lines, needs_space) in [
        ("XADD s * a 1, XGROUP create s g 0, XGROUP CREATECONSUMER s g c", true),
        ("XACK s g 1, XDEL s 1, XTRIM s MAXLEN 0, XREADGROUP GROUP g c STREAMS s >", false),
        ("XAUTOCLAIM s g c 0 0, XGROUP destroy s g, XGROUP DELCONSUMER s g c", false),
    ] {
        for line in lines.split(", ") {
            let action = client.action(&line.split(' ').map(unescape).collect::<Vec<_>>());
            let cost = Cost::of_statement(&Statement { database: Database::FIRST, action });
            assert_eq!(cost.needs_space(), needs_space, "{line}");
        }
    }
}

#[test]
fn a_command_over_a_limit_delivers_nothing() {
    let mut client = with_entries(50);
    let long = "x".repeat(STREAM_NAME_BYTES_MAX + 1);
    assert!(client.run(&format!("XREADGROUP GROUP g {long} STREAMS s >")).starts_with("-TOOBIG"));
    assert!(client.run(&format!("XGROUP CREATE s {long} 0")).starts_with("-TOOBIG"));
    let line = "XREADGROUP GROUP g ana COUNT 20 STREAMS s s > >";
    for budget in [[300, 9999, 9999], [9999, 1500, 9999], [9999, 9999, 2500]] {
        assert!(client.run_within(budget, line).starts_with('-'), "{budget:?}");
        client.check("XPENDING s g => [:0 _ _ _list]");
    }
}

#[test]
fn a_large_group_is_freed_outside_the_applier() {
    let mut client = with_entries(500);
    client.check("XREADGROUP GROUP g ana STREAMS s >\nXGROUP DESTROY s g");
    assert!(!client.server.machine.take_garbage().is_empty());
}

#[test]
fn an_approximate_trim_removes_the_same_blocks_after_a_snapshot() {
    let mut original = with_entries(350);
    let long = "x".repeat(3000);
    original.check("XDEL s 1 2 3 150 349 350\nXTRIM s MINID 11 => :7");
    (0..20).for_each(|_| _ = original.run(&format!("XADD long 1-* a {long}")));
    assert!(items(&original.server.machine).iter().all(|it| it.len() <= SNAPSHOT_ITEM_BYTES));
    let mut restored = original.clone();
    restored.server.machine = round_trip(&original.server.machine);
    for client in [&mut original, &mut restored] {
        (351..=401).for_each(|ms| _ = client.run(&format!("XADD s {ms} n 1")));
        client.check(
            "XTRIM s MAXLEN ~ 299 => :0
            XTRIM s MAXLEN ~ 0 LIMIT 188 => :90
            XTRIM s MINID ~ 300 => :99
            XTRIM s MAXLEN ~ 1 => :198
            XTRIM long MAXLEN ~ 3 => :17",
        );
    }
    assert_eq!(restored.server.machine, original.server.machine);
}

#[test]
fn ranges_agree_with_a_set_of_ids_across_blocks() {
    let mut client = with_entries(320);
    let random = Random::new(1);
    let mut model: BTreeSet<usize> = (1..=320).collect();
    let list = |ids: &mut dyn Iterator<Item = &usize>| {
        format!(
            "[{}]",
            Vec::from_iter(ids.take(3).map(|ms| format!("[{ms}-0 [n {ms}]]"))).join(" ")
        )
    };
    while !model.is_empty() {
        let first = random.below(330);
        let ids: String = (first..first + 12).map(|ms| format!(" {ms}")).collect();
        let deleted = (first..first + 12).filter(|ms| model.remove(ms)).count();
        assert_eq!(client.run(&format!("XDEL s{ids}")), format!(":{deleted}"));
        let first = random.below(330);
        let last = random.below(330);
        let mut ids = model.range(first..).filter(|ms| **ms <= last);
        let found = client.run(&format!("XREVRANGE s {last} {first} COUNT 3"));
        assert_eq!(found, list(&mut ids.clone().rev()), "{first} to {last}");
        assert_eq!(client.run(&format!("XRANGE s {first} {last} COUNT 3")), list(&mut ids));
    }
    client.check("XLEN s => :0");
}

/// A snapshot is refused if any part of a stream is missing, repeated or out of place.
#[test]
fn every_part_of_a_stream_is_validated_and_hashed() {
    let mut client = with_entries(102);
    client.check(
        "XREADGROUP GROUP g ana COUNT 2 STREAMS s >
        XREADGROUP GROUP g bob COUNT 1 STREAMS s >
        XREADGROUP GROUP g bob STREAMS s 0
        XGROUP CREATE s h 0",
    );
    let whole = items(&client.server.machine).concat();
    let all = records(&whole);
    let is_part = |at: &usize| matches!(all[*at], Record::Stream(_));
    let parts: Vec<usize> = (0..all.len()).filter(is_part).collect();
    assert_eq!(parts.len(), 11);
    for &from in &parts {
        let mut without = all.clone();
        without.remove(from);
        if let Ok(machine) = restore_crafted(&encoded(&without)) {
            assert_ne!(machine.state_hash(), client.server.machine.state_hash(), "{from}");
        }
        for &to in &parts {
            let mut repeated = all.clone();
            repeated.insert(to, all[from].clone());
            // A consumer may be in two groups, and the first one may have an activity too.
            let is_valid = match all[from] {
                Record::Stream(StreamPart::Consumer { .. }) => to == parts[10],
                Record::Stream(StreamPart::Activity { .. }) => to == parts[4],
                _ => false,
            };
            assert_eq!(restore_crafted(&encoded(&repeated)).is_ok(), is_valid, "{from} at {to}");
        }
    }
}
