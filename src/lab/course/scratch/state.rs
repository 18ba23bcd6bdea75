//! A server as its program describes it. The report uses this, and the verdict never does.

use serde_json::Value;

use crate::raft::types::ServerId;

#[derive(Clone, Default)]
pub struct State {
    pub term: u64,
    pub voted_for: Option<ServerId>,
    /// The term of each entry from index 1 on, including the entries in the snapshot.
    pub log: Vec<u64>,
    pub commit_index: usize,
    pub snapshot_index: usize,
}

impl State {
    /// The state after an answer. Any field of `json` may be missing or make no sense.
    pub fn updated(&self, term: u64, json: Option<&Value>, committed: &[u64]) -> State {
        let Some(json) = json else { return State { term, ..self.clone() } };
        // No run has a log that is too long for this type.
        let number = |name| json[name].as_u64().and_then(|it| u16::try_from(it).ok());
        let snapshot_index = number("snapshot_index").map_or(0, usize::from);
        // A leader may commit and compact an entry in one step.
        let mut log = if snapshot_index > committed.len() { &self.log } else { committed }.to_vec();
        log.resize(snapshot_index, term);
        let terms = json["log"].as_array().into_iter().flatten().filter_map(Value::as_u64);
        // Many logs begin with a placeholder of term 0.
        log.extend(terms.skip_while(|&it| it == 0));
        let commit_index = number("commit_index").map_or(0, usize::from).min(log.len());
        let voted_for = number("voted_for").filter(|&it| it > 0).map(|it| ServerId(it.into()));
        State { term, voted_for, log, commit_index, snapshot_index }
    }

    /// Orders logs by how up-to-date they are (§5.4.1).
    pub fn last_entry(&self) -> (u64, usize) {
        (self.log.last().copied().unwrap_or_default(), self.log.len())
    }

    /// The length of the prefix that both logs have.
    pub fn shared(&self, other: &[u64]) -> usize {
        self.log.iter().zip(other).take_while(|(own, other)| own == other).count()
    }

    /// The vote that it has cast since `old`.
    pub fn new_vote(&self, old: &State) -> Option<ServerId> {
        self.voted_for.filter(|_| (self.term, self.voted_for) != (old.term, old.voted_for))
    }

    /// The vote that `old` had cast in the same term, if this state no longer has it.
    pub fn lost_vote(&self, old: &State) -> Option<ServerId> {
        old.voted_for.filter(|_| self.term == old.term && self.voted_for != old.voted_for)
    }
}
