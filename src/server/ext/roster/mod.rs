//! Adds and replaces servers through the replicated [roster](crate::kv::roster).
//!
//! Raft changes the membership one server at a time, and only the leader knows its learner (§6). A
//! replacement takes several such steps, and the leader may change between any two:
//!
//! | step | recorded in | file |
//! |---|---|---|
//! | 1. remove the former server, if it is silent | the roster, and the membership | `admit` |
//! | 2. give the place a new id, bound to one data directory | the roster | `admit` |
//! | 3. make the new server the learner | the leader's memory | `reconcile` |
//! | 4. promote it once it has caught up | the membership | `raft/membership` |
//! | 5. record it as a member | the roster | `reconcile` |
//!
//! No step remembers the one before it. Each is derived from the replicated state, so any leader
//! can continue. The removal comes first, because with a dead voter and a new one, a cluster of
//! three would need three of four. A server that is not to vote takes only step 2: see
//! `read_replicas`.
//!
//! Invariants:
//!
//! - An id is handed to at most one data directory, by a committed entry.
//! - A leader decides only from a roster that includes all roster entries in its log.
//! - No change leaves fewer responding voters than a majority.

mod admit;
mod changes;
mod contact;
mod directories;
mod read_replicas;
mod reconcile;
mod request;

use std::collections::BTreeMap;

pub use self::contact::Contact;
use self::contact::Joiner;
use self::directories::Directories;
pub use self::request::{Admission, AdmissionError, AdmissionStep};
use crate::config::naming;
use crate::kv::cluster::ClusterVersion;
use crate::kv::cluster::Control;
use crate::kv::roster::{Addresses, Roster, RosterChange};
use crate::raft::Refused;
use crate::raft::types::{Index, ServerId, Term};
use crate::server::Server;

/// What a server knows about places beside the replicated roster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::server) struct Places {
    /// The addresses in this server's own file, by place.
    configured: BTreeMap<u32, Addresses>,
    /// The highest id that is known to have been used, by place. A server that was removed below
    /// cluster version 6 may have left no trace in the replicated state.
    used: BTreeMap<u32, ServerId>,
    /// The state machine's applied index when it last reported the roster.
    pub(in crate::server) applied_index: Index,
    leadership: Leadership,
    directories: Directories,
}

/// Reset in every term in which this server leads.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Leadership {
    term: Term,
    elapsed_ticks: u64,
    /// No later entry changes the roster.
    last_change_index: Index,
    /// The admitted servers that do not vote yet, and the read replicas that get no log yet.
    joiners: BTreeMap<ServerId, Joiner>,
    /// For how long a read replica has been the learner.
    promotion_ticks: u64,
    /// This leader has appended the membership for the read replicas that it admits.
    has_repeated_membership: bool,
}

impl Server {
    /// The roster, as last applied on this server.
    pub fn roster(&self) -> &Roster {
        self.cluster.roster()
    }

    /// Reports the state machine's applied index. `report_executed` does that after each batch.
    pub fn observe_applied(&mut self, index: Index) {
        self.places.applied_index = index;
    }

    /// Reports the addresses that this server's own file has for the place of `server`, which may
    /// be this server itself. As leader it records them for the voters.
    pub fn report_addresses(&mut self, server: ServerId, addresses: Addresses) {
        if naming::is_server_id(server.0) && addresses.check().is_ok() {
            self.places.configured.insert(naming::place(server.0), addresses);
        }
    }

    /// Reports that a data directory has run under this id, which must therefore not be handed out.
    pub fn report_used_id(&mut self, server: ServerId) {
        if naming::is_server_id(server.0) {
            let used = self.places.used.entry(naming::place(server.0)).or_insert(server);
            *used = server.max(*used);
        }
    }

    /// The server that has a place: a voter, the leader's learner, an admitted server or a read
    /// replica.
    pub fn occupant(&self, place: u32) -> Option<ServerId> {
        let servers = self.raft.membership().servers().chain(self.raft.learner());
        let admitted = self.roster().get(place).filter(|it| self.roster().is_non_voter(it.server));
        let active = servers.filter(|server| naming::place(server.0) == place).max();
        active.or(admitted.map(|record| ServerId(record.server)))
    }

    /// Must run before a new leader decides anything. Any entry that it has inherited may change
    /// the roster.
    pub(in crate::server) fn observe_leadership(&mut self) {
        let term = self.raft.current_term();
        if self.places.leadership.term != term && self.raft.is_leader() {
            let last_change_index = self.raft.log().last_index();
            self.places.leadership = Leadership { term, last_change_index, ..Default::default() };
        }
    }

    /// Whether this server leads, and has applied all changes to the roster that are in its log.
    pub(in crate::server) fn is_roster_current(&self) -> bool {
        let Places { leadership, applied_index, .. } = &self.places;
        self.raft.is_leader()
            && leadership.term == self.raft.current_term()
            && *applied_index >= leadership.last_change_index
    }

    /// Whether this server leads, and a change to the membership or the roster is in its log but
    /// not yet committed and applied.
    pub(crate) fn has_pending_member_change(&self) -> bool {
        self.raft.is_leader() && !(self.raft.can_change_membership() && self.is_roster_current())
    }

    /// It is false for a moment, between the election in a new cluster and its first version.
    fn has_roster(&self) -> bool {
        self.cluster.version() >= ClusterVersion::OLDEST_SERVED
    }

    fn propose_roster(&mut self, changes: Vec<RosterChange>) -> Result<(), Refused> {
        self.propose_roster_control(&Control::Roster(changes))
    }

    /// Appends an entry, and suspends decisions about the roster until it is applied.
    fn propose_roster_control(&mut self, control: &Control) -> Result<(), Refused> {
        self.observe_leadership();
        self.places.leadership.last_change_index = self.propose_control(control)?.index;
        Ok(())
    }
}
