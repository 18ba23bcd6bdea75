//! The keys and values that a lesson shows for each server. A command `x=1` sets the key `x`.

use std::collections::BTreeMap;

use raft_server::raft::Raft;
use raft_server::raft::types::{Entry, Payload, ServerId};
use serde_json::{Value, json};

#[derive(Default)]
pub struct Stores {
    /// The commands that each server has executed on arrival, to show what goes wrong without Raft.
    pub without_raft: BTreeMap<ServerId, Vec<String>>,
    /// A `StoreView` of `web/shared/types.js` for each server. A crashed server keeps its last one.
    latest: BTreeMap<u32, Value>,
    /// `latest` after each step that has changed it.
    changes: BTreeMap<usize, Value>,
}

impl Stores {
    /// `applied` has the entries that any server has applied. By State Machine Safety, which the
    /// cluster checks, a server's state is the result of those up to its applied index.
    pub fn observe(&mut self, step: usize, raft: &Raft, applied: &BTreeMap<u64, Entry>) {
        let applied_index = raft.status().last_applied.0;
        let command = |(_, entry): (_, &Entry)| match &entry.payload {
            Payload::Command(command) => Some(String::from_utf8_lossy(&command.0).into_owned()),
            _ => None,
        };
        let view = match self.without_raft.get(&raft.id()) {
            Some(commands) => view(commands, 0),
            None => {
                let commands = applied.range(..=applied_index).filter_map(command);
                view(&Vec::from_iter(commands), applied_index)
            }
        };
        if self.latest.insert(raft.id().0, view.clone()) != Some(view) {
            self.changes.insert(step, json!(self.latest));
        }
    }

    /// By step. It is empty for a lesson in which no key is ever set.
    pub fn finish(self) -> BTreeMap<usize, Value> {
        let has_keys = self.latest.values().any(|view| view["key_count"] != 0);
        if has_keys { self.changes } else { BTreeMap::new() }
    }
}

fn view(commands: &[String], applied_index: u64) -> Value {
    let mut pairs = BTreeMap::new();
    pairs.extend(commands.iter().filter_map(|command| command.split_once('=')));
    let key = |(key, value)| json!({"key": key, "kind": "string", "value": value});
    json!({
        "applied_index": applied_index,
        "key_count": pairs.len(),
        "is_complete": true,
        "is_filtered": false,
        "keys": Vec::from_iter(pairs.into_iter().map(key)),
    })
}
