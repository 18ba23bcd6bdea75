//! Membership changes, one server at a time (§6; diss. §4).
//!
//! The membership (the paper's *configuration*) is stored in the log and in snapshots. A server
//! uses the latest membership in its log, *committed or not*, and falls back to the previous one if
//! that entry is overwritten (S79).
//!
//! Each change adds or removes a single server (diss. §4.1). Any majority of the old membership
//! then overlaps any majority of the new one, so the two cannot elect different leaders or commit
//! different entries. Joint consensus (§6) allows arbitrary changes, but needs both majorities for
//! every decision during the transition. Four more rules apply:
//!
//! - **A new server catches up as a learner first** (diss. §4.2.1; S84). If server 4 joined servers
//!   1 to 3 as a voter with an empty log, and server 3 then failed, nothing could commit until
//!   server 4 had the whole log. A learner receives the log but counts towards no majority.
//! - **A change starts only when the previous one is committed.** That includes adding a learner.
//!   Otherwise server 1 could remove server 2 from a cluster of two, replicate the removal to it by
//!   adding it as a learner, and crash before the removal is on its own disk. Server 2 is then no
//!   voter and never campaigns, while server 1 needs its vote but has the shorter log.
//! - **A leader first commits an entry of its own term** (S78). Otherwise, among servers 1 to 4,
//!   leader 1 adds server 5 and replicates that only to 5. Servers 3 and 4 elect server 2, which
//!   removes server 1 and commits that with server 3, two of three. Now server 1 can win with 4 and
//!   5, three of five, and none of them has the committed removal. A golden script
//!   in `tests/raft/scripts/membership/` runs this schedule.
//! - **A leader never removes itself.** It transfers leadership first, so every leader is a voter.
//!
//! The core does not notify a removed server; `server/ext/exclusion.rs` does. The removed server
//! times out and requests pre-votes, but servers that have a live leader reject them, so it causes
//! no disruption (S81).

use super::event::Event;
use super::progress::Progress;
use super::quorum::Membership;
use super::replication::Leader;
use super::types::{Index, Payload, ServerId};
use super::{Raft, Refused, Role};

/// A non-voting server that is catching up (diss. §4.2.1).
///
/// It catches up in rounds. A round ends when the learner has all entries that existed at its
/// start. If that took no longer than an election timeout, the learner lacks only a few entries,
/// and becomes a voter.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Learner {
    pub(super) server: ServerId,
    /// The leader's last index at the start of this round.
    target_index: Index,
    round_ticks: u32,
    /// It must not become a voter yet, even if it has caught up.
    is_held: bool,
}

/// Samples of the commit index, taken once per election timeout, for `keeps_up`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct CommitHistory {
    /// The commit index of one to two election timeouts ago.
    older: Index,
    newer: Index,
    elapsed_ticks: u32,
}

impl CommitHistory {
    pub(super) fn new(index: Index) -> CommitHistory {
        CommitHistory { older: index, newer: index, elapsed_ticks: 0 }
    }

    fn tick(&mut self, commit_index: Index, interval_ticks: u32) {
        self.elapsed_ticks += 1;
        if self.elapsed_ticks > interval_ticks {
            *self = CommitHistory { older: self.newer, newer: commit_index, elapsed_ticks: 0 };
        }
    }
}

impl Raft {
    /// Adds a running, connected server as a learner. It becomes a voter once it has caught up.
    /// Call this again if the leader changes before that. For a member it does nothing.
    pub fn add_server(&mut self, server: ServerId) -> Result<(), Refused> {
        if !self.is_leader() {
            return Err(self.not_leader());
        }
        if self.log.membership().contains(server) || self.learner() == Some(server) {
            return Ok(());
        }
        if self.learner().is_some() || !self.can_change_membership() {
            return Err(Refused::ChangeUnderWay);
        }
        let Role::Leader(leader) = &mut self.role else { unreachable!("checked above") };
        leader.read_replicas.remove(&server); // ext::read_replicas
        let target_index = self.log.last_index();
        leader.learner = Some(Learner { server, target_index, round_ticks: 0, is_held: false });
        self.replicate_to(server);
        self.record(Event::Joins { server });
        Ok(())
    }

    /// Starts to send the log to a server that has no vote, unless the leader already does.
    pub(super) fn replicate_to(&mut self, server: ServerId) {
        let Role::Leader(leader) = &mut self.role else { return };
        assert!(!self.log.membership().contains(server), "a learner or read replica is no voter");
        let mut progress = Progress::new(self.log.last_index().next());
        // The server may already have forwarded writes, whose clients wait for the commit.
        progress.commit_awaited = self.log.last_index();
        leader.progress.entry(server).or_insert(progress);
        self.snapshots.cancel_early_compaction();
    }

    /// Removes a voter, the learner or a read replica. The server need not be running, but the
    /// remaining voters must be able to commit without it.
    pub fn remove_server(&mut self, server: ServerId) -> Result<(), Refused> {
        let Role::Leader(leader) = &mut self.role else { return Err(self.not_leader()) };
        if leader.learner.take_if(|learner| learner.server == server).is_some()
            || leader.read_replicas.remove(&server)
        {
            leader.progress.remove(&server);
            return Ok(());
        }
        if server == self.id {
            return Err(Refused::RemovesItself);
        }
        let members = self.log.membership();
        if !members.contains(server) {
            return Ok(());
        }
        self.change_membership(members.without(server))?;
        if let Role::Leader(leader) = &mut self.role {
            leader.progress.remove(&server);
        }
        Ok(())
    }

    /// On a leader, the server that is catching up to become a voter.
    pub fn learner(&self) -> Option<ServerId> {
        let Role::Leader(leader) = &self.role else { return None };
        leader.learner.as_ref().map(|learner| learner.server)
    }

    /// Keeps the learner from becoming a voter, or ends that. It goes on catching up meanwhile.
    pub fn hold_learner(&mut self, is_held: bool) {
        if let Role::Leader(leader) = &mut self.role
            && let Some(learner) = &mut leader.learner
        {
            learner.is_held = is_held;
        }
    }

    /// Whether this server is waiting to be added and has no entries yet. It must not vote: if it
    /// replaces a lost server with the same id, that server may already have voted in this term.
    pub(super) fn is_empty_learner(&self) -> bool {
        self.log.membership().is_unknown() && self.log.last_index() == Index::ZERO
    }

    pub(super) fn tick_membership(&mut self) {
        let Role::Leader(leader) = &mut self.role else { return };
        leader.commit_history.tick(self.commit_index, self.options.election_max_ticks);
        self.tick_learner();
    }

    /// Promotes the learner after a short round. If the change is refused, the next round retries.
    fn tick_learner(&mut self) {
        let Role::Leader(leader) = &mut self.role else { return };
        let Some(learner) = &mut leader.learner else { return };
        let server = learner.server;
        learner.round_ticks += 1;
        if leader.progress[&server].match_index < learner.target_index {
            return;
        }
        let is_caught_up = learner.round_ticks <= self.options.election_min_ticks;
        learner.target_index = self.log.last_index();
        learner.round_ticks = 0;
        if is_caught_up
            && !learner.is_held
            && self.change_membership(self.log.membership().with(server)).is_ok()
            && let Role::Leader(leader) = &mut self.role
        {
            leader.learner = None;
        }
    }

    /// Whether the previous change and this term's no-op are both committed.
    ///
    /// Memberships that are two changes apart can have disjoint majorities. If servers 1 to 3 added
    /// servers 4 and 5 at once, servers 1 and 2 could elect one leader, and servers 3 to 5 another.
    /// The top of this file explains the no-op.
    pub(crate) fn can_change_membership(&self) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        // Mutant: `membership-changes-overlap`
        self.log.membership_index() <= self.commit_index && leader.noop_index <= self.commit_index
    }

    /// Appends a new membership, which takes effect immediately.
    pub(super) fn change_membership(&mut self, next: Membership) -> Result<(), Refused> {
        if !self.can_change_membership() {
            return Err(Refused::ChangeUnderWay);
        }
        let Role::Leader(leader) = &self.role else { unreachable!("checked above") };
        if !next.has_majority(|server| self.keeps_up(leader, server)) {
            return Err(Refused::NoMajorityLeft);
        }
        assert!(
            next.distance(self.log.membership()) <= 1,
            "majorities overlap: a change adds or removes at most one voter"
        );
        self.propose_payload(Payload::Membership(next))?;
        self.record_membership();
        // The new majority may be smaller.
        self.advance_commit_index();
        self.confirm_reads();
        Ok(())
    }

    /// Whether a server can be relied on to help commit entries after a change.
    ///
    /// Replying is not enough, because a server with a full disk or in a snapshot transfer replies
    /// too. Having the whole log is too strict, because under load a distant server never does. So
    /// the test is whether it has what was committed one to two election timeouts ago. The learner
    /// is exempt, having just caught up.
    fn keeps_up(&self, leader: &Leader, server: ServerId) -> bool {
        let required_index = leader.commit_history.older;
        match leader.progress.get(&server) {
            None => self.durable.index() >= required_index, // the leader itself
            Some(progress) => {
                progress.heard_ago_ticks <= self.options.election_max_ticks
                    && (self.learner() == Some(server) || progress.match_index >= required_index)
            }
        }
    }

    /// Whether this server is the leader, and would count on `server` after a change.
    pub(crate) fn is_keeping_up(&self, server: ServerId) -> bool {
        matches!(&self.role, Role::Leader(leader) if self.keeps_up(leader, server))
    }

    pub(super) fn record_membership_if_changed(&mut self, old_membership_index: Index) {
        if self.log.membership_index() != old_membership_index {
            self.record_membership();
        }
    }

    pub(super) fn record_membership(&mut self) {
        let members = self.log.membership().clone();
        let index = self.log.membership_index();
        self.record(Event::MembershipChanged { members, index });
    }
}
