//! Long strings, which are patched from cluster version 7 on and copied before.

use super::entry_budget::repeated;
use super::{Client, render};
use crate::kv::budget::EntryBudget;
use crate::kv::cluster::{ClusterVersion, Control};
use crate::kv::store::Value;
use crate::kv::tests::Server;
use crate::kv::tests::snapshot::round_trip;

/// Too little to copy or hash the string of [`with_long_string`] once.
const SHORT: EntryBudget = EntryBudget { time_ms: 1, memory_bytes: 1 << 30 };

fn with_long_string() -> Client {
    let mut client = Client::new();
    client.lines("SETRANGE k 7999999 x");
    client.with_budget(SHORT)
}

pub(super) fn is_patched(client: &Client, key: &[u8]) -> bool {
    let found = client.server.machine.store().find(key);
    found.is_some_and(|found| matches!(found.value, Value::String(it) if it.is_patched()))
}

fn random_line(random: &mut fastrand::Rng) -> String {
    let (key, other) = if random.bool() { ("a", "b") } else { ("b", "a") };
    let [at, end] = [(); 2].map(|()| random.usize(..40_000));
    let bit = 8 * at + random.usize(..8);
    let text = "x7".repeat(random.usize(1..300));
    match random.usize(..30) {
        0..4 => format!("APPEND {key} {text}"),
        4..8 => format!("SETRANGE {key} {at} {text}"),
        8..12 => format!("SETBIT {key} {bit} {}", random.u8(..2)),
        12 | 13 => format!("BITFIELD {key} INCRBY i64 {bit} -3 SET u9 {end} 5 GET u63 {bit}"),
        14 | 15 => format!("GETRANGE {key} {at} {end}"),
        16 | 17 => format!("BITCOUNT {key} {end} {bit} BIT"),
        18 | 19 => format!("BITPOS {key} {} {at}", random.u8(..2)),
        20 => format!("GETBIT {key} {bit}"),
        21 => format!("MGET {key} {other}"),
        22 => format!("RENAME {key} {other}"),
        23 => format!("COPY {key} {other} REPLACE"),
        24 => format!("BITOP {} {key} {key} {other}", ["AND", "OR", "XOR"][at % 3]),
        25 => format!("SET {key} {} GET", text.repeat(30)),
        26 => format!("PEXPIRE {key} {}", at + 1),
        27 => format!("PTTL {key}; STRLEN {key}"),
        28 => format!("INCR {key}"),
        _ => format!("CAS {key} {text} 1"),
    }
}

#[test]
fn patched_strings_give_the_replies_of_copied_ones_and_survive_a_snapshot() {
    for seed in 0..20 {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut new = Client::new();
        let mut old = Client { server: Server::at(ClusterVersion::V1), ..Client::new() };
        old.control(&Control::RaiseVersion(ClusterVersion::V6));
        let mut patched = 0;
        for _ in 0..20 {
            let lines: String = (0..10).map(|_| random_line(&mut random) + ";").collect();
            assert!(new.lines(&lines) == old.lines(&lines), "seed {seed}: {lines}");
            assert!(!is_patched(&old, b"a"), "version 6 must keep its state hash");
            patched += usize::from(is_patched(&new, b"a"));

            let machine = &new.server.machine;
            let restored = round_trip(&new.server.machine);
            assert_eq!(machine.state_hash(), restored.recomputed_hash(), "seed {seed}");
            assert!(*machine == restored, "seed {seed}");
        }
        assert!(patched > 0, "seed {seed}");
    }
}

#[test]
fn work_on_a_part_of_a_string_is_not_charged_by_its_length() {
    let each = "APPEND k x; SETRANGE k # y; SETBIT k 9# 1; BITFIELD k INCRBY u8 8# 1; GETBIT k #; \
        GETRANGE k # 99; BITCOUNT k # 99; BITPOS k 1; STRLEN k; RENAME k l; RENAME l k;";
    let replies = render(&with_long_string().lines(&repeated(20, each)));
    assert!(replies.starts_with("[:8000001") && !replies.contains("TOOBIG"), "{replies:.200}");
}

#[test]
fn a_command_that_joins_the_pages_pays_for_that_and_is_undone_with_the_edits() {
    let client = with_long_string();
    let too_much_to_return = repeated(9, "GET k;");
    for line in ["PFCOUNT k", "LCS k none", "RPUSH l k; SORT l BY none GET *", &too_much_to_return]
    {
        let mut copy = client.clone();
        let reply = render(&copy.lines(&format!("SETBIT k 1 1; {line}")));
        assert!(reply.starts_with("-TOOBIG"), "{line}: {reply:.200}");
        assert_eq!(copy.server.machine.databases.hash(), client.server.machine.databases.hash());
    }
}

#[test]
fn the_first_edit_in_an_entry_pays_for_a_copy_even_after_another_write() {
    let mut client = Client::new();
    client.lines(&repeated(8, "SETRANGE k# 999999 x;"));
    let client = client.with_budget(EntryBudget { time_ms: 1000, memory_bytes: 4_000_000 });
    let reply = |each| render(&client.clone().lines(&repeated(8, each)));
    assert!(reply("PEXPIRE k# 999; SETRANGE k# 0 x;").starts_with("-TOOBIG"));
    assert!(!reply("PEXPIRE k0 999; SETRANGE k0 # x;").contains("TOOBIG"));
}
