//! The databases of the state machine, and reads that leave the applier.

use std::assert_matches;
use std::collections::BTreeMap;

use super::super::{bytes, get, set, set_for};
use super::{Client, check, render};
use crate::config::limits::{EXPIRED_PER_CLOCK_ENTRY_MAX, QUERY_WORK_MAX, REPLY_BYTES_MAX};
use crate::kv::read_context::ReadClock;
use crate::kv::tests::prelude::*;

fn database(number: i64) -> Database {
    Database::new(number).expect("a database")
}

fn statement(number: i64, action: Action) -> Statement {
    Statement { database: database(number), action }
}

fn call(line: &str) -> Action {
    let (name, arguments) = line.split_once(' ').unwrap_or((line, ""));
    let arguments = arguments.split_whitespace().map(bytes).collect();
    Action::Call(Call::new(name.as_bytes(), arguments, 0).expect("a call"))
}

fn command(client: &mut Client, number: i64, command: Command) -> String {
    render(&client.propose(Proposal::Single(statement(number, Action::Command(command)))))
}

/// Adds `count` keys that expire at log time `deadline_ms`.
fn fill(client: &mut Client, number: i64, count: usize, deadline_ms: i64) {
    for key in 0..count {
        let left_ms = deadline_ms - client.server.now_ms.cast_signed() - 1;
        command(client, number, set_for(&key.to_string(), "v", left_ms));
    }
}

#[test]
fn a_flush_clears_its_own_database_or_all() {
    check(
        "SET k 0
         SELECT 9
         GET k => _
         HSET k f 9
         FLUSHDB => OK
         EXISTS k => :0
         SET k 9
         SELECT 0
         GET k => 0
         FLUSHDB
         SELECT 9
         GET k => 9
         SELECT 3
         FLUSHALL => OK
         SELECT 9
         GET k => _",
    );
}

#[test]
fn a_flush_of_an_older_version_never_guesses_which_was_meant() {
    let mut client = Client::new();
    client.check("SET k 0 \n SELECT 9 \n SET k 9 \n SELECT 0");
    assert!(command(&mut client, 0, Command::Flush).starts_with("-TRYAGAIN"));
    assert_eq!(command(&mut client, 9, Command::Flush), "OK");
    client.check("GET k => 0");
    assert_eq!(command(&mut client, 0, Command::Flush), "OK");
    client.check("GET k => _");
}

#[test]
fn the_state_hash_tells_databases_apart() {
    let hashes = [(1, "a"), (1, "b"), (2, "a")].map(|(number, value)| {
        let mut client = Client::new();
        command(&mut client, number, set("k", value));
        client.server.machine.state_hash()
    });
    assert!(hashes[0] != hashes[1] && hashes[0] != hashes[2]);
}

#[test]
fn a_database_has_the_common_clock_from_its_first_use() {
    let mut client = Client::new();
    client.server.tick(5000);
    client.check("SELECT 7 \n SET k v PX 100");
    assert_eq!(client.server.machine.next_deadline_ms(), Some(5101));
    client.server.tick(5101);
    client.check("GET k => _");
}

#[test]
fn databases_share_the_expiry_of_an_entry_and_take_turns() {
    const KEYS: usize = EXPIRED_PER_CLOCK_ENTRY_MAX;
    let mut client = Client::new();
    fill(&mut client, 0, 2 * KEYS, 100_000);
    fill(&mut client, 5, KEYS, 100_000);
    let held = |client: &Client| {
        [0, 5].map(|number| client.server.machine.database(database(number)).len_with_expired())
    };
    client.server.tick(100_000);
    assert_eq!(client.server.machine.key_count(), 0);
    assert_eq!(held(&client).iter().sum::<usize>(), 2 * KEYS);
    client.server.tick(100_001);
    assert_eq!(held(&client), [KEYS, 0]);
}

/// Both keys are older than the WATCH, so their versions cannot show the change.
#[test]
fn swapdb_aborts_the_transactions_that_watch_its_databases() {
    let mut client = Client::new();
    client.check("SET k 0 \n SELECT 1 \n SET k 1 \n SELECT 0");
    let watch = client.server.watch("k");
    client.check("SWAPDB 2 3 \n SWAPDB 0 0");
    assert!(client.server.exec(&watch));
    client.events.clear();
    client.check("SWAPDB 1 0 => OK \n GET k => 1 \n SELECT 1 \n GET k => 0");
    let reported: Vec<_> =
        client.events.iter().map(|it| (it.database, it.effect.clone())).collect();
    let expected = [(1, "0"), (0, "1")].map(|(at, new)| (database(at), Effect::String(bytes(new))));
    assert_eq!(reported, expected, "FEED sees the new values");
    assert!(!client.server.exec(&watch));
    let watch = client.server.watch("k");
    assert!(client.server.exec(&watch));
}

#[test]
fn a_long_call_is_deferred_on_a_view_of_its_database() {
    let mut client = Client::new();
    let members: Vec<_> = (0..=QUERY_WORK_MAX).map(|number| number.to_string()).collect();
    client.check(&format!("SELECT 4 \n RPUSH l {}", members.join(" ")));
    let mut query = |line| {
        let query = statement(4, call(line));
        client.server.machine.read_as_is(&query, 0, REPLY_BYTES_MAX)
    };
    assert_eq!(render(&query("LRANGE l 0 1").into_reply()), "[0 1]");
    let ReadResult::Slow(deferred) = query("LRANGE l 0 -1") else { panic!("not deferred") };
    client.check("LPOP l \n DEL l");
    assert_eq!(render(&deferred.run()), format!("[{}]", members.join(" ")));
}

#[test]
fn a_read_of_an_overdue_key_is_marked_in_its_database_only() {
    let mut client = Client::new();
    client.check("SELECT 2 \n HSET h f v \n PEXPIRE h 10 \n HSET kept f v");
    let clock = ReadClock { now_ms: 100, correction_index: 0 };
    for (number, action, is_marked) in [
        (2, call("HGET h f"), true),
        (2, call("RANDOMKEY"), true),
        (2, call("SCAN 0 TYPE hash COUNT 10"), true),
        (2, Action::Query(get("h")), true),
        (2, call("HGET kept f"), false),
        (0, call("HGET h f"), false),
    ] {
        let statement = statement(number, action);
        let outcome = client.server.machine.read(statement.clone(), clock, REPLY_BYTES_MAX);
        assert_eq!(
            matches!(outcome, crate::kv::reply::ReadResult::TooOld(_)),
            is_marked,
            "{statement:?}"
        );
    }
}

/// The keys that 300 RANDOMKEYs return at one index and time, and how often.
fn draw(client: &mut Client) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    (0..300).for_each(|_| *counts.entry(client.run("RANDOMKEY")).or_default() += 1);
    counts
}

#[test]
fn randomkey_is_uniform_and_never_returns_an_expired_key() {
    let mut client = Client::new();
    client.check("RANDOMKEY => _ \n SET key:1 v \n SET key:2 v \n SADD other m");
    let counts = draw(&mut client);
    assert!(counts.len() == 3 && counts.values().all(|count| *count > 60), "{counts:?}");

    // An entry with a command leaves most of them in memory.
    fill(&mut client, 0, 700, 10_000);
    client.server.now_ms = 10_000;
    client.check("DEL other");
    let counts = draw(&mut client);
    assert!(counts.len() == 2 && counts.values().all(|count| *count > 100), "{counts:?}");
}

#[test]
fn randomkey_in_a_transaction_is_the_same_on_every_server() {
    let mut one = Client::new();
    fill(&mut one, 0, 50, 10_000);
    let mut other = one.clone();
    other.run("RANDOMKEY");
    let statements = vec![statement(0, call("RANDOMKEY")); 8];
    let transaction = Proposal::Transaction { watches: Vec::new(), statements };
    let outcome = one.propose(transaction.clone());
    assert_matches!(&outcome, Reply::List(keys) if keys.iter().any(|key| *key != keys[0]));
    assert_eq!(outcome, other.propose(transaction));
}
