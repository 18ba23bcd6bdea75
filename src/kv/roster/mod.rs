//! The roster: which server has each place (see `config::naming`), and its addresses.
//!
//! Raft's membership lists only the ids of the voters. The roster adds what operators would
//! otherwise keep in a file on every host, and the servers that are about to join. It is part of
//! the replicated state from cluster version 6 on, and only a leader changes it, with a
//! [`RosterChange`] (`server/ext/roster`). It follows the membership and never decides a majority.
//!
//! ```text
//!  admit ──▶ Admitted ──────────────▶ Member ──▶ Removed or Vacated ──▶ admit, under the next id
//!                └──▶ ReadReplica ──────▲
//! ```
//!
//! A server can also be removed before it is a member. A read replica is then a `RemovedReplica`.
//!
//! Invariant: the id in a place never decreases, so a server that was replaced stays replaced.

mod addresses;
mod change;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub use self::addresses::Addresses;
pub use self::change::RosterChange;
use super::digest::{Digest, Kind};
use super::validate::{Validation, ensure};
use crate::config::naming;

/// A [`Record`] for each place that has had a server. Clones share their memory, so cloning it and
/// comparing it with an unchanged clone take constant time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Roster {
    revision: u64,
    records: Arc<BTreeMap<u32, Record>>,
}

/// The latest server of a place. Its fields, in order, are part of the snapshot format.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Record {
    /// The server's id.
    pub server: u32,
    /// Where it is reached.
    pub addresses: Addresses,
    /// The addresses were given explicitly, and take precedence over `cluster.toml`. Otherwise a
    /// leader has copied them from its file.
    pub is_pinned: bool,
    /// Whether it votes.
    pub state: State,
}

/// How far a server has come. Postcard encodes by position: add variants at the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum State {
    /// It may join. The leader makes it the learner once it connects.
    Admitted,
    /// It is a voter.
    Member,
    /// It was removed. It can be added again until its place gets another server.
    Removed,
    /// It gets the log, and no vote unless an operator promotes it. From cluster version 7 on.
    ReadReplica,
    /// It was removed to be replaced, and its successor has not been admitted yet. From cluster
    /// version 7 on.
    Vacated,
    /// Like `Removed`, for a read replica. From cluster version 7 on.
    RemovedReplica,
}

impl State {
    /// The name in JSON and in dumps.
    pub fn name(self) -> &'static str {
        match self {
            State::Admitted => "admitted",
            State::Member => "member",
            State::Removed | State::RemovedReplica => "removed",
            State::ReadReplica => "read-replica",
            State::Vacated => "vacated",
        }
    }

    /// Whether the server has been removed, for whatever reason.
    pub(crate) fn is_removed(self) -> bool {
        matches!(self, State::Removed | State::Vacated | State::RemovedReplica)
    }
}

impl Record {
    /// The server's place.
    pub fn place(&self) -> u32 {
        naming::place(self.server)
    }

    fn is_valid(&self) -> bool {
        naming::is_server_id(self.server) && self.addresses.check().is_ok()
    }
}

impl fmt::Display for Record {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pinned = if self.is_pinned { " pinned" } else { "" };
        write!(out, "n{} {} {}{pinned}", self.server, self.state.name(), self.addresses)
    }
}

impl Roster {
    /// The number of changes so far. Of two rosters of one cluster, the later has the higher one.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// The record of a place.
    pub fn get(&self, place: u32) -> Option<&Record> {
        self.records.get(&place)
    }

    /// The record of exactly this server; `None` if its place has another one.
    pub fn of_server(&self, server: u32) -> Option<&Record> {
        self.get(naming::place(server)).filter(|record| record.server == server)
    }

    /// All records, in the order of their places.
    pub fn iter(&self) -> impl Iterator<Item = &Record> {
        self.records.values()
    }

    /// Whether there are no records, as is always the case below cluster version 6.
    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// Whether a later server has been given this server's place.
    pub fn is_replaced(&self, server: u32) -> bool {
        self.get(naming::place(server)).is_some_and(|record| record.server > server)
    }

    /// Whether this server has been admitted and is not yet recorded as a voter.
    pub fn is_admitted(&self, server: u32) -> bool {
        self.state_of(server) == Some(State::Admitted)
    }

    /// The state of exactly this server.
    pub(crate) fn state_of(&self, server: u32) -> Option<State> {
        self.of_server(server).map(|record| record.state)
    }

    /// Whether this server has its place, and is not recorded as a voter.
    pub(crate) fn is_non_voter(&self, server: u32) -> bool {
        matches!(self.state_of(server), Some(State::Admitted | State::ReadReplica))
    }

    /// The servers that are in this state.
    pub(crate) fn servers_in(&self, state: State) -> impl Iterator<Item = u32> {
        self.iter().filter(move |record| record.state == state).map(|record| record.server)
    }

    /// Returns whether the record was stored. An invalid one is not, because no server could load a
    /// snapshot with it.
    fn insert(&mut self, record: Record) -> bool {
        let is_valid = record.is_valid();
        if is_valid && self.get(record.place()) != Some(&record) {
            self.revision = self.revision.saturating_add(1);
            Arc::make_mut(&mut self.records).insert(record.place(), record);
        }
        is_valid
    }

    pub(super) fn hash(&self) -> u64 {
        let bytes = postcard::to_vec(&*self.records).expect("writing to memory cannot fail");
        Digest::of(Kind::Roster).number(self.revision).bytes(&bytes).value()
    }

    /// Fills an empty roster from a snapshot.
    pub(super) fn load(&mut self, revision: u64, records: Vec<Record>) -> Validation {
        let is_sorted = records.is_sorted_by(|left, right| left.place() < right.place());
        ensure(is_sorted, "the roster is out of order")?;
        ensure(records.into_iter().all(|it| self.insert(it)), "a record of the roster is invalid")?;
        self.revision = revision;
        Ok(())
    }
}
