//! What must hold when servers start from empty disks, and lose them.
//!
//! To Raft, a server whose disk is lost has crashed for good, so the other checkers apply
//! unchanged. That is true only if its id is never used again, which is checked here.

use std::collections::{BTreeMap, BTreeSet};

use super::{ClusterView, DurableState, SafetyChecker};
use crate::kv::cluster::Control;
use crate::kv::request::encoding;
use crate::kv::roster::{RosterChange, State};
use crate::raft::quorum::Membership;
use crate::raft::types::{Entry, Payload, ServerId};
use crate::server::bootstrap::{Answer, FoundingRecord, Mode, Target};
use crate::sim::base::{CheckResult, HostId, HostSet, ensure, host_of};

const VERDICT_IS_RIGHT: &str = "A majority is reported lost only if it is";

/// Follows every data directory, by its token.
#[derive(Debug, Default)]
pub(crate) struct BootstrapChecker {
    /// The directory that each id was given to.
    directories: BTreeMap<ServerId, u64>,
    /// The directories that were created while another one had history.
    latecomers: BTreeSet<u64>,
    /// What each lost disk held. Its acknowledgements may still be counted.
    lost: BTreeMap<ServerId, DurableState>,
    /// The number of committed entries when a lost majority was first reported.
    committed_at_verdict: Option<usize>,
}

impl BootstrapChecker {
    /// The disk of `server`, or of the empty server that would have had that id, is replaced by an
    /// empty one with `token`.
    pub(crate) fn on_wipe(&mut self, server: ServerId, held: &DurableState, token: u64) {
        self.lost.entry(server).or_insert_with(|| held.clone());
        self.on_new_token(token);
    }

    /// A directory gets this token after the cluster may have been founded.
    pub(crate) fn on_new_token(&mut self, token: u64) {
        self.latecomers.insert(token);
    }

    /// No disk has history and no leader was ever elected, so the cluster may be founded anew.
    pub(crate) fn on_all_empty(&mut self) {
        let lost = std::mem::take(&mut self.lost);
        *self = BootstrapChecker { lost, ..BootstrapChecker::default() };
    }

    /// The directory with `token` has become that of `server`.
    pub(crate) fn on_created(
        &mut self,
        server: ServerId,
        token: u64,
        is_founder: bool,
    ) -> CheckResult {
        let is_late = is_founder && self.latecomers.contains(&token);
        ensure(!is_late, "A cluster is founded only once", || {
            format!("{server} is a founder, but the cluster is older than its data directory")
        })?;
        self.lost.remove(&server);
        let first = *self.directories.entry(server).or_insert(token);
        ensure(first == token, "No server id is used by two disks", || {
            format!("{server} had the data directory {first:016x}, and starts with {token:016x}")
        })
    }

    /// What the disk of `server` held, if it is lost.
    pub(crate) fn lost_disk(&self, server: ServerId) -> Option<&DurableState> {
        self.lost.get(&server)
    }

    /// Whether a majority of `voters` would have their disks if `victim` lost its own.
    pub(crate) fn keeps_majority(&self, voters: &Membership, victim: ServerId) -> bool {
        voters.has_majority(|voter| voter != victim && !self.lost.contains_key(&voter))
    }

    /// An empty server has reported that the majority is lost.
    pub(crate) fn on_verdict(&mut self, committed: usize, may_be_lost: bool) -> CheckResult {
        self.committed_at_verdict.get_or_insert(committed);
        ensure(may_be_lost, VERDICT_IS_RIGHT, || {
            "a majority of the voters still have their disks".to_owned()
        })
    }

    /// Call once the cluster has had time to recover.
    pub(crate) fn check_verdict(&self, committed: usize) -> CheckResult {
        let before = self.committed_at_verdict.unwrap_or(committed);
        ensure(committed == before, VERDICT_IS_RIGHT, || {
            format!("{} entries were committed after the report", committed - before)
        })
    }
}

/// Whether each place has a running server, and the roster says so. The servers on the hosts in
/// `replicas` must be read replicas, and the others must be the voters.
pub(crate) fn has_one_member_per_place(view: &ClusterView, replicas: HostSet) -> bool {
    let Some(leader) = view.leader_with_quorum().and_then(|(host, _)| view.server(host)) else {
        return false;
    };
    let voters = leader.raft().membership();
    let roster = leader.server.roster();
    let is_member = |id: ServerId| match replicas & 1 << host_of(id) {
        0 => voters.contains(id) && roster.state_of(id.0) == Some(State::Member),
        _ => leader.server.is_read_replica(id),
    };
    let has_member = |host| view.server(host).is_some_and(|it| is_member(it.raft().id()));
    voters.servers().count() + replicas.count_ones() as usize == view.plan.servers
        && (0..view.plan.servers as HostId).all(has_member)
}

/// Checks the round of `answers` after which the server in `place` has decided to be a founder.
pub(crate) fn check_founding(
    place: u32,
    record: &FoundingRecord,
    answers: &[(Target, Answer)],
) -> CheckResult {
    let has_record = |(_, answer): &(Target, Answer)| match answer {
        Answer::Initialized(it) => it.founding.as_ref() == Some(record),
        _ => false,
    };
    let agrees = |other: u32| {
        answers.iter().any(|(_, answer)| {
            let Answer::Empty(it) = answer else { return false };
            it.place == other && it.mode == Mode::Bootstrap && it.seen.as_ref() == Some(record)
        })
    };
    let all_agree = record.tokens.keys().all(|it| *it == place || agrees(*it));
    ensure(all_agree || answers.iter().any(has_record), "Founders agree on their tokens", || {
        format!("n{place} founds {record:?} after the answers {answers:?}")
    })
}

/// Checks a leader's report that the directory with this token may start as `server`. If the entry
/// could still be replaced, the next leader might give the same id to another directory.
pub(crate) fn check_admitted(server: ServerId, token: u64, log: &SafetyChecker) -> CheckResult {
    let admits = |change: &RosterChange| {
        matches!(change, RosterChange::Admit { server: id, directory, .. }
            if (*id, *directory) == (server.0, Some(token)))
    };
    let binds = |entry: &Entry| {
        let Payload::Command(command) = &entry.payload else { return false };
        match encoding::decode_control(&command.0) {
            Some(Control::RecordDirectories(pairs)) => pairs.contains(&(server.0, token)),
            Some(Control::Roster(changes)) => changes.iter().any(admits),
            _ => false,
        }
    };
    ensure(log.committed().any(binds), "An admission is committed before it is reported", || {
        format!("no committed entry gives {server} to the data directory {token:016x}")
    })
}

/// Checks that a damaged server, which is about to set its files aside and start as `server`, has
/// been replaced. Committing that takes a majority without it.
pub(crate) fn check_set_aside(server: ServerId, token: u64, log: &SafetyChecker) -> CheckResult {
    let is_admitted = check_admitted(server, token, log).is_ok();
    ensure(is_admitted, "Damaged files stay until their server is replaced", || {
        format!("a damaged server starts as {server}, which the cluster has not admitted")
    })
}

/// Other servers would found a cluster, or give the majority up, although the data may be repaired.
pub(crate) fn check_damaged_answer(place: ServerId, answer: Option<&Answer>) -> CheckResult {
    ensure(!matches!(answer, Some(Answer::Empty(_))), "A damaged server is not empty", || {
        format!("{place} is damaged, and answers that it is empty")
    })
}
