//! Pre-vote (diss. §9.6): a trial election that changes no term and uses no vote.
//!
//! In the paper, a partitioned server keeps timing out and incrementing its term. When it returns,
//! that term deposes a healthy leader. Here a server first asks whether it *would* get the votes,
//! and starts a real election only if a majority says yes. It therefore returns with its old term.
//!
//! A rejection carries the voter's term, and `step` adopts that term if it is higher. Otherwise a
//! server with a short log in a high term and one with a long log in a low term would reject each
//! other forever.

use std::collections::BTreeSet;

use crate::raft::event::Event;
use crate::raft::message::{Message, PreVoteReply, RequestVote};
use crate::raft::request_vote::VoteRequests;
use crate::raft::types::ServerId;
use crate::raft::{Follower, Raft, Role};

/// A pre-candidate's view of its trial election.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PreCandidate {
    granted: BTreeSet<ServerId>,
    pub(in crate::raft) requests: VoteRequests,
    /// A fast retry is scheduled. Further rejections must not postpone it.
    is_retry_scheduled: bool,
}

impl Raft {
    /// Starts a trial election. A server that is not a voter just keeps waiting.
    pub(in crate::raft) fn become_pre_candidate(&mut self) {
        assert!(!self.is_leader(), "a leader steps down before it campaigns");
        if self.is_candidacy_postponed() {
            return self.campaign_later();
        }
        self.drop_unwritable_entries();
        self.restart_election_timer();
        if !self.log.membership().contains(self.id) {
            self.role = Role::Follower(Follower::default());
            return;
        }
        self.role = Role::PreCandidate(PreCandidate {
            granted: BTreeSet::from([self.id]),
            requests: VoteRequests::new(self.log.membership().peers_of(self.id)),
            is_retry_scheduled: false,
        });
        self.record(Event::BecamePreCandidate { term: self.current_term.next() });
        self.count_pre_votes();
    }

    pub(in crate::raft) fn has_pre_vote_request(&self, to: ServerId) -> bool {
        matches!(&self.role, Role::PreCandidate(candidate) if candidate.requests.is_due(to))
    }

    pub(in crate::raft) fn take_pre_vote_request(&mut self, to: ServerId) -> Option<Message> {
        if !self.has_pre_vote_request(to) {
            return None;
        }
        let Role::PreCandidate(candidate) = &mut self.role else { return None };
        candidate.requests.sent(to);
        let request = RequestVote { term: self.current_term.next(), last: self.log.last() };
        Some(Message::PreVote(request))
    }

    /// Replies whether this server would vote for the candidate in the proposed term.
    pub(in crate::raft) fn handle_pre_vote(&mut self, from: ServerId, request: &RequestVote) {
        let is_up_to_date = self.is_up_to_date(request.last);
        let granted = request.term > self.current_term
            && is_up_to_date
            && !self.is_empty_learner()
            && !self.has_live_leader();
        if !is_up_to_date {
            self.fast_retry_as_better_candidate();
        }
        let term = if granted { request.term } else { self.current_term };
        // An early retry can succeed once the leader is gone, but not if the log is behind.
        let leader_heard = is_up_to_date && self.has_live_leader();
        self.pending_replies_to(from).pre_vote = Some(PreVoteReply { term, granted, leader_heard });
    }

    /// Tallies a pre-vote. After a rejection from a higher term, `step` has already made this
    /// server a follower.
    pub(in crate::raft) fn handle_pre_vote_reply(&mut self, from: ServerId, reply: &PreVoteReply) {
        let Role::PreCandidate(candidate) = &mut self.role else { return };
        // A pre-vote for another term is a delayed one. Its voter may have a leader by now.
        if reply.granted && reply.term == self.current_term.next() {
            candidate.requests.answered(from);
            candidate.granted.insert(from);
            self.count_pre_votes();
        } else if !reply.granted && reply.term <= self.current_term {
            candidate.requests.answered(from);
            if reply.leader_heard && !candidate.is_retry_scheduled {
                candidate.is_retry_scheduled = true;
                self.fast_retry();
            }
        }
    }

    /// Starts the real election if a majority would vote for this server.
    fn count_pre_votes(&mut self) {
        let Role::PreCandidate(candidate) = &self.role else { return };
        // Mutant: `no-pre-vote`
        if self.log.membership().has_majority(|server| candidate.granted.contains(&server)) {
            self.become_candidate(false);
        }
    }
}
