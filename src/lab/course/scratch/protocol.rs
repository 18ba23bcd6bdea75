//! The lines that a student's program reads and prints. `handout/EXERCISE.md` defines each field.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::raft::types::ServerId;

/// Every language has an integer type for the numbers below this.
pub const RANDOM_BOUND: usize = 1 << 31;

#[derive(Serialize)]
pub struct Input<'a> {
    pub seq: usize,
    pub random: usize,
    #[serde(flatten)]
    pub event: &'a Event,
}

#[derive(Serialize)]
#[serde(tag = "event", rename_all = "lowercase")]
pub enum Event {
    Start { id: ServerId, servers: Vec<u32>, disk: Vec<Value>, picture: bool },
    Tick,
    Message { from: ServerId, message: Value },
    Request { request: Request },
    Durable { count: usize },
}

#[derive(Clone, Serialize)]
#[serde(tag = "op", rename_all = "lowercase")]
pub enum Request {
    Set { id: u64, key: String, value: String },
    Get { id: u64, key: String },
    Append { id: u64, key: String, value: String, client: usize, serial: usize },
}

/// Each list may also be `null`, which is how Go encodes an empty slice.
#[derive(PartialEq, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with seq, role and term")]
pub struct Answer {
    pub seq: usize,
    pub role: Role,
    pub term: u64,
    pub send: Option<Vec<Outgoing>>,
    pub write: Option<Vec<Value>>,
    pub replace: Option<bool>,
    pub restore: Option<usize>,
    pub apply: Option<Vec<u64>>,
    pub reply: Option<Vec<Reply>>,
    pub state: Option<Value>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    #[default]
    Follower,
    Candidate,
    Leader,
}

#[derive(PartialEq, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with to and message")]
pub struct Outgoing {
    pub to: ServerId,
    pub message: Value,
}

#[derive(PartialEq, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with an id")]
pub struct Reply {
    pub id: u64,
    pub value: Option<String>,
    pub error: Option<String>,
}

impl Answer {
    /// Sorts what a program may emit in the order of a hash table, so that its runs still repeat.
    pub fn normalized(line: &str) -> serde_json::Result<Answer> {
        let mut answer: Answer = serde_json::from_str(line)?;
        answer.send.get_or_insert_default().sort_by_key(|it| it.to);
        answer.reply.get_or_insert_default().sort_by_key(|it| it.id);
        Ok(answer)
    }

    /// Parses the answer to the event `seq` in a cluster of `size` servers.
    pub fn parse(line: &str, seq: usize, size: u32) -> Result<Answer, String> {
        let answer = Answer::normalized(line)
            .map_err(|it| format!("{it}. Only answers may go to standard output"))?;
        if answer.seq != seq {
            return Err(format!("its seq must be {seq}. Print exactly one line per event"));
        } else if answer.replace == Some(true) && answer.write.as_ref().is_none_or(Vec::is_empty) {
            return Err("replace needs at least one record in write".into());
        }
        match answer.send.iter().flatten().find(|it| !(1..=size).contains(&it.to.0)) {
            Some(it) => Err(format!("there is no server {}", it.to.0)),
            None => Ok(answer),
        }
    }
}

impl Request {
    pub fn id(&self) -> u64 {
        let (Request::Set { id, .. } | Request::Get { id, .. } | Request::Append { id, .. }) = self;
        *id
    }
}

impl Role {
    pub fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }
}
