//! Binds each server id to one data directory, for the life of the cluster.
//!
//! A server in a new directory has forgotten the votes and entries of its id, and repeats its
//! request IDs. Peers that have met the old directory notice that, but they may all have been
//! replaced. So the leader records each member's directory id in the replicated
//! [`ClusterState`](crate::kv::cluster::ClusterState), where it stays after the member is removed.
//! The id is then *retired*: only the server with that directory can be added under it again,
//! and only until another server gets its place.

use std::collections::BTreeMap;

use crate::kv::cluster::{Control, IdUse};
use crate::raft::types::{ServerId, Term};
use crate::server::Server;

/// The data directories that this server and its peers have reported.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Directories {
    reported: BTreeMap<ServerId, Directory>,
    /// Some reported directory may be missing from the replicated state.
    may_be_unrecorded: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Directory {
    id: u64,
    /// The directory holds log entries, so it has been part of the cluster and is not new.
    has_log: bool,
    /// The term in which this server, as leader, appended an entry to record it.
    proposed_in: Option<Term>,
}

impl Server {
    /// Reports the id of this server's data directory, or of a peer's from its handshake, and
    /// whether that directory holds any log entries.
    pub fn report_directory(&mut self, server: ServerId, directory: u64, has_log: bool) {
        let reported = &mut self.places.directories.reported;
        let new = Directory { id: directory, has_log, proposed_in: None };
        let known = reported.entry(server).or_insert(new);
        *known = match known.id == directory {
            true => Directory { has_log: has_log || known.has_log, ..*known },
            false => new,
        };
        self.places.directories.may_be_unrecorded = true;
        self.is_upkeep_due = true;
        self.report_used_id(server);
    }

    /// The data directory with which `server` has last connected.
    pub(super) fn reported_directory(&self, server: ServerId) -> Option<u64> {
        self.places.directories.reported.get(&server).map(|directory| directory.id)
    }

    /// Whether the cluster knows `server` by another data directory than this one.
    pub fn is_other_directory(&self, server: ServerId, directory: u64) -> bool {
        matches!(self.cluster.id_use(server.0), IdUse::Directory(known) if known != directory)
    }

    /// Whether `server` must not be added: it has been a member, and has not connected with the
    /// data directory that it had then, or its place has been given to a later server.
    pub fn is_retired(&self, server: ServerId) -> bool {
        let reported = self.places.directories.reported.get(&server);
        let is_original = match self.cluster.id_use(server.0) {
            IdUse::Unused => true,
            IdUse::Directory(known) => reported.is_some_and(|it| it.id == known),
            IdUse::UnknownDirectory => reported.is_some_and(|it| it.has_log),
        };
        let is_replaced = self.roster().is_replaced(server.0);
        (is_replaced || !is_original) && !self.raft.membership().contains(server)
    }

    /// Whether `record_directories` may have something to do on the leader.
    pub(in crate::server) fn has_directory_work(&self) -> bool {
        self.raft.learner().is_some() || self.places.directories.may_be_unrecorded
    }

    /// On the leader, appends an entry for the members whose directories are not recorded yet.
    pub(in crate::server) fn record_directories(&mut self) {
        // The learner may have been added before the entry that retires its id was applied here.
        if let Some(learner) = self.raft.learner()
            && self.is_retired(learner)
        {
            self.raft.remove_server(learner).expect("a leader can always drop its learner");
        }
        if !self.places.directories.may_be_unrecorded || !self.raft.is_leader() {
            return;
        }
        let term = Some(self.raft.current_term());
        let mut due = Vec::new();
        self.places.directories.may_be_unrecorded = false;
        for (&server, directory) in &mut self.places.directories.reported {
            if matches!(self.cluster.id_use(server.0), IdUse::Directory(_)) {
                continue;
            }
            self.places.directories.may_be_unrecorded = true;
            if self.raft.membership().contains(server) || self.raft.learner() == Some(server) {
                directory.has_log = true;
                due.extend((directory.proposed_in != term).then_some((server.0, directory.id)));
            }
        }
        if !due.is_empty()
            && self.majority_can_write()
            && self.propose_control(&Control::RecordDirectories(due.clone())).is_ok()
        {
            for (server, _) in due {
                let entry = self.places.directories.reported.entry(ServerId(server));
                entry.and_modify(|directory| directory.proposed_in = term);
            }
        }
    }
}
