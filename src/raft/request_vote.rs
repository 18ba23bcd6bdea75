//! The RequestVote RPC (Figure 2; §5.2, §5.4.1), at the voter and at the candidate.
//!
//! Two rules decide a vote. A server votes for at most one candidate per term, which gives Election
//! Safety. And it votes only for a candidate whose log is at least as up-to-date as its own, which
//! gives Leader Completeness: a committed entry is on a majority, so at least one of the winner's
//! voters has it, and §5.4.3 shows that the winner then has it too.

use std::collections::BTreeSet;

use super::election::Follower;
use super::event::{Event, VoteRefusal};
use super::message::{Message, RequestVote, RequestVoteReply};
use super::types::{EntryId, ServerId};
use super::{Raft, Role};

/// The voter.
impl Raft {
    /// Handles a RequestVote of the current term. `step` has already applied [RV1].
    pub(super) fn handle_request_vote(&mut self, candidate: ServerId, request: &RequestVote) {
        assert_eq!(request.term, self.current_term, "step applies the term rules first");
        // The reply may have been lost, so the candidate that has the vote may ask again.
        if self.voted_for != Some(candidate) {
            match self.check_candidate(request.last) {
                Ok(()) => self.grant_vote(candidate),
                Err(reason) => {
                    self.record(Event::RefusedVote { term: self.current_term, candidate, reason });
                }
            }
        }
        self.pending_replies_to(candidate).vote = true;
    }

    /// [RV2] Decides whether a candidate whose log ends with `last` gets the vote.
    ///
    /// A server that voted twice in a term could complete the majorities of two candidates. A
    /// server that voted for a log behind its own could elect a leader that lacks a committed
    /// entry, and that leader would overwrite the entry on every follower.
    fn check_candidate(&self, last: EntryId) -> Result<(), VoteRefusal> {
        // Mutant: `vote-twice`
        if self.voted_for.is_some() {
            Err(VoteRefusal::VotedForAnother)
        } else if self.leader().is_some() {
            // The election is decided. A vote would achieve nothing except to restart the timer.
            Err(VoteRefusal::TermHasLeader)
        } else if !self.is_up_to_date(last) {
            Err(VoteRefusal::LogBehind)
        } else if self.is_empty_learner() {
            Err(VoteRefusal::NotJoined)
        } else {
            Ok(())
        }
    }

    /// Whether a log that ends with `last` is at least as up-to-date as this server's (§5.4.1): the
    /// later last term wins, and with equal terms the longer log. That is the order of `EntryId`.
    ///
    /// Length alone is not enough. A partitioned leader can append any number of entries that never
    /// commit, while its successor commits an entry in a shorter log.
    pub(super) fn is_up_to_date(&self, last: EntryId) -> bool {
        // Mutant: `vote-for-any-log`
        // Mutant: `up-to-date-by-length`
        last >= self.log.last()
    }

    /// Casts the vote. `replies` holds the reply back until the vote is on disk.
    fn grant_vote(&mut self, candidate: ServerId) {
        self.voted_for = Some(candidate);
        if matches!(self.role, Role::PreCandidate(_)) {
            self.role = Role::Follower(Follower::default());
        }
        self.restart_election_timer(); // [F2]
        self.record(Event::Voted { term: self.current_term, candidate });
    }
}

/// The candidate.
impl Raft {
    /// Whether a vote request is due to `to`. It implies that the candidate has voted for itself,
    /// so it waits for the disk like any other vote.
    ///
    /// Otherwise a candidate could crash, campaign in the same term again with a shorter log, and
    /// count votes that were granted for the log that it has lost.
    pub(super) fn has_vote_request(&self, to: ServerId) -> bool {
        let Role::Candidate(candidate) = &self.role else { return false };
        // Mutant: `vote-request-before-fsync`
        self.hard_state_is_durable() && candidate.requests.is_due(to)
    }

    pub(super) fn take_vote_request(&mut self, to: ServerId) -> Option<Message> {
        if !self.has_vote_request(to) {
            return None;
        }
        let Role::Candidate(candidate) = &mut self.role else { return None };
        candidate.requests.sent(to);
        let request = RequestVote { term: self.current_term, last: self.log.last() };
        Some(if candidate.is_transfer {
            Message::TransferVote(request)
        } else {
            Message::RequestVote(request)
        })
    }

    /// Tallies a vote. A server that is no longer a candidate has already won or lost.
    pub(super) fn handle_request_vote_reply(&mut self, from: ServerId, reply: &RequestVoteReply) {
        assert_eq!(reply.term, self.current_term, "step drops stale replies");
        let Role::Candidate(candidate) = &mut self.role else { return };
        candidate.requests.answered(from);
        if reply.granted {
            // If a duplicated reply counted twice, a minority could elect a leader.
            // Mutant: `votes-as-a-number`
            candidate.granted.insert(from);
            self.count_votes(); // [C2]
        } else {
            candidate.rejected.insert(from);
            self.fast_retry_if_election_lost(); // ext::fast_retry
        }
    }

    /// Repeats unanswered requests once per heartbeat interval (§5.5).
    pub(super) fn tick_vote_requests(&mut self) {
        let requests = match &mut self.role {
            Role::PreCandidate(candidate) => &mut candidate.requests,
            Role::Candidate(candidate) => &mut candidate.requests,
            Role::Follower(_) | Role::Leader(_) => return,
        };
        requests.elapsed_ticks += 1;
        if requests.elapsed_ticks >= self.options.heartbeat_ticks {
            requests.elapsed_ticks = 0;
            requests.due = requests.unanswered.clone();
        }
    }
}

/// The vote or pre-vote requests that have no reply yet.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct VoteRequests {
    unanswered: BTreeSet<ServerId>,
    /// The unanswered peers that are to be sent a request now.
    due: BTreeSet<ServerId>,
    /// Ticks since the requests were last repeated.
    elapsed_ticks: u32,
}

impl VoteRequests {
    pub(super) fn new(peers: impl Iterator<Item = ServerId>) -> VoteRequests {
        let peers: BTreeSet<ServerId> = peers.collect();
        VoteRequests { due: peers.clone(), unanswered: peers, elapsed_ticks: 0 }
    }

    pub(super) fn is_due(&self, peer: ServerId) -> bool {
        self.due.contains(&peer)
    }

    pub(super) fn sent(&mut self, peer: ServerId) {
        self.due.remove(&peer);
    }

    pub(super) fn answered(&mut self, peer: ServerId) {
        self.unanswered.remove(&peer);
        self.due.remove(&peer);
    }

    pub(super) fn resend(&mut self, peer: ServerId) {
        if self.unanswered.contains(&peer) {
            self.due.insert(peer);
        }
    }
}
