//! STATUS: a server's report on itself, for people and for programs.
//!
//! [`StatusReport::to_lines`] produces the `key: value` lines of the reply, and
//! [`StatusReport::parse_lines`] parses them, so `raft-server status` needs no port or format of
//! its own. The format is compatible across versions: an unknown key is skipped.
//!
//! As JSON (`raft-server status --json ADDRESS`) a report is one object:
//!
//! ```text
//! {
//!   "address": "localhost:7001",
//!   "server": 1,                  the server's id
//!   "cluster": "blue",            the cluster's id
//!   "version": "0.1.0",
//!   "role": "leader",             leader, follower, candidate or pre-candidate
//!   "term": 7,                    Figure 2: currentTerm
//!   "votes": true,                whether it is a voter; if not, it can join with RAFT ADD
//!   "leader": 1,                  the leader of the term, null if this server knows none
//!   "voted_for": 1,               Figure 2: votedFor, null if it has not voted in this term
//!   "commit": 120,                Figure 2: commitIndex
//!   "applied": 120,               Figure 2: lastApplied
//!   "last_index": 121,            the last entry of its log
//!   "durable_index": 121,         the last entry that is on its disk
//!   "first_index": 100,           the first entry that its log still has
//!   "snapshot": 110,              the last entry of its newest snapshot, 0 if there is none
//!   "snapshot_bytes": 4096,       the size of that snapshot's file
//!   "disk_full": false,           it refuses writes because it is out of disk space
//!   "memory_full": false,         keys and values have reached their memory limit
//!   "committed_in_term": true,    it knows an entry of `term` to be committed
//!   "connections": 4,             client connections
//!   "pending": 2,                 pending requests; a coalesced batch counts as one
//!   "pending_bytes": 180,         their size, as counted against limits.gateway_bytes
//!   "peers": [                    the other servers
//!     { "id": 2,
//!       "votes": true,            as above, as far as this server knows
//!       "match_index": 121,       Figure 2: matchIndex; null unless this server leads
//!       "next_index": 122,        Figure 2: nextIndex; null unless this server leads
//!       "last_contact_ms": 12,    time since its last reply or, if it leads, message; or null
//!       "state": "stream" }       down, connected, probe, stream or snapshot
//!   ]
//! }
//! ```
//!
//! The object also has the fields of [`StatusDetails`], and `problems`: a list of objects with
//! `kind`, `severity`, `what`, `advice` and sometimes `peer`.

mod details;
mod table;
mod whole;

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use thiserror::Error;

pub use details::StatusDetails;
pub(crate) use whole::ServerStatus;

/// A server's view of itself and its cluster at one moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StatusReport {
    /// The server's id.
    pub server: u32,
    /// The cluster id. Configuration validation ensures that it has no spaces.
    pub cluster: String,
    /// The program's version.
    pub version: String,
    /// The server's role.
    pub role: RoleName,
    /// Whether the server is a voter, according to the latest membership entry in its log.
    pub votes: bool,
    /// The current term.
    pub term: u64,
    /// The leader of the term, if this server knows it.
    pub leader: Option<u32>,
    /// The candidate that received this server's vote in the current term.
    pub voted_for: Option<u32>,
    /// The commit index.
    pub commit: u64,
    /// The highest index passed to the state machine, which may still be applying it.
    pub applied: u64,
    /// The last index in the log.
    pub last_index: u64,
    /// The last index that is durable on disk.
    pub durable_index: u64,
    /// The first index after the compacted prefix of the log.
    pub first_index: u64,
    /// The last index covered by the latest snapshot, or 0 if there is none.
    pub snapshot: u64,
    /// The size of that snapshot's file, in bytes.
    pub snapshot_bytes: u64,
    /// Whether the disk or the quota is full.
    pub disk_full: bool,
    /// Whether keys and values have reached their memory limit.
    pub memory_full: bool,
    /// Whether an entry of the current term is known to be committed. Once that holds on a leader,
    /// its commit index covers every acknowledged entry (§8).
    pub committed_in_term: bool,
    /// The number of client connections.
    pub connections: u64,
    /// The number of pending requests on this server.
    pub pending: u64,
    /// The size of those requests, in bytes.
    pub pending_bytes: u64,
    /// The other servers, sorted by id.
    pub peers: Vec<PeerReport>,
}

/// A server's view of one peer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerReport {
    /// The peer's id.
    pub id: u32,
    /// Whether the peer is a voter, as far as this server knows.
    pub votes: bool,
    /// The highest index known to be durable on the peer. Set only on a leader.
    pub match_index: Option<u64>,
    /// The next index to send to the peer. Set only on a leader.
    pub next_index: Option<u64>,
    /// Milliseconds since the last message from this follower (on a leader) or from this leader (on
    /// a follower). Otherwise `None`.
    pub last_contact_ms: Option<u64>,
    /// The state of the link to the peer.
    pub state: PeerState,
}

/// The roles of §5.1, plus the pre-vote phase (diss. §9.6).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RoleName {
    /// The leader of the current term.
    Leader,
    /// A follower.
    Follower,
    /// Requesting votes.
    Candidate,
    /// Requesting pre-votes.
    PreCandidate,
}

/// The state of a server's link to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PeerState {
    /// Not connected.
    Down,
    /// Connected, and this server is not the leader.
    Connected,
    /// On a leader: probing for the last entry on which both logs agree.
    Probe,
    /// On a leader: streaming new entries.
    Stream,
    /// On a leader: sending a snapshot, because the peer needs compacted entries.
    Snapshot,
}

/// Why a STATUS reply cannot be parsed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum StatusError {
    /// A required line is missing.
    #[error("the STATUS reply has no line \"{0}: …\"; is this a raft-server?")]
    Missing(&'static str),
    /// A line has an invalid value.
    #[error("the STATUS reply has an invalid line: {0:?}")]
    Unreadable(String),
}

const ROLES: [(RoleName, &str); 4] = [
    (RoleName::Leader, "leader"),
    (RoleName::Follower, "follower"),
    (RoleName::Candidate, "candidate"),
    (RoleName::PreCandidate, "pre-candidate"),
];

const PEER_STATES: [(PeerState, &str); 5] = [
    (PeerState::Down, "down"),
    (PeerState::Connected, "connected"),
    (PeerState::Probe, "probe"),
    (PeerState::Stream, "stream"),
    (PeerState::Snapshot, "snapshot"),
];

impl fmt::Display for RoleName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(word_of(&ROLES, *self))
    }
}

impl fmt::Display for PeerState {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(word_of(&PEER_STATES, *self))
    }
}

fn word_of<T: PartialEq>(words: &[(T, &'static str)], value: T) -> &'static str {
    words.iter().find(|(known, _)| *known == value).expect("the table has every variant").1
}

fn value_of<T: Copy>(words: &[(T, &'static str)], word: &str) -> Option<T> {
    words.iter().find(|(_, known)| *known == word).map(|(value, _)| *value)
}

/// A number, or `-` for none.
fn or_dash<T: fmt::Display>(value: Option<T>) -> String {
    value.map_or("-".to_owned(), |value| value.to_string())
}

impl StatusReport {
    /// The reply to STATUS, one field per line.
    pub fn to_lines(&self) -> Vec<String> {
        let mut lines = self.print_fields();
        lines.extend(self.peers.iter().map(PeerReport::to_line));
        lines
    }

    /// Parses the output of `to_lines`. Lines with unknown keys are skipped.
    pub fn parse_lines(lines: &[String]) -> Result<StatusReport, StatusError> {
        let mut peers = Vec::new();
        for line in lines {
            if let Some(rest) = line.strip_prefix("peer ") {
                let unreadable = || StatusError::Unreadable(line.clone());
                peers.push(PeerReport::parse(rest).ok_or_else(unreadable)?);
            }
        }
        Ok(StatusReport { peers, ..StatusReport::parse_fields(lines)? })
    }
}

impl PeerReport {
    fn to_line(&self) -> String {
        let PeerReport { id, votes, match_index, next_index, last_contact_ms, state } = self;
        let match_index = or_dash(*match_index);
        let next_index = or_dash(*next_index);
        let last_contact_ms = or_dash(*last_contact_ms);
        format!(
            "peer {id}: state={state} match_index={match_index} next_index={next_index} \
             last_contact_ms={last_contact_ms} votes={}",
            yes(*votes)
        )
    }

    /// Reads `2: state=stream match_index=5 …`.
    fn parse(text: &str) -> Option<PeerReport> {
        let (id, fields) = text.split_once(": ")?;
        let field = |name: &str| {
            let mut pairs = fields.split(' ').filter_map(|pair| pair.split_once('='));
            pairs.find(|(known, _)| *known == name).map(|(_, value)| value)
        };
        Some(PeerReport {
            id: id.parse().ok()?,
            votes: field("votes")? == "yes",
            match_index: number_or_dash(field("match_index")?)?,
            next_index: number_or_dash(field("next_index")?)?,
            last_contact_ms: number_or_dash(field("last_contact_ms")?)?,
            state: value_of(&PEER_STATES, field("state")?)?,
        })
    }
}

fn number_or_dash<T: FromStr>(text: &str) -> Option<Option<T>> {
    if text == "-" { Some(None) } else { text.parse().ok().map(Some) }
}

fn yes(value: bool) -> &'static str {
    if value { "yes" } else { "no" }
}

#[cfg(test)]
mod tests;
