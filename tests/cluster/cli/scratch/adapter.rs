//! The project's own core as a solution of `scratch`.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};

use raft_server::raft::durability::WriteTicket;
use raft_server::raft::quorum::Membership;
use raft_server::raft::types::{Entry, HardState, Payload, ServerId};
use raft_server::raft::{
    Apply, ConnectionId, Options, Raft, ReadId, ReadOutcome, Recovered, SnapshotOptions,
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

const BATCH_BYTES_MAX: usize = 1 << 20;

struct Server {
    raft: Raft,
    peers: Vec<ServerId>,
    write: Option<WriteTicket>,
    keys: BTreeMap<String, Value>,
    sets: BTreeSet<u64>,
    /// The key of each pending read.
    gets: BTreeMap<u64, String>,
    replies: Vec<Value>,
}

fn parse<T: DeserializeOwned>(value: &Value) -> T {
    // From text, because the core's byte strings borrow from their input.
    serde_json::from_str(&value.to_string()).expect("a field as specified")
}

pub fn serve(mut output: impl Write) {
    let mut server = None;
    for line in io::stdin().lines() {
        let event: Value = line.expect("a line").parse().expect("JSON");
        if event["event"] == "start" {
            server = Some(Server::start(&event));
        }
        let server = server.as_mut().expect("the first event is a start");
        server.handle(&event);
        let answer = format!("{}\n", server.answer(&event["seq"]));
        output.write_all(answer.as_bytes()).expect("the grader reads");
    }
}

impl Server {
    fn start(event: &Value) -> Server {
        let mut recovered = Recovered::default();
        for (hard_state, entries) in parse::<Vec<(Option<HardState>, Vec<Entry>)>>(&event["disk"]) {
            recovered.hard_state = hard_state.unwrap_or(recovered.hard_state);
            for entry in entries {
                recovered.entries.truncate(entry.id.index.0 as usize - 1);
                recovered.entries.push(entry);
            }
        }
        let options = Options {
            heartbeat_ticks: 3,
            election_min_ticks: 10,
            election_max_ticks: 20,
            snapshots: SnapshotOptions::NEVER,
            ..Options::default()
        };
        let id = parse(&event["id"]);
        let members = Membership::new(parse::<Vec<ServerId>>(&event["servers"]));
        let peers = Vec::from_iter(members.peers_of(id));
        let mut raft = Raft::new(id, members, options, recovered, parse(&event["random"]));
        for &peer in &peers {
            raft.connected(peer, ConnectionId(0));
        }
        let write = Default::default();
        let keys = Default::default();
        let sets = Default::default();
        let gets = Default::default();
        let replies = Default::default();
        Server { raft, peers, write, keys, sets, gets, replies }
    }

    fn handle(&mut self, event: &Value) {
        match event["event"].as_str() {
            Some("tick") => self.raft.tick(),
            Some("message") => self.raft.step(parse(&event["from"]), parse(&event["message"])),
            Some("durable") => self.raft.persisted(self.write.take().expect("a pending write")),
            Some("request") => self.request(&event["request"]),
            other => assert_eq!(other, Some("start")),
        }
        self.raft.take_events();
    }

    fn request(&mut self, request: &Value) {
        let id = parse(&request["id"]);
        let result = if request["op"] == "set" {
            self.sets.insert(id);
            self.raft.propose(request.to_string().as_bytes().into()).map(drop)
        } else {
            self.gets.insert(id, parse(&request["key"]));
            self.raft.request_read(ReadId(id))
        };
        self.replies.extend(result.err().map(|it| json!({ "id": id, "error": it.to_string() })));
    }

    fn apply(&mut self, task: Apply) -> Option<u64> {
        match task {
            Apply::Entry(Entry { payload: Payload::Command(command), .. }) => {
                let request: Value = serde_json::from_slice(&command.0).expect("a request");
                let id = parse(&request["id"]);
                self.keys.insert(parse(&request["key"]), request["value"].clone());
                self.replies.extend(self.sets.take(&id).map(|id| json!({ "id": id })));
                return Some(id);
            }
            Apply::Read(ReadOutcome::Ready { read: ReadId(id), .. }) => {
                self.replies.push(json!({ "id": id, "value": self.keys.get(&self.gets[&id]) }));
            }
            _ => {}
        }
        None
    }

    fn answer(&mut self, seq: &Value) -> Value {
        let mut applied = Vec::new();
        let mut records = Vec::new();
        let mut sent = Vec::new();
        while self.raft.has_applies() {
            let tasks = self.raft.take_applies(BATCH_BYTES_MAX);
            applied.extend(tasks.into_iter().filter_map(|it| self.apply(it)));
        }
        if self.write.is_none()
            && let Some(write) = self.raft.take_write(BATCH_BYTES_MAX)
        {
            self.write = Some(write.ticket);
            records.push((write.hard_state, write.entries));
        }
        for &to in &self.peers {
            while self.raft.has_messages(to) {
                let messages = self.raft.take_messages(to).into_iter();
                sent.extend(messages.map(|it| json!({ "to": to, "message": it })));
            }
        }
        let role = self.raft.role().name().as_str().trim_start_matches("pre-");
        json!({
            "seq": seq, "role": role, "term": self.raft.current_term(), "send": sent,
            "write": records, "apply": applied, "reply": std::mem::take(&mut self.replies),
        })
    }
}
