//! A Raft server. EXERCISE.md describes the events and the answers.
#![allow(unused, reason = "remove this line once the handlers are written")]

use serde::{Deserialize, Serialize};
use serde_json::{Value, from_value, json};

/// TODO: design your messages.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "type")]
enum Message {}

/// TODO: for `persistence`, design your records.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Record {}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "op", rename_all = "lowercase")]
enum Request {
    Set { id: u64, key: String, value: String },
    Get { id: u64, key: String },
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Role {
    #[default]
    Follower,
    Candidate,
    Leader,
}

/// Keep all state here. Prefer `BTreeMap` to `HashMap`, whose order differs from run to run.
#[derive(Default)]
struct Server {
    role: Role,
    term: u64,
    /// Each event brings a new random number.
    random: u64,
    actions: Actions,
}

/// What the server does in response to the current event.
#[derive(Default, Serialize)]
struct Actions {
    /// For example, `json!({"to": 2, "message": message})`.
    send: Vec<Value>,
    write: Vec<Record>,
    apply: Vec<u64>,
    /// For example, `json!({"id": id, "value": value})`.
    reply: Vec<Value>,
}

impl Server {
    /// TODO: start the election timer. For `persistence`, recover from the records.
    fn on_start(&mut self, id: u32, servers: Vec<u32>, disk: Vec<Record>) {}

    /// TODO: start an election, or send heartbeats, when it is time.
    fn on_tick(&mut self) {}

    /// TODO: handle your messages. Debug with `eprintln!`.
    fn on_message(&mut self, from: u32, message: Message) {}

    /// TODO: serve a set for `replication`, and a get for `reads`.
    fn on_request(&mut self, request: Request) {}

    /// TODO: for `persistence`, do what had to wait for the first `count` records.
    fn on_durable(&mut self, count: usize) {}

    /// TODO: with this, the report can name your first mistake. `log` has each entry's term.
    fn state(&self) -> Value {
        json!({"log": [], "commit_index": 0, "voted_for": null})
    }
}

fn main() -> std::io::Result<()> {
    let mut server = Server::default();
    for line in std::io::stdin().lines() {
        let event: Value = serde_json::from_str(&line?)?;
        let field = |name: &str| event[name].clone();
        server.random = from_value(field("random"))?;
        match event["event"].as_str().unwrap_or_default() {
            "start" => {
                server = Server { random: server.random, ..Server::default() };
                let id = from_value(field("id"))?;
                let servers = from_value(field("servers"))?;
                server.on_start(id, servers, from_value(field("disk"))?);
            }
            "tick" => server.on_tick(),
            "message" => {
                server.on_message(from_value(field("from"))?, from_value(field("message"))?)
            }
            "request" => server.on_request(from_value(field("request"))?),
            "durable" => server.on_durable(from_value(field("count"))?),
            other => panic!("unknown event {other}"),
        }
        let mut answer = json!(std::mem::take(&mut server.actions));
        answer["seq"] = field("seq");
        answer["role"] = json!(server.role);
        answer["term"] = json!(server.term);
        answer["state"] = server.state();
        println!("{answer}");
    }
    Ok(())
}
