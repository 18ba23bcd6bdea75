//! Compares recordings with the worlds that they show.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::*;
use crate::dashboard::EntrySummary;
use crate::kv::database::Database;
use crate::kv::reply::Reply;
use crate::kv::request::{Action, Query};
use crate::raft::types::Index;
use crate::sim::base::Trace;
use crate::sim::nemesis::Kinds;
use crate::sim::plan::{Plan, bootstrap_seed};
use crate::sim::workload::{ClientRequest, is_stateful_key};
use crate::sim::world::Progress;

fn run(seed: u64, steps: Range<u64>) -> World {
    run_until_reply(seed, steps, None)
}

fn run_until_reply(seed: u64, steps: Range<u64>, last_reply: Option<usize>) -> World {
    Progress::begin();
    let mut world = World::new(Plan::draw(seed, None, Kinds::ALL), Trace::from(0));
    world.record(Some(Window { steps: steps.clone(), last_reply }));
    while world.stats.steps < steps.end {
        world.step().expect("no violation");
    }
    world
}

fn take_recording() -> Value {
    let mut capture = Progress::take().capture.expect("a capture");
    capture.recorder.caption(String::new()); // so that the last timers are recorded too
    capture.recorder.end_step(capture.now);
    json!(capture.recorder.finish())
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// Adds up the steps, as the player does. `contents` collects the entries by index.
fn last_states(recording: &Value) -> BTreeMap<u64, Value> {
    let mut servers = BTreeMap::new();
    for change in items(&recording["steps"]).iter().flat_map(|step| items(&step["servers"])) {
        let id = change["id"].as_u64().expect("an id");
        let server: &mut Value = servers.entry(id).or_default();
        server["condition"] = change["condition"].clone();
        for (name, value) in change["state"].as_object().into_iter().flatten() {
            server[name] = value.clone();
        }
        for entry in items(&change["state"]["entries"]) {
            server["contents"][entry["index"].to_string()] = entry.clone();
        }
    }
    servers
}

#[test]
fn the_steps_add_up_to_the_last_state_of_the_run() {
    for (seed, steps) in [(7, 0..900), (3, 700..1200), (bootstrap_seed(7), 0..900)] {
        let world = run(seed, steps);
        let servers = last_states(&take_recording());
        let mut entries = 0;
        for host in &world.hosts {
            let shown = &servers[&u64::from(host.id.0)];
            let is_up = shown["condition"] == "up" || shown["condition"] == "paused";
            assert_eq!(is_up, host.process.is_some(), "seed {seed}: {shown}");
            let Some(raft) = host.process.as_ref().map(|it| it.server.raft()) else { continue };
            for (name, value) in json!(ServerState::of(raft)).as_object().expect("fields") {
                assert!(name == "entries" || shown[name] == *value, "seed {seed}: {name}: {shown}");
            }
            let last = (1..=raft.log().last_index().0).rev().take(20);
            for entry in last.filter_map(|index| raft.log().entry_at(Index(index))) {
                let expected = json!(EntrySummary::in_log(raft.log(), entry, &sentences::command));
                assert_eq!(shown["contents"][entry.id.index.to_string()], expected, "seed {seed}");
                entries += 1;
            }
        }
        assert!(entries > 0, "seed {seed} compares no entry");
    }
}

#[test]
fn the_messages_that_arrive_are_those_of_the_trace() {
    let mut lost = 0;
    let mut duplicates = 0;
    let seed_with = |ordered| {
        let fits =
            |it: &Plan| it.servers > 2 && it.network.ordered == ordered && it.network.twice > 500;
        (0..).map(|seed| Plan::draw(seed, None, Kinds::ALL)).find(fits).expect("a seed").seed
    };
    for seed in [false, true].map(seed_with) {
        let world = run(seed, 0..1_200);
        let recording = take_recording();
        let messages = items(&recording["messages"]).iter();
        let replies = messages.clone().filter(|it| it["kind"] == "AppendEntriesReply");
        let arrived = replies.filter(|it| it["is_lost"] == false && !it["ended_step"].is_null());
        let traced = world.trace.lines().iter().map(|it| it.matches("AppendEntriesReply").count());
        assert_eq!(arrived.count(), traced.sum::<usize>(), "seed {seed}");
        for message in messages {
            let ended = message["ended_step"].as_u64();
            assert!(ended.is_none() || ended > message["sent_step"].as_u64(), "{message}");
            lost += usize::from(message["is_lost"] == true);
            duplicates += message["text"].to_string().matches("duplicate").count();
        }
    }
    assert!(lost > 0 && duplicates > 0, "{lost} lost, {duplicates} duplicates");
}

#[test]
fn a_recording_ends_with_the_read_that_is_not_linearizable() {
    let is_get = |asked: &_| match asked {
        ClientRequest::Read(read) if let Action::Query(Query::Get { key }) = &read.action => {
            read.database == Database::FIRST && !is_stateful_key(key)
        }
        _ => false,
    };
    let with_get = |seed| {
        let world = run(seed, 2000..2000);
        let history = &world.clients.history;
        let op_id = history.iter().position(|it| it.ret > Some(50) && is_get(&it.asked))?;
        Some((seed, world, op_id))
    };
    let (seed, mut world, op_id) = (0..20).find_map(with_get).expect("a GET");
    let history = &mut world.clients.history;
    history[op_id].outcome = Some(Reply::Value("never written".into()));
    let ret = history[op_id].ret;
    assert_eq!(world.check_history().map_err(|it| it.property), Err("Linearizability"));
    let offender = Progress::take().offender.expect("an offender");
    assert_eq!((offender.op_id, Some(offender.step)), (op_id, ret));

    let world = run_until_reply(seed, offender.step - 50..offender.step + 50, Some(op_id));
    let recording = take_recording();
    let entry = &world.clients.history[op_id];
    let last = items(&recording["steps"]).last().expect("a step")["events"].to_string();
    assert!(last.contains(&format!("answers client {}: GET", entry.client)), "{last}");
}
