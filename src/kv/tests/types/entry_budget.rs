//! The time and the memory of commands and transactions at cluster version 7.

use super::full_store::parsed;
use super::{Client, render};
use crate::kv::budget::{EntryBudget, MemberBudget};
use crate::kv::cluster::{ClusterVersion, Control};
use crate::kv::reply::Reply;
use crate::kv::request::encoding;
use crate::kv::request::{Proposal, RequestId};
use crate::kv::tests::Server;

/// The number of elements in each collection.
const LEN: usize = 2000;

/// 20,000 visits: ten for each element, which is plenty at version 6.
const SHORT: EntryBudget = EntryBudget { time_ms: 1, memory_bytes: 1 << 30 };

/// 32 bytes for each element.
const SMALL: EntryBudget = EntryBudget { time_ms: 1000, memory_bytes: 32 * LEN as u64 };

pub(super) fn repeated(count: usize, pattern: &str) -> String {
    (0..count).map(|number| pattern.replace('#', &number.to_string())).collect()
}

impl Client {
    fn filled(version: ClusterVersion) -> Client {
        let mut client = Client { server: Server::at(ClusterVersion::V1), ..Client::new() };
        client.control(&Control::RaiseVersion(version));
        let fill = [("ZADD z", " # m#"), ("SADD s", " m#"), ("RPUSH l", " # x"), ("MSET", " k# v")];
        for (command, each) in fill {
            client.lines(&format!("{command}{}", repeated(LEN, each)));
        }
        client.lines(&repeated(LEN, "XADD x 1-# f v;"));
        client
            .lines("XGROUP CREATE x new 0; XGROUP CREATE x g 0; XREADGROUP GROUP g c STREAMS x >");
        client.lines("SETRANGE big 99999 x; SETRANGE text 999 x");
        client
    }

    pub(super) fn control(&mut self, control: &Control) {
        let machine = &mut self.server.machine;
        machine.apply_next_control(0, control);
    }

    pub(super) fn with_budget(&self, budget: EntryBudget) -> Client {
        let mut client = self.clone();
        let budgets = [(1, MemberBudget::new(1, budget))].into_iter().collect();
        client.control(&Control::RecordBudgets(budgets));
        client
    }

    /// Applies one command, or a transaction if there is a semicolon.
    pub(super) fn lines(&mut self, lines: &str) -> Reply {
        let statements = lines.split_terminator(';').map(parsed).collect();
        let proposal = match lines.contains(';') {
            true => Proposal::Transaction { watches: Vec::new(), statements },
            false => Proposal::Single(parsed(lines)),
        };
        let machine = &mut self.server.machine;
        let mut bytes = encoding::encode(&proposal, 0);
        let index = machine.applied_index() + 1;
        encoding::tag(&mut bytes, RequestId { server: 1, incarnation: 1, sequence: index }, 1);
        machine.apply_encoded(index, 0, &bytes, &mut Vec::new()).reply.expect("it is new")
    }
}

/// Checks that each case is refused under `budget` and changes nothing, and that the same case is
/// executed with the default budget and at version 6.
fn check_refused(budget: EntryBudget, setting: &str, cases: &[&str]) {
    let old = Client::filled(ClusterVersion::V6);
    let new = Client::filled(ClusterVersion::V7);
    for case in cases {
        let mut client = new.with_budget(budget);
        let before = client.server.machine.databases.hash();
        let refusal = render(&client.lines(case));
        let is_named = refusal.starts_with("-TOOBIG") && refusal.ends_with(setting);
        assert!(is_named, "{case:.40}: {refusal:.200}");
        assert_eq!(client.server.machine.databases.hash(), before, "{case:.40}");
        let outcome = render(&new.clone().lines(case));
        assert!(!outcome.contains("-TOOBIG"), "{case:.40}");
        assert!(!render(&old.with_budget(budget).lines(case)).contains("-TOOBIG"), "{case:.40}");
    }
}

#[test]
fn a_slow_command_is_refused_by_its_price() {
    let cases = [
        "ZUNIONSTORE o 1 z",
        "ZINTERSTORE o 2 z s",
        "ZDIFFSTORE o 2 z s",
        "ZRANGESTORE o z 0 -1",
        "ZPOPMIN z 1500",
        "SUNIONSTORE o s",
        "SINTERSTORE o s s",
        "SDIFFSTORE o s none",
        "SPOP s 1500",
        "SORT l ALPHA LIMIT 0 1",
        "LREM l 0 x",
        "XREADGROUP GROUP g c COUNT 500 STREAMS x 0",
        "XAUTOCLAIM x g d 0 0 COUNT 600 JUSTID",
        "DEL k0; SRANDMEMBER s -1500",
        "DEL k0; ZRANGE z 0 -1 WITHSCORES",
        "DEL k0; KEYS *x",
        "DEL k0; SSCAN s 0 MATCH *x COUNT 9999",
        "DEL k0; LCS text text LEN",
        &repeated(400, "APPEND big x;"),
        &repeated(400, "SETBIT big # 1;"),
        &repeated(40, "INCRBYFLOAT f 1e-4900;"),
        &format!("BITFIELD b{}", repeated(1000, " SET u8 # 1")),
    ];
    check_refused(SHORT, "limits.entry_time_ms", &cases);
}

#[test]
fn stored_temporary_and_returned_memory_share_one_limit() {
    let cases = [
        "COPY z o",
        "ZRANGESTORE o z 0 -1",
        "SORT l ALPHA LIMIT 0 1",
        "BITOP NOT o big",
        "LPOP l 2000",
        "XREADGROUP GROUP new c STREAMS x >",
        "DEL k0; ZUNION 1 z",
        "DEL k0; ZINTERCARD 2 z s; KEYS *",
        "DEL k0; APPEND big x",
        "DEL k0; GET big; GET big",
        "DEL k0; MGET big",
        "SETRANGE a 40000 x; LRANGE l 0 700",
        &repeated(40, "XADD stream# * f v;"),
        &repeated(40, "XGROUP CREATE x group# 0;"),
    ];
    check_refused(SMALL, "limits.entry_memory_bytes", &cases);
}

#[test]
fn removals_and_the_cost_of_own_arguments_fit_any_budget() {
    let full = Client::filled(ClusterVersion::V7);
    let tiny = full.with_budget(EntryBudget { time_ms: 1, memory_bytes: 4096 });
    let cases = [
        (format!("ZADD new{}", repeated(LEN, " # m#")), ":2000"),
        (format!("ZREM z{}", repeated(LEN, " m#")), ":2000"),
        (format!("DEL{}", repeated(LEN, " k#")), ":2000"),
        (repeated(LEN, "SET k# w;"), "[OK OK"),
        (repeated(LEN, "HSET h f# v;"), "[:1 :1"),
        (format!("RPUSH l{0}; LTRIM l 0 9; LLEN l", " x".repeat(30_000)), "[:34000 OK :10]"),
        ("ZREMRANGEBYSCORE z 10 1900; ZCARD z".into(), "[:1891 :109]"),
        (format!("RPUSH q {0}; RPOPLPUSH q taken", "j".repeat(9000)), "[:1 jjj"),
        ("GETDEL big;".into(), "[\\x00"),
        ("XTRIM x MAXLEN 1".into(), ":1999"),
        ("XGROUP DELCONSUMER x g c".into(), ":2000"),
        ("DEL z s l x big".into(), ":5"),
        ("FLUSHALL".into(), "OK"),
    ];
    for (lines, expected) in cases {
        let outcome = render(&tiny.clone().lines(&lines));
        assert!(outcome.starts_with(expected), "{lines:.40}: {outcome:.200}");
    }
}

#[test]
fn temporary_memory_is_returned_after_each_command() {
    let mut client = Client::filled(ClusterVersion::V7).with_budget(SMALL);
    let outcome = render(&client.lines(&repeated(5, "SINTERCARD 1 s LIMIT 1500;")));
    assert_eq!(outcome, "[:1500 :1500 :1500 :1500 :1500]");
}

/// A range is removed either member by member or in one pass, depending on its size.
#[test]
fn both_ways_of_removing_a_range_leave_the_same_sorted_set() {
    let mut one = Client::new();
    one.lines(&format!("ZADD z{}{}", repeated(300, " -0 a#"), repeated(300, " -# b#")));
    let mut other = one.clone();
    one.check("ZREMRANGEBYRANK z 100 499 => :400");
    (0..100).for_each(|_| other.check("ZREMRANGEBYRANK z 100 103 => :4"));
    for read in ["ZRANGE z 0 -1 WITHSCORES", "ZSCAN z 0 COUNT 999"] {
        assert_eq!(one.run(read), other.run(read));
    }
}
