//! Function libraries as replicated state.

use super::{Client, render};
use crate::config::limits::{LIBRARIES_BYTES_MAX, SCRIPT_TEXT_BYTES_MAX};
use crate::kv::cluster::ClusterVersion;
use crate::kv::request::FunctionAction;
use crate::kv::scripting::lua::tests::forget_history;
use crate::kv::tests::Server;
use crate::kv::tests::prelude::*;
use crate::kv::tests::snapshot::round_trip;

fn load(name: &str, top_level: &str, body: &str) -> ScriptAction {
    let text = format!(
        "#!lua name={name}\n{top_level}\nredis.register_function('{name}', function() {body} end)"
    );
    ScriptAction::Function(Box::new(FunctionAction::Load { text: text.into(), replaces: true }))
}

fn call(name: &str) -> ScriptAction {
    ScriptAction::Run(Box::new(ScriptCall::of_function(name.into(), Vec::new(), Vec::new())))
}

fn statement(action: ScriptAction) -> Statement {
    Statement::in_first(Action::Script(action))
}

fn apply(client: &mut Client, action: ScriptAction) -> String {
    render(&client.propose(Proposal::Single(statement(action))))
}

#[test]
fn a_counter_in_an_upvalue_is_the_same_after_a_restart_and_a_snapshot() {
    let mut running = Client::new();
    let count = "calls = calls + 1 return redis.call('INCRBY', 'sum', calls)";
    assert_eq!(apply(&mut running, load("count", "local calls = 0", count)), "count");
    assert_eq!(apply(&mut running, call("count")), ":1");
    let mut restored = running.clone();
    restored.server.machine = round_trip(&running.server.machine);
    assert_eq!(apply(&mut running, call("count")), ":2");
    forget_history();
    assert_eq!(apply(&mut restored, call("count")), ":2");
    assert_eq!(restored.server.machine.state_hash(), running.server.machine.recomputed_hash());
}

#[test]
fn a_library_beyond_the_limit_is_refused_and_evicts_nothing() {
    let mut client = Client::new();
    let padding = format!("--{}", "x".repeat(SCRIPT_TEXT_BYTES_MAX - 1000));
    let fitting = LIBRARIES_BYTES_MAX / SCRIPT_TEXT_BYTES_MAX;
    for name in (0..fitting).map(|number| format!("f{number}")) {
        assert_eq!(apply(&mut client, load(&name, &padding, "return 1")), name);
    }
    let before = client.server.machine.databases.functions.clone();
    assert!(apply(&mut client, load("more", &padding, "")).starts_with("-TOOBIG all libraries"));
    assert!(apply(&mut client, load("f0", &padding.repeat(2), "")).starts_with("-TOOBIG bytes"));
    assert!(client.server.machine.databases.functions == before);
    assert_eq!(apply(&mut client, load("f0", &padding, "return 2")), "f0");
    assert_eq!(apply(&mut client, call("f0")), ":2");
}

#[test]
fn a_transaction_that_exceeds_its_budget_keeps_the_old_library() {
    let mut client = Client::new();
    apply(&mut client, load("f", "", "return 1"));
    let statements = [load("f", "", "string.rep('x', 2^30)"), call("f")].map(statement).into();
    let reply = client.propose(Proposal::Transaction { watches: Vec::new(), statements });
    assert!(render(&reply).starts_with("-TOOBIG"), "{reply:?}");
    assert_eq!(apply(&mut client, call("f")), ":1");
}

#[test]
fn an_older_cluster_version_refuses_functions() {
    let mut client = Client { server: Server::raised_to(ClusterVersion::V8), ..Client::new() };
    let reply = apply(&mut client, load("f", "", "return 1"));
    assert_eq!(reply, "-ERR this command needs cluster version 9");
    assert_eq!(client.server.machine.databases.functions.iter().len(), 0);
}
