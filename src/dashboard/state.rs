//! What is shown of a server.

use serde::Serialize;

use crate::raft::log::Log;
use crate::raft::types::{Entry, EntryId, Index, Payload};
use crate::raft::{PeerStatus, Raft};

/// The last terms of a log that the picture shows. Earlier entries are drawn without their terms.
const DASHBOARD_TERMS_MAX: usize = 32;

/// A server's part of Figure 2. Its size does not depend on the length of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ServerState {
    id: u32,
    role: &'static str,
    term: u64,
    voted_for: Option<u32>,
    leader: Option<u32>,
    voters: Vec<u32>,
    learner: Option<u32>,
    /// A leader has none.
    timer: Option<Timer>,
    snapshot: Option<Position>,
    receiving: Option<Transfer>,
    first_index: u64,
    last_index: u64,
    durable_index: u64,
    commit_index: u64,
    applied_index: u64,
    /// The last terms of the log, oldest first.
    terms: Vec<TermRange>,
    /// What some of the entries contain. The caller chooses which, if any.
    pub entries: Vec<EntrySummary>,
    followers: Vec<Follower>,
}

/// The contents of an entry, in a few words.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct EntrySummary {
    index: u64,
    /// Where the run starts, if this stands for a run of time entries that ends at `index`.
    #[serde(skip_serializing_if = "Option::is_none")]
    first: Option<u64>,
    kind: &'static str,
    text: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct Timer {
    elapsed_ticks: u32,
    timeout_ticks: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct Position {
    index: u64,
    term: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct Transfer {
    stored_bytes: u64,
    total_bytes: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct TermRange {
    term: u64,
    first: u64,
    last: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct Follower {
    id: u32,
    next_index: u64,
    match_index: u64,
    heard_ago_ticks: u32,
    sending: Option<Transfer>,
}

impl ServerState {
    /// The state of `raft`, without [`entries`](Self::entries).
    pub fn of(raft: &Raft) -> ServerState {
        let status = raft.status();
        let (elapsed_ticks, timeout_ticks) = raft.election_timer_ticks();
        let EntryId { index, term } = status.snapshot.last;
        ServerState {
            id: status.id.0,
            role: status.role.as_str(),
            term: status.term.0,
            voted_for: status.voted_for.map(|id| id.0),
            leader: status.leader.map(|id| id.0),
            voters: raft.membership().servers().map(|id| id.0).collect(),
            learner: raft.learner().map(|id| id.0),
            timer: (!raft.is_leader()).then_some(Timer { elapsed_ticks, timeout_ticks }),
            snapshot: (index > Index::ZERO).then_some(Position { index: index.0, term: term.0 }),
            receiving: status.receiving.map(Transfer::of),
            first_index: status.first_index.0,
            last_index: status.last_index.0,
            durable_index: status.durable_index.0,
            commit_index: status.commit_index.0,
            applied_index: status.last_applied.0,
            terms: last_terms(raft.log()),
            entries: Vec::new(),
            followers: status.peers.iter().map(Follower::of).collect(),
        }
    }

    pub(super) fn id(&self) -> u32 {
        self.id
    }

    /// The term of an entry, if it is in one of the last terms of the log.
    pub(super) fn term_at(&self, index: u64) -> Option<u64> {
        self.terms.iter().find(|it| (it.first..=it.last).contains(&index)).map(|it| it.term)
    }

    /// This state without the fields that every tick changes.
    pub(super) fn without_timers(&self) -> ServerState {
        let mut state = ServerState { timer: None, ..self.clone() };
        state.followers.iter_mut().for_each(|follower| follower.heard_ago_ticks = 0);
        state
    }
}

impl EntrySummary {
    /// The core does not know what a command means, so `describe` puts it into words.
    pub fn of(entry: &Entry, describe: &dyn Fn(&[u8]) -> String) -> EntrySummary {
        let (kind, text) = match &entry.payload {
            Payload::Noop => ("no-op", "no-op".to_owned()),
            Payload::Membership(members) => ("membership", format!("members {members}")),
            Payload::Command(command) => ("command", describe(&command.0)),
        };
        EntrySummary { index: entry.id.index.0, first: None, kind, text }
    }

    /// Like [`of`](Self::of), but distinguishes a clock entry from a new leader's no-op.
    pub(crate) fn in_log(log: &Log, entry: &Entry, describe: &dyn Fn(&[u8]) -> String) -> Self {
        let summary = EntrySummary::of(entry, describe);
        match is_clock_entry(log, entry) {
            true => EntrySummary { kind: "time", text: "clock".to_owned(), ..summary },
            false => summary,
        }
    }

    /// Consecutive entries that only advance the time.
    pub(crate) fn of_time_run(first: Index, last: Index, text: &str) -> EntrySummary {
        EntrySummary { index: last.0, first: Some(first.0), kind: "time", text: text.to_owned() }
    }
}

/// Whether this entry of `log` only advances log time. It is stored like the no-op of the paper,
/// but that no-op is always the first entry of its term.
pub(crate) fn is_clock_entry(log: &Log, entry: &Entry) -> bool {
    entry.payload == Payload::Noop && log.term_at(entry.id.index.previous()) == Some(entry.id.term)
}

impl Transfer {
    fn of((stored_bytes, total_bytes): (u64, u64)) -> Transfer {
        Transfer { stored_bytes, total_bytes }
    }
}

impl Follower {
    fn of(peer: &PeerStatus) -> Follower {
        Follower {
            id: peer.id.0,
            next_index: peer.next_index.0,
            match_index: peer.match_index.0,
            heard_ago_ticks: peer.heard_ago_ticks,
            sending: peer.snapshot.map(Transfer::of),
        }
    }
}

/// Terms never decrease along a log, so each takes one binary search.
fn last_terms(log: &Log) -> Vec<TermRange> {
    let mut ranges = Vec::new();
    let mut last = log.last_index().0;
    let base = log.base().index.0;
    while last > base && ranges.len() < DASHBOARD_TERMS_MAX {
        let Some(term) = log.term_at(Index(last)) else { break };
        let mut before = base;
        let mut first = last;
        while before + 1 < first {
            let middle = before.midpoint(first);
            if log.term_at(Index(middle)) == Some(term) { first = middle } else { before = middle }
        }
        ranges.push(TermRange { term: term.0, first, last });
        last = before;
    }
    ranges.reverse();
    ranges
}
