//! Checks of election timers, vote counting and terms.
//!
//! - A server that has no leader for an election timeout campaigns \[F2], and no earlier.
//! - A term starts only with a majority of pre-votes, and is led only with a majority of votes
//!   \[C2].
//! - A server adopts any higher term that it sees \[ALL2], except from a pre-vote (diss. §9.6).
//! - A server that is in contact with a leader ignores requests for its vote (diss. §4.2.3).

use crate::raft::event::Event;
use crate::raft::message::{Message, PreVoteReply};
use crate::raft::types::{ServerId, Term};
use crate::raft::{Raft, Role};
use crate::sim::base::{CheckResult, HostId, HostSet, ensure, host_of};

/// Mirrors a server's election timer and vote counts.
#[derive(Clone, Debug, Default)]
pub(super) struct ElectionChecker {
    /// Ticks since the last input that may have reset the election timer.
    elapsed_ticks: u32,
    /// Terms that have started since the server last knew a leader.
    leaderless_terms: u32,
    /// The server may campaign before its timeout: it lost its leader, or was rejected.
    fast_retry: bool,
    is_leader: bool,
    pre_votes: Tally,
    votes: Tally,
    /// The term for which a TimeoutNow has told the server to campaign.
    transfer_term: Term,
}

impl ElectionChecker {
    pub(super) fn before_tick(&mut self, raft: &Raft) -> CheckResult {
        // A non-member does not campaign, so its timer is irrelevant.
        self.allow_fast_retry(!raft.membership().contains(raft.id()));
        // While a lease postpones it, the timer runs out unseen.
        self.allow_fast_retry(raft.is_candidacy_postponed());
        let timeout_ticks = self.backoff_max() * raft.options().election_max_ticks;
        let in_time = raft.is_leader() || self.elapsed_ticks <= timeout_ticks;
        ensure(in_time, "A server without a leader campaigns", || {
            format!("{} has not campaigned after {} ticks", raft.id(), self.elapsed_ticks)
        })?;
        // A candidate's timer is paused until its own vote is durable.
        let waits_for_disk = matches!(raft.role(), Role::Candidate(_))
            && raft.durable().hard_state() != raft.hard_state();
        if !raft.is_leader() && !waits_for_disk {
            self.elapsed_ticks += 1;
        }
        Ok(())
    }

    pub(super) fn on_receive(&mut self, raft: &Raft, from: HostId, message: &Message) {
        let term = raft.current_term();
        match message {
            Message::PreVoteReply(reply) if reply.granted => {
                // A grant for a later term answers an earlier incarnation, whose term was lost.
                if reply.term <= term.next() {
                    self.pre_votes.add(reply.term, from);
                }
            }
            Message::PreVoteReply(reply) => {
                let is_pre_candidate = matches!(raft.role(), Role::PreCandidate(_));
                self.allow_fast_retry(is_pre_candidate && reply.leader_heard);
            }
            Message::RequestVoteReply(reply) if reply.granted => self.votes.add(reply.term, from),
            Message::RequestVoteReply(_) => {
                self.allow_fast_retry(matches!(raft.role(), Role::Candidate(_)));
            }
            Message::AppendEntries(append) if append.term >= term => self.reset_timer(),
            Message::InstallSnapshot(chunk) if chunk.term >= term => self.reset_timer(),
            Message::TimeoutNow(request) if request.term >= term => {
                self.transfer_term = request.term.next();
            }
            // A receiver with a more complete log is the better candidate.
            Message::PreVote(request) => self.fast_retry |= request.last < raft.log().last(),
            Message::AppendEntries(_)
            | Message::AppendEntriesReply(_)
            | Message::RequestVote(_)
            | Message::InstallSnapshot(_)
            | Message::InstallSnapshotReply(_)
            | Message::TimeoutNow(_)
            | Message::TransferVote(_)
            | Message::FullyReplicated(_) => {}
        }
    }

    pub(super) fn on_event(&mut self, event: &Event, raft: &Raft) -> CheckResult {
        let members = raft.membership();
        let id = raft.id();
        match event {
            Event::BecamePreCandidate { .. } => {
                let elapsed = self.elapsed_ticks;
                let may_campaign = self.fast_retry
                    || members.servers().count() == 1
                    || elapsed >= raft.options().election_min_ticks;
                ensure(may_campaign, "An election waits for its timeout", || {
                    format!("{id} campaigns after only {elapsed} ticks")
                })?;
                self.reset_timer();
            }
            Event::BecameCandidate { term, .. } => {
                self.leaderless_terms += 1;
                let allowed =
                    self.pre_votes.is_majority(*term, raft) || self.transfer_term == *term;
                ensure(allowed, "A new term needs a majority of pre-votes", || {
                    format!("{id} campaigns in {term} with {:?} of {members}", self.pre_votes)
                })?;
                self.reset_timer();
            }
            Event::BecameLeader { term, .. } => {
                ensure(
                    self.votes.is_majority(*term, raft),
                    "A leader has a majority of votes",
                    || format!("{id} leads {term} with {:?} of {members}", self.votes),
                )?;
                self.is_leader = true;
                self.leaderless_terms = 0;
            }
            Event::BecameFollower { .. } => {
                self.leaderless_terms += 1;
                if std::mem::take(&mut self.is_leader) {
                    self.reset_timer();
                }
            }
            Event::SteppedDown { .. } => {
                self.is_leader = false;
                self.reset_timer();
            }
            Event::FollowsLeader { .. } => self.leaderless_terms = 0,
            Event::Voted { .. } => self.reset_timer(),
            Event::LostLeader { .. } => self.allow_fast_retry(true),
            _ => {}
        }
        Ok(())
    }

    pub(super) fn reset_timer(&mut self) {
        self.elapsed_ticks = 0;
        self.fast_retry = false;
    }

    fn allow_fast_retry(&mut self, condition: bool) {
        if condition {
            self.elapsed_ticks = 0;
            self.fast_retry = true;
        }
    }

    /// The largest factor by which the election timeout may have backed off.
    fn backoff_max(&self) -> u32 {
        if self.leaderless_terms > 2 { 8 } else { 1 }
    }
}

/// The peers that have granted a vote, or a pre-vote, in the highest term seen.
#[derive(Clone, Copy, Debug, Default)]
struct Tally {
    term: Term,
    granted: HostSet,
}

impl Tally {
    fn add(&mut self, term: Term, from: HostId) {
        if term > self.term {
            *self = Tally { term, granted: 0 };
        }
        if term == self.term {
            self.granted |= 1 << from;
        }
    }

    /// Whether the grants for `term` and the server's own vote form a majority.
    fn is_majority(&self, term: Term, raft: &Raft) -> bool {
        let granted = |server| self.term == term && self.granted & (1 << host_of(server)) != 0;
        raft.membership().has_majority(|server| server == raft.id() || granted(server))
    }
}

/// The term that a server must be in after a batch of messages.
pub(super) struct ExpectedTerm {
    at_least: Term,
    /// The term before the batch, if the batch must not change it.
    unchanged: Option<Term>,
}

impl ExpectedTerm {
    pub(super) fn new(raft: &Raft, from: ServerId, batch: &[Message]) -> Self {
        let keeps_term = must_keep_term(raft, batch);
        let must_adopt = |message: &&Message| match message {
            // In a longer batch, an earlier message may have changed whether there is a leader.
            Message::RequestVote(_) => batch.len() == 1 && !keeps_term,
            // These carry a term that has not started yet.
            Message::PreVote(_) | Message::PreVoteReply(PreVoteReply { granted: true, .. }) => {
                false
            }
            _ => true,
        };
        let highest = batch.iter().filter(must_adopt).map(Message::term).max();
        ExpectedTerm {
            at_least: highest.filter(|_| raft.knows(from)).unwrap_or_default(),
            unchanged: keeps_term.then(|| raft.current_term()),
        }
    }

    pub(super) fn check_adopted(&self, raft: &Raft, from: ServerId) -> CheckResult {
        let term = raft.current_term();
        ensure(term >= self.at_least, "A server adopts a higher term", || {
            format!("{} is in {term} after receiving {} from {from}", raft.id(), self.at_least)
        })
    }

    pub(super) fn check_not_disrupted(&self, raft: &Raft) -> CheckResult {
        let Some(before) = self.unchanged else { return Ok(()) };
        ensure(
            raft.current_term() == before,
            "A vote request does not disrupt a live leader",
            || format!("{} left {before} for a candidate of {}", raft.id(), raft.current_term()),
        )
    }
}

/// Whether `batch` is a single message that must not change its receiver's term: a PreVote, or a
/// RequestVote while the receiver is the leader or has recently received a message from it.
fn must_keep_term(raft: &Raft, batch: &[Message]) -> bool {
    match (batch, raft.role()) {
        ([Message::PreVote(_)], _) | ([Message::RequestVote(_)], Role::Leader(_)) => true,
        ([Message::RequestVote(_)], Role::Follower(follower)) => {
            follower.heard_ago_ticks.is_some_and(|ticks| ticks < raft.options().election_min_ticks)
        }
        _ => false,
    }
}
