//! Scripts and their commands draw on the one budget of their entry.

use super::{Client, render};
use crate::kv::StopReason;
use crate::kv::budget::{EntryBudget, MemberBudget};
use crate::kv::cluster::{ClusterVersion, Control};
use crate::kv::tests::prelude::*;

const OVER_TIME: &str = "raise limits.entry_time_ms";
const OVER_MEMORY: &str = "raise limits.entry_memory_bytes";

fn client(time_ms: u32, memory_bytes: u64) -> Client {
    let mut client = Client::new();
    let budget = EntryBudget { time_ms, memory_bytes };
    let budgets = [(1, MemberBudget::new(1, budget))].into_iter().collect();
    client.server.machine.apply_next_control(0, &Control::RecordBudgets(budgets));
    client
}

/// Runs the scripts in one transaction.
fn run(client: &mut Client, texts: &[&str]) -> String {
    let statement = |text: &&str| {
        let call = ScriptCall::of_text((*text).into(), Vec::new(), Vec::new());
        let action = Action::Script(ScriptAction::Run(Box::new(call)));
        Statement { database: Database::FIRST, action }
    };
    let statements = texts.iter().map(statement).collect();
    render(&client.propose(Proposal::Transaction { watches: Vec::new(), statements }))
}

#[test]
fn lua_and_commands_share_the_time_of_their_entry() {
    let mut client = client(10, 16 << 20);
    let members: String = (0..20_000).map(|member| format!(" m{member}")).collect();
    client.check(&format!("SADD s{members}"));
    // Each takes between half of the budget and all of it.
    let computing = "for i = 1, 6e5 do end";
    let visiting = "for i = 1, 6 do redis.call('SINTERCARD', 1, 's') end";
    for text in [computing, visiting] {
        assert_eq!(run(&mut client, &[text]), "[_]");
    }
    let both = [format!("{computing} {visiting}"), format!("{visiting} {computing}")];
    for texts in [&[&*both[0]][..], &[&both[1]], &[computing, visiting], &[computing, computing]] {
        let reply = run(&mut client, texts);
        assert!(reply.contains("10 ms") && reply.contains(OVER_TIME), "{texts:?}: {reply}");
    }
    assert_eq!(run(&mut self::client(20, 16 << 20), &[computing, computing]), "[_ _]");
}

#[test]
fn lua_and_writes_share_the_memory_of_their_entry() {
    let holding = "local t = {} for i = 1, 90 do t[i] = ('x'):rep(1e5 + i) end";
    // Each value counts twice, because its event may hold a copy.
    let writing = "for i = 1, 45 do redis.call('SET', i, ('x'):rep(1e5)) end";
    let run = |texts: &[&str]| run(&mut client(1000, 16 << 20), texts);
    assert_eq!([run(&[holding, holding]), run(&[writing])], ["[_ _]", "[_]"]);
    for texts in [&[&*format!("{holding} {writing}")][..], &[writing, holding]] {
        assert!(run(texts).contains(OVER_MEMORY), "{texts:?}");
    }
    // Overwriting frees the earlier value.
    assert_eq!(run(&["for i = 1, 900 do redis.call('SET', 'k', ('x'):rep(1e5)) end"]), "[_]");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn moved_values_count_only_while_they_are_stored() {
    let moving = |target: &str| {
        let body = format!("redis.call('RPUSH', 'k', s) redis.call('RENAME', 'k', {target})");
        format!("local s = ('x'):rep(1e5) for i = 1, 400 do {body} end")
    };
    let run = |target| run(&mut client(1000, 16 << 20), &[&moving(target)]);
    assert_eq!([run("'j'"), run("i % 100")], ["[_]", "[_]"]);
    assert!(run("i").contains(OVER_MEMORY));

    // The values that it replaces are not freed, because the script may be undone.
    let mut filled = client(1000, 16 << 20);
    (1..=400).for_each(|key| filled.check(&format!("SET {key} {}", "x".repeat(100_000))));
    assert!(self::run(&mut filled, &[&moving("i")]).contains(OVER_MEMORY));

    // A released log keeps its results.
    let budget = EntryBudget { time_ms: 1000, memory_bytes: 16 << 20 };
    let mut old = Client { server: super::Server::at(ClusterVersion::V1), ..Client::new() };
    old.control(&Control::RaiseVersion(ClusterVersion::V7));
    assert_eq!(self::run(&mut old.with_budget(budget), &[&moving("i")]), "[_]");
}

#[test]
fn a_large_old_value_that_a_script_replaces_is_left_to_another_thread() {
    let mut client = client(1000, 16 << 20);
    let filling = |count: usize| {
        let push = "redis.call('RPUSH', 'new', ('x'):rep(1e5))";
        format!("for i = 1, {count} do {push} end redis.call('RENAME', 'new', 'live')")
    };
    assert_eq!([50, 5].map(|count| run(&mut client, &[&filling(count)])), ["[_]", "[_]"]);
    assert!(client.server.machine.has_garbage());
}

/// The original stays until the script ends, and a copy would not be charged.
#[test]
fn a_long_element_is_moved_without_a_copy() {
    let mut client = Client::new();
    client.check(&format!("RPUSH a {}", "x".repeat(10_000)));
    let [first, second] = [["RPOPLPUSH", "a", "b"], ["RPOPLPUSH", "b", "a"]]
        .map(|words| client.execute(words.map(Bytes::from).to_vec()));
    let (Reply::Value(first), Reply::Value(second)) = (first, second) else { panic!("elements") };
    assert_eq!(first.as_ptr(), second.as_ptr());
}

/// A quarter of 100,000 calls, with a quarter of the budget of a server that has 256 MiB.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_long_loop_of_commands_fits() {
    for words in ["'SET', 'key:' .. i, i", "'ZADD', 'z', i, 'm' .. i", "'XADD', 'x', '*', 'a', i"] {
        let text = format!("for i = 1, 25000 do redis.call({words}) end");
        assert_eq!(run(&mut client(250 + 50, 16 << 20), &[&text]), "[_]", "{words}");
    }
}

#[test]
fn a_stopped_script_is_reported_with_its_digest_and_user() {
    let mut client = client(10, 16 << 20);
    for text in ["while true do end", "string.rep('x', 1e8)", "error('x')", "while true do end"] {
        run(&mut client, &["return 1", text]);
    }
    let log = client.server.machine.take_script_log();
    assert_eq!(log.stop_counts, [2, 1, 0]);
    let script = &log.stopped[1];
    let digest = sha1_smol::Sha1::from("string.rep('x', 1e8)").digest().to_string();
    assert_eq!((script.reason, &script.digest), (StopReason::Memory, &digest));
    assert_eq!(script.user, "default");
}

/// A quarter of 200,000 due jobs, with a quarter of the default time.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_large_backlog_of_jobs_is_moved_at_once() {
    let mut client = client(crate::config::LimitsSection::default().entry_time_ms / 4, 96 << 20);
    for first in (0..50_000).step_by(1000) {
        let job = |number: u32| {
            format!(
                " {number} {}",
                sha1_smol::Sha1::from(number.to_string()).digest().to_string().repeat(5)
            )
        };
        client.check(&format!(
            "ZADD due{} => :1000",
            String::from_iter((first..first + 1000).map(job))
        ));
    }
    let text = "local due = redis.call('ZRANGE', 'due', 0, 50000, 'BYSCORE')
        redis.call('ZREMRANGEBYSCORE', 'due', 0, 50000)
        for first = 1, #due, 100 do
          redis.call('RPUSH', 'queue', unpack(due, first, first + 99))
          for _ = 1, 100 do redis.call('RPUSH', 'tokens', 1) end
        end
        return #due";
    assert_eq!(run(&mut client, &[text]), "[:50000]");
}
