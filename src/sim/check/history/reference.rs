//! One state machine that executes the committed log from its start, without faults.
//!
//! It is the reference for the commands that the model lacks. It cannot show that a command is
//! wrong, but it does show that a request was executed twice, out of order or on an old state.

use std::collections::{BTreeMap, BTreeSet};

use crate::kv::StateMachine;
use crate::kv::reply::Reply;
use crate::kv::request::{Statement, encoding};
use crate::raft::types::{Entry, Payload};

#[derive(Default)]
pub(super) struct Reference {
    pub(super) machine: StateMachine,
    /// The indexes at which a read may have been executed, and the states at those.
    pub(super) read_at: BTreeSet<u64>,
    states: BTreeMap<u64, StateMachine>,
}

impl Reference {
    /// Returns the entry's reply, if it has one.
    pub(super) fn apply(&mut self, entry: &Entry) -> Option<Reply> {
        let index = entry.id.index.0;
        let now_ms = entry.timestamp.0;
        let events = &mut Vec::new();
        let applied = if let Payload::Command(command) = &entry.payload {
            let body = encoding::decode_committed(index, &command.0);
            self.machine.apply_body(index, now_ms, body, events)
        } else {
            self.machine.apply_leader_entry(index, now_ms, None, events);
            None
        };
        if self.read_at.contains(&index) {
            self.states.insert(index, self.machine.clone());
        }
        applied?.reply
    }

    /// The result of a read at `index`. `None` if it depends on chance, on the server's clock, or
    /// on how much work the server allows for one page.
    pub(super) fn read(&self, statement: &Statement, index: u64) -> Option<Reply> {
        let mut state = self.states.get(&index).cloned().unwrap_or_default();
        let times_ms = [state.clock_ms(), state.clock_ms() + 10_000];
        let [now, later] =
            times_ms.map(|ms| state.read_as_is(statement, ms, usize::MAX).into_reply());
        let text = statement.to_string();
        let may_vary = ["RAND", "SCAN", "CURSOR"].iter().any(|word| text.contains(word));
        (now == later && !may_vary).then_some(now)
    }
}
