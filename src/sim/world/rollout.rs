//! Rolling upgrades: which binary a host starts, and the checks on the cluster version.
//!
//! In at least two runs in three, every server has the new binary, which supports the latest
//! version. In the others, each start is at random with that binary or with an old one, which
//! supports the version of some release. So servers are upgraded and rolled back, until
//! a leader raises the version beyond the old binary's.
//! Where the membership changes, one host instead keeps the old binary, so that the version rises
//! only when it is removed, and it is too old when it is added again. No handshake keeps an old
//! server out here, which leaves the server's own rules as the only protection.
//!
//! An old binary is today's code with a lower supported version. Whatever it is sent, sends or
//! stores must be something that its [`Release`] can decode.
//!
//! Runs that start from empty disks need the roster, and so have no old binary.

use super::host::Process;
use super::queue::Event;
use super::release::Release;
use super::{World, describe};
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

/// The version that the new binary supports.
const NEW: ClusterVersion = ClusterVersion::LATEST;

/// The binaries of a run.
#[derive(Debug)]
pub(super) struct Rollout {
    random: Random,
    /// The version that the old binary supports.
    old: ClusterVersion,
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
    /// The hosts that have had a handshake with that process, one bit each.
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
        let old =
            if is_under_way { random.pick(&Release::ALL).version() } else { ClusterVersion::V1 };
        Rollout { random, old, is_under_way, last_to_upgrade, is_raised: false, hosts }
    }

    /// Every host has the new binary.
    pub(super) fn completed(plan: &Plan) -> Rollout {
        Rollout { is_under_way: false, old: ClusterVersion::V1, ..Rollout::new(plan) }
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
        let version = if is_old { self.old } else { NEW };
        let binary = &mut self.hosts[usize::from(host)];
        let was_ever_new = binary.was_ever_new || !is_old;
        *binary = Binary { version, was_ever_new, ..Binary::default() };
        version
    }

    fn binary(&self, host: HostId) -> Binary {
        self.hosts[usize::from(host)]
    }

    /// `None` if the host has the new binary.
    fn release(&self, host: HostId) -> Option<Release> {
        Release::of(self.binary(host).version)
    }

    /// The older binary of the two, unless both are new.
    fn older_release(&self, one: HostId, other: HostId) -> Option<Release> {
        Release::of(self.binary(one).version.min(self.binary(other).version))
    }

    /// Whether both binaries have removal notices. A real server learns that in the handshake.
    pub(super) fn has_notices(&self, one: HostId, other: HostId) -> bool {
        self.older_release(one, other).is_none_or(Release::has_removal_notices)
    }

    /// Whether `host` can decode a batch that was sent on an earlier connection. It may have been
    /// rolled back since, which the sender could not know.
    pub(super) fn can_decode(&self, host: HostId, batch: &MessageBatch) -> bool {
        self.release(host).is_none_or(|it| it.knows_messages(batch))
    }
}

impl World {
    /// The hosts whose servers have applied the entry that raises the cluster version to `version`.
    pub(super) fn hosts_at(&self, version: ClusterVersion) -> HostSet {
        let has_version = |it: &Process| it.server.cluster().version() >= version;
        let hosts = self.host_ids().filter(|it| self.host(*it).process.iter().any(has_version));
        hosts.fold(0, |set, host| set | 1 << host)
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
    /// That leader cannot know of a rollback that it has not been told about.
    pub(super) fn check_version_rise(&mut self, host: HostId) -> CheckResult {
        let required = self.host(host).process.as_ref().map(|it| it.server.required_version());
        if self.rollout.is_raised || required.unwrap_or_default() <= self.rollout.old {
            return Ok(());
        }
        if self.rollout.is_under_way {
            self.coverage.exercise(Feature::Upgrade);
        }
        (self.rollout.is_raised, self.rollout.is_under_way) = (true, false);
        let old = self.rollout.old;
        let raft = self.server(host).raft();
        let committed = raft.log().membership_at(raft.commit_index().max(raft.log().base().index));
        let voters = raft.membership().servers().chain(committed.servers());
        let members: Vec<_> = voters.chain(raft.learner()).collect();
        members.into_iter().try_for_each(|member| {
            let Binary { version, met, was_ever_new, .. } = self.rollout.binary(host_of(member));
            let is_known_old = version <= old && met & (1 << host) != 0;
            ensure(was_ever_new && !is_known_old, "The version rises only with all members", || {
                format!("{} raises the cluster version, but {member} is not upgraded", id_of(host))
            })
        })
    }

    /// Checks a server that would append entries of a version which it has not applied yet.
    pub(super) fn check_version_in_log(&self, host: HostId) -> CheckResult {
        let Some(Process { server, .. }) = &self.host(host).process else { return Ok(()) };
        let (version, log) = (server.required_version(), server.raft().log());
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
        let Rollout { is_raised, old, .. } = self.rollout;
        let release = if is_raised { self.rollout.release(host) } else { Release::of(old) };
        let Some(release) = release else { return Ok(()) };
        entries.iter().try_for_each(|entry| {
            ensure(release.knows_entry(entry), "No entry precedes its cluster version", || {
                format!("{} appends {}, which is too new for version {old}", id_of(host), entry.id)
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
        let Some(release) = self.rollout.older_release(from, to) else { return Ok(()) };
        let detail = || {
            let (version, messages) = (release.version(), describe::messages(batch));
            let (from, to) = (id_of(from), id_of(to));
            format!("{from} sends to {to} what version {version} cannot decode: {messages}")
        };
        let mut entries = batch.raft.iter().flat_map(|message| match message {
            Message::AppendEntries(append) => &append.entries[..],
            _ => &[],
        });
        let forwarded = batch.gateway.iter().flat_map(|message| match message {
            PeerMessage::Forward { commands, .. } => &commands[..],
            _ => &[],
        });
        // To test the leader, some changes to the users are submitted that a server would refuse.
        let mut allowed = forwarded.filter(|it| !encoding::is_user_change(&it.0));
        let are_known = entries.all(|it| release.knows_entry(it))
            && allowed.all(|it| release.knows_command(&it.0));
        ensure(are_known, "No server is sent too new an entry", detail)?;
        ensure(release.knows_messages(batch), "No server is sent too new a message", detail)
    }

    /// Checks the state in a snapshot that a server has received, or is about to save.
    pub(super) fn check_snapshot_format(&self, host: HostId, state: &StateMachine) -> CheckResult {
        let Some(release) = self.rollout.release(host) else { return Ok(()) };
        ensure(release.knows_snapshot(state), "No server gets too new a snapshot", || {
            let (version, index) = (release.version(), state.applied_index());
            format!("{} has version {version}, which cannot read snapshot {index}", id_of(host))
        })
    }

    /// Restarts an old server with the new binary, some time after a server that requires the new
    /// version has counted it as a member. Returns whether it has stopped the server.
    pub(super) fn upgrade_if_left_behind(&mut self, host: HostId) -> bool {
        if self.rollout.binary(host).version > self.rollout.old {
            return false;
        }
        let is_needed = self.hosts.iter().flat_map(|it| &it.process).any(|process| {
            let (raft, id) = (process.server.raft(), id_of(host));
            process.server.required_version() > self.rollout.old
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
