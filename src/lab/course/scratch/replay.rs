//! Puts a step into words, and a server into the picture of the replay page.
//!
//! Messages and states have the shape that the student has chosen, so every field may be missing.

use std::cell::RefCell;
use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::cluster::Server;
use super::limits::SCRATCH_KINDS_MAX;
use super::properties::shorten;
use super::protocol::{Answer, Event, Outgoing, Request, Role};
use super::state::State;
use crate::lab::course::engine::recording::Label;
use crate::lab::course::engine::{Action, Step};
use crate::raft::types::ServerId;

const KIND_BYTES_MAX: usize = 40;
const TEXT_BYTES_MAX: usize = 240;

/// A message's type. Steps name it by a static string, so each type is allocated once.
pub fn kind(message: &Value) -> &'static str {
    thread_local!(static KINDS: RefCell<Vec<&'static str>> = RefCell::default());
    let name = shorten(message["type"].as_str().unwrap_or("message"), KIND_BYTES_MAX);
    KINDS.with_borrow_mut(|kinds| {
        if !kinds.contains(&name.as_str()) && kinds.len() < SCRATCH_KINDS_MAX {
            kinds.push(name.clone().leak());
        }
        kinds.iter().copied().find(|it| *it == name).unwrap_or("message")
    })
}

pub fn label(message: &Value) -> Label {
    let text = message.as_object().map_or(message.to_string(), |fields| {
        let fields = fields.iter().filter(|(name, _)| *name != "type");
        let mut fields = Vec::from_iter(fields.map(|(name, value)| format!("{name}={value}")));
        // The longest field is the one to cut.
        fields.sort_by_key(|it| it.len() > KIND_BYTES_MAX);
        fields.join(" ")
    });
    let term = message["term"].as_u64();
    let entries = message["entries"].as_array().map_or(0, Vec::len);
    Label { term, entries, is_refusal: false, text: shorten(&text, TEXT_BYTES_MAX) }
}

/// `server` has its new `state`, but still its old role and term.
pub fn effects(server: &Server, old: &State, answer: &Answer) -> Vec<String> {
    let mut effects = Vec::new();
    let new = &server.state;
    if (server.role, server.term) != (answer.role, answer.term) {
        effects.push(format!("becomes {} in term {}", answer.role.name(), answer.term));
    }
    effects.extend(new.new_vote(old).map(|it| format!("votes for {it}")));
    let kept = new.shared(&old.log);
    effects.extend(change("drops", kept, old.log.len()));
    effects.extend(change("appends", kept.max(new.snapshot_index), new.log.len()));
    effects.extend(change("commits", old.commit_index, new.commit_index));
    effects.extend(change("compacts", old.snapshot_index, new.snapshot_index));
    effects.extend(answer.write.iter().flatten().take(1).map(|_| "begins a write".into()));
    let mut receivers = BTreeMap::<_, Vec<_>>::new();
    for Outgoing { to, message } in answer.send.iter().flatten() {
        receivers.entry(kind(message)).or_default().push(to.to_string());
    }
    effects.extend(receivers.iter().map(|(kind, to)| format!("sends {kind} to {}", to.join(" "))));
    effects.extend(answer.restore.map(|count| format!("restores a snapshot of {count} requests")));
    effects.extend(answer.apply.iter().flatten().map(|id| format!("applies request {id}")));
    effects.extend(answer.reply.iter().flatten().map(|reply| match reply.error {
        Some(_) => format!("refuses request {}", reply.id),
        None => format!("answers request {}", reply.id),
    }));
    effects
}

fn change(verb: &str, after: usize, last: usize) -> Option<String> {
    match last.checked_sub(after + 1)? {
        0 => Some(format!("{verb} entry {last}")),
        _ => Some(format!("{verb} entries {} to {last}", after + 1)),
    }
}

/// Describes a step that has sent `event` to its server `count` times.
pub fn sentence(step: Step, event: &Event, count: u32, effects: Vec<String>) -> String {
    let name = step.server;
    let cause = match event {
        Event::Start { .. } if step.number == 0 => format!("{name} starts"),
        Event::Start { .. } => format!("{name} crashes, and restarts from its disk"),
        Event::Tick if count == 1 => format!("A tick passes at {name}"),
        Event::Tick => format!("{count} ticks pass at {name}"),
        Event::Message { from, message } => {
            format!("{name} receives {} from {from}", kind(message))
        }
        Event::Request { request: Request::Set { id, key, value } } => {
            format!(
                "A client sends {name} request {id}: set {key} to {}",
                shorten(value, TEXT_BYTES_MAX)
            )
        }
        Event::Request { request: Request::Append { id, key, value, client, serial } } => {
            let request = format!("request {id} (serial {serial})");
            format!("Client {client} sends {name} {request}: append {value} to {key}")
        }
        Event::Request { request: Request::Get { id, key } } => {
            format!("A client sends {name} request {id}: get {key}")
        }
        Event::Durable { count } => format!("The disk of {name} is durable up to record {count}"),
    };
    match shorten(&effects.join(", "), TEXT_BYTES_MAX).as_str() {
        "" => format!("{cause}."),
        effects => format!("{cause}; {name} {effects}."),
    }
}

pub fn topic(step: Step, role: Role) -> &'static str {
    match step.action {
        Action::Restart if step.number > 0 => "fault",
        Action::Propose | Action::Read(_) => "client",
        Action::Receive(_, kind, _) if kind.to_lowercase().contains("vote") => "election",
        _ if role == Role::Candidate => "election",
        _ => "replication",
    }
}

/// A `ServerChange` of `src/dashboard/web/replay/recording.js`.
pub fn picture(id: ServerId, server: &Server, size: u32) -> String {
    let State { log, commit_index: commit, voted_for, snapshot_index, .. } = &server.state;
    let (compacted, entries) = log.split_at(*snapshot_index);
    let snapshot = compacted.last().map(|term| json!({ "index": snapshot_index, "term": term }));
    let mut terms = Vec::new();
    let mut last = *snapshot_index as u64;
    for run in entries.chunk_by(PartialEq::eq) {
        let term = run[0];
        let first = last + 1;
        last += run.len() as u64;
        terms.push(json!({ "term": term, "first": first, "last": last }));
    }
    let durable = server.durable.shared(log);
    let state = json!({
        "id": id, "role": server.role.name(), "term": server.term, "leader": null,
        "voted_for": voted_for, "voters": Vec::from_iter(1..=size),
        "learner": null, "timer": null, "snapshot": snapshot, "receiving": null,
        "first_index": snapshot_index + 1,
        "last_index": last, "durable_index": durable, "commit_index": commit,
        "applied_index": commit, "terms": terms, "entries": [], "followers": [],
    });
    json!({ "id": id, "condition": "up", "state": state, "notes": [] }).to_string()
}
