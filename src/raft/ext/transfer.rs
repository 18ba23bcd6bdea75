//! Leadership transfer (diss. §3.10): changing the leader without waiting for an election timeout.
//!
//! The leader stops accepting proposals, so that its successor can catch up. When the successor has
//! the whole log, the leader sends it `TimeoutNow`, and it campaigns at once. The other servers
//! still have a live leader and would ignore a RequestVote (`sticky_leader`), so the successor
//! sends `TransferVote` instead.
//!
//! The election itself follows all the usual rules. The leader repeats `TimeoutNow` with each
//! heartbeat, in case it was lost or the successor still had too much to apply. After an election
//! timeout it aborts the transfer and accepts proposals again. A successor that was paused can
//! still act on the message later, and one that crashed can come back in the new term. Either
//! deposes the leader, at the cost of one election.

use crate::raft::event::{Event, StepDownReason};
use crate::raft::message::TimeoutNow;
use crate::raft::types::ServerId;
use crate::raft::{Leader, Raft, Refused, Role};

/// A leadership transfer in progress.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(in crate::raft) struct Transfer {
    successor: ServerId,
    elapsed_ticks: u32,
    /// `TimeoutNow` is to be sent as soon as the successor has the whole log.
    is_due: bool,
}

impl Leader {
    pub(super) fn is_transferring_to(&self, follower: ServerId) -> bool {
        self.transfer.as_ref().is_some_and(|transfer| transfer.successor == follower)
    }
}

impl Raft {
    /// Starts transferring leadership to `to` and returns the successor. By default that is the
    /// follower with the longest matching log, preferring connected ones.
    pub fn transfer_leadership(&mut self, to: Option<ServerId>) -> Result<ServerId, Refused> {
        let Role::Leader(leader) = &self.role else { return Err(self.not_leader()) };
        let eligible = leader.progress.iter().filter(|&(&peer, progress)| {
            to.is_none_or(|to| to == peer)
                && self.log.membership().contains(peer)
                && progress.heard_ago_ticks <= self.options.election_min_ticks
        });
        let best = eligible.max_by_key(|(peer, it)| (self.is_connected(**peer), it.match_index));
        let Some((&successor, _)) = best else { return Err(Refused::NoSuccessor) };
        if let Role::Leader(leader) = &mut self.role {
            leader.transfer = Some(Transfer { successor, elapsed_ticks: 0, is_due: true });
        }
        self.record(Event::TransferStarted { successor });
        Ok(successor)
    }

    /// Steps down without a successor. The others time out as if the leader had crashed, and may
    /// elect it again. This is for watching an election; `transfer_leadership` avoids the outage.
    pub fn request_step_down(&mut self) -> Result<(), Refused> {
        if !self.is_leader() {
            return Err(self.not_leader());
        }
        self.step_down(StepDownReason::Asked);
        Ok(())
    }

    /// Whether this server is the leader and a transfer is in progress.
    pub fn is_transferring_leadership(&self) -> bool {
        matches!(&self.role, Role::Leader(leader) if leader.transfer.is_some())
    }

    pub(super) fn tick_transfer(&mut self, is_heartbeat: bool) {
        let Role::Leader(leader) = &mut self.role else { return };
        let Some(transfer) = &mut leader.transfer else { return };
        transfer.elapsed_ticks += 1;
        transfer.is_due |= is_heartbeat;
        // The leader refuses all writes meanwhile, so a dead successor would stop the cluster.
        // Mutant: `handover-never-ends`
        if transfer.elapsed_ticks > self.options.election_max_ticks {
            let successor = transfer.successor;
            leader.transfer = None;
            self.record(Event::TransferFailed { successor });
        }
    }

    pub(in crate::raft) fn has_timeout_now(&self, to: ServerId) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        let Some(transfer) = &leader.transfer else { return false };
        // A successor that lacks an entry could lose the election (§5.4.1), but would still have
        // deposed this leader with its higher term.
        transfer.successor == to
            && transfer.is_due
            && leader.progress[&to].match_index == self.log.last_index()
    }

    pub(in crate::raft) fn take_timeout_now(&mut self, to: ServerId) -> Option<TimeoutNow> {
        if !self.has_timeout_now(to) {
            return None;
        }
        let Role::Leader(leader) = &mut self.role else { return None };
        leader.transfer.as_mut()?.is_due = false;
        Some(TimeoutNow { term: self.current_term })
    }

    /// Campaigns at once, without a pre-vote, if the request comes from this follower's leader.
    pub(in crate::raft) fn handle_timeout_now(&mut self, from: ServerId, request: &TimeoutNow) {
        assert_eq!(request.term, self.current_term, "step applies the term rules first");
        let is_from_leader =
            matches!(&self.role, Role::Follower(follower) if follower.leader == Some(from));
        if is_from_leader && !self.has_high_apply_lag() && !self.is_candidacy_postponed() {
            self.become_candidate(true);
        }
    }
}
