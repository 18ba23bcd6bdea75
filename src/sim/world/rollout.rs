//! Rolling upgrades: which binary a host starts, and the checks on the cluster version.
//!
//! In at least two runs in three, every server has the new binary, which supports the latest
//! version. In the others, each start is at random with that binary or with an old one, which
//! is the last release. So servers are upgraded and rolled back, until a leader raises the version
//! beyond the old binary's.
//!
//! Where the membership changes, one host instead keeps the old binary, so that the version rises
//! only when it is removed, and it is too old when it is added again. No handshake keeps an old
//! server out here, which leaves the server's own rules as the only protection.
//!
//! An old binary is today's code with a lower supported version. Whatever it is sent, sends or
//! stores must be something that the real [`release`] can decode.
//!
//! Runs that start from empty disks have no old binary.

use super::host::Process;
use super::queue::Event;
use super::{World, describe, release};
use crate::kv::StateMachine;
use crate::kv::cluster::{ClusterVersion, Control};
use crate::kv::request::encoding;
use crate::raft::message::Message;
use crate::raft::types::{Entry, Index, Payload};
use crate::server::coverage::{self, Branch};
use crate::server::gateway::message::{MessageBatch, PeerMessage};
use crate::sim::base::{
    CheckResult, Feature, HOSTS_MAX, HostId, HostSet, Random, ensure, host_of, id_of, stream,
};
use crate::sim::nemesis::CrashKind;
use crate::sim::plan::Plan;

/// How long the operator takes to upgrade a member that the cluster has left behind.
const UPGRADE_AFTER_TICKS: u32 = 20;

/// The versions that the old and the new binary support.
const OLD: ClusterVersion = release::VERSION;
const NEW: ClusterVersion = ClusterVersion::LATEST;

/// The binaries of a run.
#[derive(Debug)]
pub(super) struct Rollout {
    random: Random,
    /// Whether a host may still start the old binary.
    is_under_way: bool,
    /// If set, this host always starts the old binary until the version rises, and no other does.
    last_to_upgrade: Option<usize>,
    is_raised: bool,
    hosts: [Binary; HOSTS_MAX],
}

#[derive(Clone, Copy, Debug, Default)]
struct Binary {
    /// The version that the running or last process supports.
    version: ClusterVersion,
    /// The hosts whose processes have had a handshake with that process, one bit each.
    met: u32,
    was_ever_new: bool,
    ticks_left_behind: u32,
}

impl Rollout {
    pub(super) fn new(plan: &Plan) -> Rollout {
        let mut random = Random::stream(plan.seed, stream::ROLLOUT);
        let is_under_way = random.chance(if plan.members.may_change() { 5_200 } else { 4_300 })
            && !plan.faults.is_empty();
        let last_to_upgrade = plan.members.may_change().then(|| random.position(plan.servers));
        let hosts = Default::default();
        Rollout { random, is_under_way, last_to_upgrade, is_raised: false, hosts }
    }

    /// Every host has the new binary.
    pub(super) fn completed(plan: &Plan) -> Rollout {
        Rollout { is_under_way: false, ..Rollout::new(plan) }
    }

    #[cfg(test)]
    pub(super) fn is_under_way(&self) -> bool {
        self.is_under_way
    }

    /// Chooses the binary for a process that is starting.
    pub(super) fn start(&mut self, host: HostId) -> ClusterVersion {
        let is_old = self.is_under_way
            && match self.last_to_upgrade {
                Some(last) => last == usize::from(host),
                None => self.random.chance(3_000),
            };
        let version = if is_old { OLD } else { NEW };
        let binary = &mut self.hosts[usize::from(host)];
        let was_ever_new = binary.was_ever_new || !is_old;
        *binary = Binary { version, was_ever_new, ..Binary::default() };
        for other in &mut self.hosts {
            other.met &= !(1 << host);
        }
        version
    }

    fn binary(&self, host: HostId) -> Binary {
        self.hosts[usize::from(host)]
    }

    fn is_old(&self, host: HostId) -> bool {
        self.binary(host).version == OLD
    }

    /// Whether `host` can decode a batch that was sent on an earlier connection. It may have been
    /// rolled back since, which the sender could not know.
    pub(super) fn can_decode(&self, host: HostId, batch: &MessageBatch) -> bool {
        !self.is_old(host) || release::knows_messages(batch)
    }
}

impl World {
    /// The hosts whose servers have applied the entry that raises the cluster version to `version`.
    pub(super) fn hosts_at(&self, version: ClusterVersion) -> HostSet {
        let has_version = |it: &Process| it.server.cluster().version() >= version;
        let hosts = self.host_ids().filter(|it| self.host(*it).process.iter().any(has_version));
        hosts.fold(0, |set, host| set | 1 << host)
    }

    /// Whether `host` leads a cluster that serves at the old version, and has raised that version.
    pub(super) fn is_upgrading(&self, host: HostId) -> bool {
        self.host(host).process.as_ref().is_some_and(|Process { server, .. }| {
            server.raft().is_leader()
                && server.cluster().version() == OLD
                && server.required_version() > OLD
        })
    }

    /// Each end of a new connection learns what the other supports.
    pub(super) fn exchange_versions(&mut self, one: HostId, other: HostId) {
        for (host, peer) in [(one, other), (other, one)] {
            let binary = &mut self.rollout.hosts[usize::from(peer)];
            binary.met |= 1 << host;
            let version = binary.version;
            let id = self.id(peer);
            self.server(host).report_version(id, version);
            if self.server(host).is_too_old(id) {
                coverage::reached(Branch::PeerTooOld);
            }
            self.notice_branches(host);
        }
    }

    /// Checks the first server that requires the new version, which is the leader that raises it.
    /// That leader cannot know of a rollback that it has not been told about. The first leader of
    /// a new cluster waits for nobody, but must respect the old servers that it has met.
    pub(super) fn check_version_rise(&mut self, host: HostId) -> CheckResult {
        let required = self.host(host).process.as_ref().map(|it| it.server.required_version());
        if self.rollout.is_raised || required.unwrap_or_default() <= OLD {
            return Ok(());
        }
        if self.rollout.is_under_way {
            self.coverage.exercise(Feature::Upgrade);
        }
        self.rollout.is_raised = true;
        self.rollout.is_under_way = false;
        let raft = self.server(host).raft();
        let entries = raft.log().slice(raft.log().base().index.next(), usize::MAX);
        let first_command = entries.iter().find_map(|entry| match &entry.payload {
            Payload::Command(command) => Some(encoding::decode_control(&command.0)),
            _ => None,
        });
        let is_cluster_new = raft.log().base().index == Index(0)
            && first_command == Some(Some(Control::RaiseVersion(NEW)));
        let committed = raft.log().membership_at(raft.commit_index().max(raft.log().base().index));
        let voters = raft.membership().servers().chain(committed.servers());
        let members: Vec<_> = voters.chain(raft.learner()).collect();
        members.into_iter().try_for_each(|member| {
            let Binary { version, met, was_ever_new, .. } = self.rollout.binary(host_of(member));
            let is_known_old = version <= OLD && met & (1 << host) != 0;
            let is_allowed = (was_ever_new || is_cluster_new) && !is_known_old;
            ensure(is_allowed, "The version rises only with all members", || {
                format!("{} raises the cluster version, but {member} is not upgraded", id_of(host))
            })
        })
    }

    /// Checks a server that would append entries of a version which it has not applied yet.
    pub(super) fn check_version_in_log(&self, host: HostId) -> CheckResult {
        let Some(Process { server, .. }) = &self.host(host).process else { return Ok(()) };
        let version = server.required_version();
        let log = server.raft().log();
        if server.cluster().version() >= version || !server.log_has_version(version) {
            return Ok(());
        }
        let raises = |payload: &Payload| {
            let Payload::Command(command) = payload else { return false };
            let control = encoding::decode_control(&command.0);
            matches!(control, Some(Control::RaiseVersion(to)) if to >= version)
        };
        let base = log.base().index;
        let mut compacted = self.safety.committed().take_while(|entry| entry.id.index <= base);
        let is_raised = compacted.any(|entry| raises(&entry.payload))
            || (base.0 + 1..=log.last_index().0).any(|index| raises(log.payload_at(Index(index))));
        ensure(is_raised, "A server relies only on a version that its log has", || {
            format!("{} counts on cluster version {version}, which no entry raises", id_of(host))
        })
    }

    /// Checks that no log gets an entry that needs the new version before the version has risen,
    /// for which all members must have been upgraded. An old server's log never gets one.
    pub(super) fn check_appended(&self, host: HostId, entries: &[Entry]) -> CheckResult {
        if self.rollout.is_raised && !self.rollout.is_old(host) {
            return Ok(());
        }
        entries.iter().try_for_each(|entry| {
            ensure(release::knows_entry(entry), "No entry precedes its cluster version", || {
                format!("{} appends {}, which is too new for version {OLD}", id_of(host), entry.id)
            })
        })
    }

    /// Checks that both ends of a connection can decode a batch that is being sent on it. A restart
    /// closes the connection, so the sender has had a handshake with the receiver's binary.
    pub(super) fn check_supported(
        &self,
        (from, to): (HostId, HostId),
        batch: &MessageBatch,
    ) -> CheckResult {
        if !self.rollout.is_old(from) && !self.rollout.is_old(to) {
            return Ok(());
        }
        let detail = || {
            let messages = describe::messages(batch);
            let from = id_of(from);
            let to = id_of(to);
            format!("{from} sends to {to} what version {OLD} cannot decode: {messages}")
        };
        let mut entries = batch.raft.iter().flat_map(|message| match message {
            Message::AppendEntries(append) => &append.entries[..],
            _ => &[],
        });
        let mut forwarded = batch.gateway.iter().flat_map(|message| match message {
            PeerMessage::Forward { commands, .. } => &commands[..],
            _ => &[],
        });
        let are_known =
            entries.all(release::knows_entry) && forwarded.all(|it| release::knows_command(&it.0));
        ensure(are_known, "No server is sent too new an entry", detail)?;
        ensure(release::knows_messages(batch), "No server is sent too new a message", detail)
    }

    /// Checks the state in a snapshot that a server has received, or is about to save.
    pub(super) fn check_snapshot_format(&self, host: HostId, state: &StateMachine) -> CheckResult {
        let is_readable = !self.rollout.is_old(host) || release::knows_snapshot(state);
        ensure(is_readable, "No server gets too new a snapshot", || {
            let index = state.applied_index();
            format!("{} has version {OLD}, which cannot read snapshot {index}", id_of(host))
        })
    }

    /// Restarts an old server with the new binary, some time after a server that requires the new
    /// version has counted it as a member. Returns whether it has stopped the server.
    pub(super) fn upgrade_if_left_behind(&mut self, host: HostId) -> bool {
        if !self.rollout.is_old(host) {
            return false;
        }
        let is_needed = self.hosts.iter().flat_map(|it| &it.process).any(|process| {
            let raft = process.server.raft();
            let id = id_of(host);
            process.server.required_version() > OLD
                && (raft.membership().contains(id) || raft.learner() == Some(id))
        });
        let binary = &mut self.rollout.hosts[usize::from(host)];
        binary.ticks_left_behind += u32::from(is_needed);
        let is_due = binary.ticks_left_behind > UPGRADE_AFTER_TICKS;
        if is_due {
            self.trace(|| format!("{} is upgraded", id_of(host)));
            self.crash(host, CrashKind::Killed);
            self.narrate(host, "fault", "is stopped for an upgrade");
            self.queue.push(self.now + 1, Event::Restart(host));
        }
        is_due
    }
}
