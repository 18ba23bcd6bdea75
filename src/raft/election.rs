//! Leader election (§5.2): how a server moves between the roles of Figure 4.
//!
//! A follower that has not heard from a leader for an election timeout becomes a candidate: it
//! starts a new term, votes for itself and requests the votes of the others (`request_vote`). Votes
//! from a majority make it leader. Each server votes at most once per term, and any two majorities
//! overlap, so a term has at most one leader (Election Safety).
//!
//! ```text
//!          times out [F2]        majority would vote [C1]    majority voted [C2]
//! Follower ─────────────▶ PreCandidate ─────────────▶ Candidate ───────────▶ Leader
//!     ▲ finds a leader [C3]   │   ▲                      │  │                  │
//!     │ or higher term [ALL2] │   └─── times out [C4] ───┘  │                  │
//!     └───────────────────────┴─────────────────────────────┴──────────────────┘
//! ```
//!
//! Figure 4 has no pre-candidate. It is a trial run that keeps a server from starting an election
//! that it cannot win (`ext::pre_vote`). On a first reading, take `become_pre_candidate` to mean
//! `become_candidate`.

use std::collections::BTreeSet;

use super::event::{Event, StepDownReason};
use super::replication::Leader;
use super::request_vote::VoteRequests;
use super::types::{EntryId, Index, Payload, ServerId, Term};
use super::{Raft, Role};

/// What a follower knows about its leader.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Follower {
    /// The leader of the current term, once a message from it has arrived.
    pub leader: Option<ServerId>,
    /// Ticks since the last contact, which is the leader's last message; `None` if there was none
    /// or its connection closed.
    pub heard_ago_ticks: Option<u32>,
}

/// A candidate's view of its election.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Candidate {
    /// A set rather than a count, because the network can deliver a vote twice.
    pub(super) granted: BTreeSet<ServerId>,
    pub(super) rejected: BTreeSet<ServerId>,
    pub(super) requests: VoteRequests,
    /// The previous leader asked for this election (`ext::transfer`).
    pub(super) is_transfer: bool,
}

impl Raft {
    /// [F2] [C4] Starts an election when the election timeout elapses.
    ///
    /// The timer restarts when the server hears from the current leader, grants a vote, campaigns
    /// or stops leading. A rejected request never restarts it. Otherwise a server whose log is too
    /// old to win could keep all the others from timing out.
    pub(super) fn tick_election(&mut self) {
        self.tick_leader_contact(); // ext::sticky_leader
        self.tick_vote_requests();
        // Vote requests wait for the candidate's own vote to be on disk, so the timer waits too.
        // If it ran, an fsync slower than the timeout would end every election before it began.
        // Mutant: `candidate-clock-before-fsync`
        if matches!(self.role, Role::Candidate(_)) && !self.hard_state_is_durable() {
            return;
        }
        if !self.timer.tick() {
            return;
        }
        // ext::backpressure
        if self.should_delay_candidacy() {
            self.fast_retry(); // ext::fast_retry
        } else {
            self.become_pre_candidate(); // ext::pre_vote
        }
    }

    /// [C1] Starts an election: increments the term, votes for itself, restarts the timer and
    /// requests votes from all other servers.
    pub(super) fn become_candidate(&mut self, is_transfer: bool) {
        assert!(!self.is_leader(), "a leader steps down before it campaigns");
        self.enter_term(self.current_term.next());
        self.voted_for = Some(self.id);
        self.restart_election_timer();
        self.role = Role::Candidate(Candidate {
            granted: BTreeSet::new(), // see `count_own_vote`
            rejected: BTreeSet::new(),
            requests: VoteRequests::new(self.log.membership().peers_of(self.id)),
            is_transfer,
        });
        self.record(Event::BecameCandidate { term: self.current_term, last: self.log.last() });
    }

    /// Counts the candidate's own vote once it is on disk. Before that, a crash would erase the
    /// vote, and the server could vote for another candidate in the same term.
    pub(super) fn count_own_vote(&mut self) {
        if self.hard_state_is_durable()
            && let Role::Candidate(candidate) = &mut self.role
        {
            candidate.granted.insert(self.id);
            self.count_votes();
        }
    }

    /// [C2] Becomes leader if a majority has voted for this server.
    ///
    /// Half of the votes are not enough, because the other half could elect a second leader.
    pub(super) fn count_votes(&mut self) {
        let Role::Candidate(candidate) = &self.role else { return };
        let voted = |server| candidate.granted.contains(&server);
        // A snapshot installed during the election can reveal that this server has been removed.
        let members = self.log.membership();
        if members.contains(self.id) && voted(self.id) && members.has_majority(voted) {
            self.become_leader();
        }
    }

    /// Becomes leader. The first heartbeats are due at once [L1].
    ///
    /// The leader appends a no-op, because entries of earlier terms commit only together with an
    /// entry of the current term (§5.4.2), and without client writes there would be no such entry.
    fn become_leader(&mut self) {
        assert!(self.hard_state_is_durable(), "Election Safety: a leader's own vote is on disk");
        assert_eq!(self.voted_for, Some(self.id), "Election Safety: a leader voted for itself");
        let noop = EntryId::new(self.current_term, self.log.last_index().next());
        self.role = Role::Leader(Leader::new(self.log.membership().peers_of(self.id), noop.index));
        self.timer.leader_is_known();
        // Mutant: `no-noop`
        self.append_as_leader(Payload::Noop);
        self.record(Event::BecameLeader { term: self.current_term, noop });
    }

    /// [C3] Accepts `leader` as the leader of the current term, whether or not their logs match.
    /// Panics if the term has another leader.
    pub(super) fn follow(&mut self, leader: ServerId) {
        let term = self.current_term;
        assert!(!self.is_leader(), "Election Safety: {leader} and {} lead {term}", self.id);
        match self.leader() {
            Some(known) => assert_eq!(known, leader, "Election Safety: two leaders in {term}"),
            None => self.record(Event::FollowsLeader { term, leader }),
        }
        self.role = Role::Follower(Follower { leader: Some(leader), heard_ago_ticks: Some(0) });
        self.timer.leader_is_known();
        self.restart_election_timer();
    }

    /// [ALL2] Becomes a follower in a higher term, whatever the role was.
    ///
    /// Only a former leader restarts its election timer, which was not running. If every server
    /// did, a candidate that keeps losing in ever higher terms would keep the others from ever
    /// timing out and campaigning.
    pub(super) fn become_follower(&mut self, term: Term) {
        let was_leader = self.is_leader();
        self.fail_reads();
        self.enter_term(term);
        self.role = Role::Follower(Follower::default());
        if was_leader {
            self.restart_election_timer();
        }
        self.record(Event::BecameFollower { term });
    }

    /// Gives up leadership without a higher term. Only extensions do this. No other server can lead
    /// this term, so the new follower has no leader until the next election.
    pub(super) fn step_down(&mut self, reason: StepDownReason) {
        assert!(self.is_leader(), "only a leader steps down");
        self.fail_reads();
        self.role = Role::Follower(Follower::default());
        self.restart_election_timer();
        self.record(Event::SteppedDown { term: self.current_term, reason });
    }

    /// Moves to a new term and resets everything that was valid only in the old one.
    ///
    /// A leftover vote would be granted again in the new term, without a check of the candidate's
    /// log. A leftover heartbeat ack could confirm a read of the new term (see `replies`).
    fn enter_term(&mut self, term: Term) {
        self.current_term = term;
        // Mutant: `vote-outlives-term`
        self.voted_for = None;
        // A match with the old leader's log says nothing about the new leader's log.
        // If it were acknowledged, the new leader would count entries that this server lacks.
        // Mutant: `ack-outlives-term`
        self.verified_index = Index::ZERO;
        self.acked_index = Index::ZERO;
        // Mutant: `pending-replies-outlive-term`
        self.pending_replies.clear();
        self.timer.term_begins();
        self.snapshots.abort_incoming();
    }

    pub(super) fn restart_election_timer(&mut self) {
        self.timer.restart(&self.options, &mut self.rng);
    }
}
