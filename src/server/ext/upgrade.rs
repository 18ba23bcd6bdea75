//! Raises the [cluster version](crate::kv::cluster).
//!
//! Every server that can connect supports [`ClusterVersion::OLDEST_SERVED`]. So a leader raises an
//! older log to that version at once, before any other command. A new or restored cluster has no
//! server that must be able to return, and starts at the highest version of those that have met.
//!
//! A server that is sent an entry that it cannot execute has to stop, and does so again at every
//! restart. Two rules prevent that when the version rises further:
//!
//! - The leader appends the entry that raises the version only while every voter and the learner
//!   is connected and has reported support. A server that is down may come back with an old binary.
//!   A removal that is not committed may be undone, so the leader waits for that too. It also waits
//!   for each read replica that is running, because an old one could no longer serve.
//! - A server that has seen that entry, committed or not, *requires* the version of its peers. It
//!   refuses their connections otherwise, and sends nothing on those that are open already.
//!
//! | method | says that the entry which raises the version is | used to |
//! |---|---|---|
//! | `required_version` | known here, even if it was overwritten since | keep old peers out |
//! | `log_has_version` | in this server's log, committed or not | append entries that need it |
//! | `cluster().version()` | applied here | execute entries and reads |

use std::collections::BTreeMap;

use crate::kv::cluster::{ClusterState, ClusterVersion, Control};
use crate::kv::request::encoding;
use crate::raft::Refused;
use crate::raft::log::Log;
use crate::raft::message::Message;
use crate::raft::types::{Command, Entry, EntryId, Index, Payload, ServerId};
use crate::server::{Contact, Server};

/// What a server knows about cluster versions, other than the applied one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::server) struct Versions {
    /// The highest version that this server supports.
    pub(super) supported: ClusterVersion,
    /// The highest version in any entry or snapshot that this server has seen.
    required: ClusterVersion,
    /// The entries seen that raise the version, each with its version. Several leaders may each
    /// have appended one, and any of them may be in this server's log.
    raised_by: BTreeMap<EntryId, ClusterVersion>,
    /// The highest version that a committed entry of this server's log has raised. The entry may be
    /// compacted before the state machine reports that version.
    committed: ClusterVersion,
    /// The highest version that each peer supported in its last handshake.
    peers: BTreeMap<ServerId, ClusterVersion>,
}

impl Versions {
    pub(in crate::server) fn observe_entries(&mut self, entries: &[Entry]) {
        for entry in entries {
            if let Some(Control::RaiseVersion(version)) = control_of(&entry.payload)
                && (..=ClusterVersion::LATEST).contains(&version)
            {
                self.observe_raise(version, entry.id);
            }
        }
    }

    fn observe_raise(&mut self, version: ClusterVersion, entry: EntryId) {
        self.required = self.required.max(version);
        self.raised_by.insert(entry, version);
    }

    /// Call it before the log may be compacted.
    pub(in crate::server) fn observe_commit(&mut self, log: &Log, commit_index: Index) {
        for (&entry, &version) in &self.raised_by {
            if entry.index <= commit_index && is_stored(log, entry) {
                self.committed = self.committed.max(version);
            }
        }
    }
}

/// Unlike [`Log::contains`], this is false for a compacted index, where another leader's entry may
/// have been committed instead.
fn is_stored(log: &Log, entry: EntryId) -> bool {
    log.term_at(entry.index) == Some(entry.term)
}

#[inline]
pub(super) fn control_of(payload: &Payload) -> Option<Control> {
    let Payload::Command(command) = payload else { return None };
    encoding::decode_control(&command.0)
}

/// The result of `pick` for the last control entry after the index `after` for which it has one.
pub(super) fn last_control<T>(
    log: &Log,
    after: Index,
    pick: impl Fn(Index, Control) -> Option<T>,
) -> Option<T> {
    let first = after.max(log.base().index).next();
    let mut indexes = (first.0..=log.last_index().0).rev().map(Index);
    indexes.find_map(|index| pick(index, control_of(log.payload_at(index))?))
}

impl Server {
    /// Declares the highest cluster version that this server supports. Without this call it never
    /// raises the version. The caller must also call `report_version` and `observe_cluster`.
    pub fn support_version(&mut self, version: ClusterVersion) {
        self.versions.supported = version;
        self.is_upkeep_due = true;
    }

    /// Reports the highest version that `peer` supports. Call it after every handshake, in either
    /// direction, before the connection is used.
    pub fn report_version(&mut self, peer: ServerId, version: ClusterVersion) {
        self.versions.peers.insert(peer, version);
    }

    /// Reports the state machine's [`ClusterState`]: at the start, before the first `set_time` or
    /// `tick`, and then before the results of tasks that may have changed it.
    pub fn observe_cluster(&mut self, cluster: &ClusterState) {
        if self.cluster != *cluster {
            self.cluster = cluster.clone();
            self.is_upkeep_due = true;
            self.versions.required = self.versions.required.max(cluster.version());
            self.compare_own_budget(); // ext::budget
            self.follow_store_limit(); // ext::budget
        }
    }

    /// The replicated facts about the cluster, as last applied on this server.
    pub fn cluster(&self) -> &ClusterState {
        &self.cluster
    }

    /// The highest version in any entry or snapshot that this server has seen. It never decreases.
    pub fn required_version(&self) -> ClusterVersion {
        self.versions.required
    }

    /// The version that a peer must support, because this server may send it entries or snapshots
    /// of that version.
    pub(crate) fn version_for_peers(&self) -> ClusterVersion {
        self.versions.required.max(ClusterVersion::OLDEST_SERVED)
    }

    /// The highest version that `server` supports; `None` for a peer that is not connected.
    pub fn supported_version(&self, server: ServerId) -> Option<ClusterVersion> {
        if server == self.raft.id() {
            return Some(self.versions.supported);
        }
        self.versions.peers.get(&server).copied().filter(|_| self.raft.is_connected(server))
    }

    /// Whether `peer` cannot execute this server's log. The handshake keeps such peers out, but one
    /// may have connected before the version rose, for example while it was not a member.
    pub(crate) fn is_too_old(&self, peer: ServerId) -> bool {
        self.versions.peers.get(&peer).is_some_and(|it| *it < self.version_for_peers())
    }

    /// Whether an entry that is appended now will execute at `version` or a higher one.
    pub fn log_has_version(&self, version: ClusterVersion) -> bool {
        let mut raises = self.versions.raised_by.iter();
        self.cluster.version().max(self.versions.committed) >= version
            || raises.any(|(entry, to)| *to >= version && is_stored(self.raft.log(), *entry))
    }

    /// Whether the log has the version that a gateway's command needs. At the latest version the
    /// command is not decoded.
    pub(in crate::server) fn log_allows(&self, command: &Command) -> bool {
        self.log_has_version(ClusterVersion::LATEST)
            || encoding::version_needed(&command.0).is_none_or(|it| self.log_has_version(it))
    }

    /// On the leader, appends a control entry. If it needs a later version than `OLDEST_SERVED`,
    /// check `log_has_version` first.
    pub(in crate::server) fn propose_control(
        &mut self,
        control: &Control,
    ) -> Result<EntryId, Refused> {
        self.propose_first_version_if_due()?;
        self.raft.propose(Command(encoding::encode_control(control)))
    }

    /// Looks for an entry that raises the version, unless it cannot rise any further.
    pub(in crate::server) fn observe_versions_in(&mut self, message: &Message) {
        if self.cluster.version() < self.versions.supported
            && let Message::AppendEntries(request) = message
        {
            self.versions.raised_by.retain(|entry, _| is_stored(self.raft.log(), *entry));
            self.versions.observe_entries(&request.entries);
        }
    }

    /// Like a timestamp entry, this one would block reads if a majority of the disks were full.
    pub(in crate::server) fn raise_version_if_supported(&mut self) {
        if self.log_has_version(self.versions.supported) || !self.raft.is_leader() {
            return;
        }
        if !self.majority_can_write() || self.propose_first_version_if_due().is_err() {
            return;
        }
        let version = self.version_of_all_members();
        if !self.log_has_version(version)
            && version >= self.versions.required
            && self.do_replicas_support(version)
            && self.raft.log().membership_index() <= self.raft.commit_index()
        {
            let _retried_at_the_next_input = self.propose_version(version);
        }
    }

    /// On the leader, appends the raise that waits for no absent member. It precedes every other
    /// command.
    pub(in crate::server) fn propose_first_version_if_due(&mut self) -> Result<(), Refused> {
        let version = match self.is_cluster_new() {
            true => self.version_of_known_peers(),
            false => ClusterVersion::OLDEST_SERVED,
        };
        let version = version.min(self.versions.supported);
        if self.log_has_version(version) { Ok(()) } else { self.propose_version(version) }
    }

    /// Whether the log has had no command since the cluster was founded or restored.
    fn is_cluster_new(&self) -> bool {
        let log = self.raft.log();
        let start = self.restored_index().unwrap_or(Index(0));
        let is_command = |index| matches!(log.payload_at(Index(index)), Payload::Command(_));
        log.base().index == start && !(start.next().0..=log.last_index().0).any(is_command)
    }

    /// The highest version that every peer supports which this server has accepted.
    fn version_of_known_peers(&self) -> ClusterVersion {
        let versions = self.versions.peers.values().copied();
        let accepted = versions.filter(|version| *version >= ClusterVersion::OLDEST_SERVED);
        accepted.fold(self.versions.supported, Ord::min)
    }

    /// Only the roster lists the read replicas, so a new leader must apply it first.
    fn do_replicas_support(&self, version: ClusterVersion) -> bool {
        let supports = |replica| self.supported_version(replica) >= Some(version);
        self.is_roster_current() && self.running_replicas().all(supports)
    }

    /// The read replicas that may be serving clients. A new leader gives each time to connect.
    pub(crate) fn running_replicas(&self) -> impl Iterator<Item = ServerId> {
        let is_running = |replica: &ServerId| match self.contact(*replica) {
            Some(contact) => contact != Contact::Silent,
            None => self.raft.is_connected(*replica),
        };
        self.read_replicas().filter(is_running).filter(|replica| !self.is_too_old(*replica))
    }

    fn propose_version(&mut self, version: ClusterVersion) -> Result<(), Refused> {
        let command = encoding::encode_control(&Control::RaiseVersion(version));
        let entry = self.raft.propose(Command(command))?;
        self.versions.observe_raise(version, entry);
        Ok(())
    }

    /// A silent peer counts as disconnected, because a host can fail without closing its sockets.
    fn version_of_all_members(&self) -> ClusterVersion {
        let members = self.raft.membership().peers_of(self.raft.id()).chain(self.raft.learner());
        let version_of = |peer| self.supported_version(peer).filter(|_| !self.raft.is_silent(peer));
        let versions = members.map(|peer| version_of(peer).unwrap_or_default());
        versions.fold(self.versions.supported, Ord::min)
    }
}
