//! Counts the time for which servers were down toward [log time](crate::server::clock).
//!
//! A monotonic clock does not survive a restart. Until a restarted server stores a new entry, it
//! can tell how old its last one is only by its wall clock: log time is that clock minus the
//! [offset that it recorded](super::clock_offset). If that server is elected, and its wall clock
//! has stepped forward since, this estimate would expire every lock.
//!
//! So each vote carries the voter's estimate, and the new leader continues from the lowest one,
//! its own included. A voter that kept running estimates by its monotonic clock. Log time can thus
//! get ahead only if a whole majority has restarted, and all of its clocks have stepped forward.

use super::{Clocks, Time};
use crate::config::limits::TIME_OF_DAY_TOLERANCE_MS;
use crate::raft::Raft;
use crate::raft::message::{Message, RequestVoteReply};
use crate::raft::types::{Term, Timestamp};
use crate::server::Server;
use crate::server::gateway::message::{MessageBatch, PeerMessage};

/// What a server keeps from its start until its log changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Restart {
    /// The latest term in which this server received votes, and the smallest amount by which a
    /// voter's estimate was ahead of this server's log clock.
    votes: Option<(Term, u64)>,
}

impl Time {
    /// The timestamp for an entry appended now, or for the no-op if this server is elected.
    pub(in crate::server) fn next_timestamp(&self, now: Clocks, raft: &Raft) -> Timestamp {
        self.running_estimate(now).max(self.agreed_estimate(now, raft))
    }

    /// The log clock, plus as much downtime as this server and all its voters have measured.
    fn agreed_estimate(&self, now: Clocks, raft: &Raft) -> Timestamp {
        let Some(restart) = &self.restart else { return now.log };
        let downtime_ms = match restart.votes {
            Some((term, ms)) if term == raft.current_term() => self.downtime_ms(now).min(ms),
            _ if raft.membership().has_majority(|it| it == raft.id()) => self.downtime_ms(now),
            _ => 0,
        };
        Timestamp(now.log.0.saturating_add(downtime_ms))
    }

    /// The best lower bound on log time that the monotonic clock alone provides.
    pub(super) fn running_estimate(&self, now: Clocks) -> Timestamp {
        Timestamp(now.log.0.saturating_add(self.late_ms))
    }

    /// This server's estimate of log time, including its downtime.
    fn own_estimate(&self, now: Clocks) -> Timestamp {
        Timestamp(self.running_estimate(now).0.saturating_add(self.downtime_ms(now)))
    }

    /// The time that the log clock has missed, according to the wall clock.
    fn downtime_ms(&self, now: Clocks) -> u64 {
        let by_wall_clock = || {
            let recorded = self.restart.as_ref().and(self.recorded_offset)?;
            now.wall_ms?.checked_sub_signed(recorded.offset_ms)
        };
        // Rounding must not make a key expire early.
        let earliest_ms = by_wall_clock().unwrap_or(0).saturating_sub(TIME_OF_DAY_TOLERANCE_MS);
        earliest_ms.saturating_sub(now.log.0)
    }

    fn count_vote(&mut self, term: Term, ahead_ms: u64) {
        let Some(restart) = &mut self.restart else { return };
        let earlier = restart.votes.filter(|(voted_in, _)| *voted_in == term);
        restart.votes = Some((term, earlier.map_or(ahead_ms, |(_, ms)| ms.min(ahead_ms))));
    }
}

impl Server {
    /// Adds this server's estimate of log time to a vote or a read index.
    pub(in crate::server) fn attach_log_time(&self, outgoing: &mut MessageBatch) {
        let is_read_index = |it: &_| matches!(it, PeerMessage::ReadIndexReply { .. });
        if (outgoing.gateway.iter().any(is_read_index) || vote_in(outgoing).is_some())
            && let now @ Clocks { wall_ms: Some(_), .. } = self.read_clocks()
        {
            let term = self.raft.current_term();
            let time = self.time.own_estimate(now);
            outgoing.gateway.push(PeerMessage::LogTime { term, time });
        }
    }

    /// Must run before the core sees the messages, because a vote may make it append its no-op.
    pub(in crate::server) fn observe_log_time_in(&mut self, incoming: &MessageBatch) {
        let sent = incoming.gateway.iter().find_map(|message| match *message {
            PeerMessage::LogTime { term, time } => Some((term, time)),
            _ => None,
        });
        match (vote_in(incoming), sent) {
            (Some(term), _) if term == self.raft.current_term() => {
                let ahead_ms = sent.map_or(0, |(_, it)| it.0.saturating_sub(self.clock.now().0));
                self.time.count_vote(term, ahead_ms);
                self.publish_log_time();
            }
            (None, Some(_)) => self.time.leader_time = self.time.leader_time.max(sent),
            _ => {}
        }
    }
}

/// The term of the last vote that these messages grant.
fn vote_in(messages: &MessageBatch) -> Option<Term> {
    messages.raft.iter().rev().find_map(|message| match *message {
        Message::RequestVoteReply(RequestVoteReply { term, granted: true }) => Some(term),
        _ => None,
    })
}
