//! Counts the time for which servers were down toward [log time](super::clock).
//!
//! A monotonic clock does not survive a restart. Until a restarted server stores a new entry, it
//! can tell how old its last one is only by its wall clock: log time is that clock minus the
//! [offset that it recorded](super::clock_offset). If that server is elected, and its wall clock
//! has stepped forward since, this estimate would expire every lock.
//!
//! So each vote carries the voter's estimate, and the new leader continues from the lowest one,
//! its own included. A voter that kept running estimates by its monotonic clock. Log time can thus
//! get ahead only if a whole majority has restarted, and all of its clocks have stepped forward.

use super::{Messages, Server};
use crate::gateway::message::GatewayMessage;
use crate::limits::TIME_OF_DAY_TOLERANCE_MS;
use crate::raft::log::Log;
use crate::raft::message::{Message, RequestVoteReply};
use crate::raft::types::{EntryId, Term, Timestamp};

/// What a server keeps from its start until its log changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Restart {
    /// The last entry of the recovered log.
    pub(super) last: EntryId,
    /// The latest term in which this server received votes, and the least by which a voter's
    /// estimate was ahead of this server's log clock.
    votes: Option<(Term, u64)>,
}

impl Restart {
    pub(super) fn new(log: &Log) -> Restart {
        Restart { last: log.last(), votes: None }
    }
}

impl Server {
    /// The timestamp for an entry appended now, or for the no-op if this server is elected.
    pub(super) fn next_timestamp(&self) -> Timestamp {
        self.running_estimate().max(self.agreed_estimate())
    }

    /// The log clock, plus as much downtime as this server and all its voters have measured.
    fn agreed_estimate(&self) -> Timestamp {
        let Some(restart) = &self.restart else { return self.clock.now() };
        let downtime_ms = match restart.votes {
            Some((term, ms)) if term == self.raft.current_term() => self.downtime_ms().min(ms),
            _ if self.raft.membership().has_majority(|it| it == self.raft.id()) => {
                self.downtime_ms()
            }
            _ => 0,
        };
        Timestamp(self.clock.now().0.saturating_add(downtime_ms))
    }

    /// The best lower bound on log time that the monotonic clock alone provides.
    pub(super) fn running_estimate(&self) -> Timestamp {
        Timestamp(self.clock.now().0.saturating_add(self.lateness.late_ms))
    }

    /// This server's estimate of log time, including its downtime.
    fn own_estimate(&self) -> Timestamp {
        Timestamp(self.running_estimate().0.saturating_add(self.downtime_ms()))
    }

    /// The time that the log clock has missed, according to the wall clock.
    fn downtime_ms(&self) -> u64 {
        let by_wall_clock = || {
            let recorded = self.restart.as_ref().and(self.recorded_offset)?;
            self.wall_clock_ms()?.checked_sub_signed(recorded.offset_ms)
        };
        // Rounding must not make a key expire early.
        let earliest_ms = by_wall_clock().unwrap_or(0).saturating_sub(TIME_OF_DAY_TOLERANCE_MS);
        earliest_ms.saturating_sub(self.clock.now().0)
    }

    /// Adds this server's estimate of log time to a vote or a read index.
    pub(super) fn attach_log_time(&self, outgoing: &mut Messages) {
        let is_read_index = |it: &_| matches!(it, GatewayMessage::ReadAnswer { .. });
        let is_wanted = outgoing.gateway.iter().any(is_read_index) || vote_in(outgoing).is_some();
        if is_wanted && self.wall_clock_ms().is_some() {
            let time = self.own_estimate();
            outgoing.gateway.push(GatewayMessage::log_time(self.raft.current_term(), time));
        }
    }

    /// Must run before the core sees the messages, because a vote may make it append its no-op.
    pub(super) fn observe_log_time_in(&mut self, incoming: &Messages) {
        let sent = incoming.gateway.iter().find_map(GatewayMessage::as_log_time);
        match (vote_in(incoming), sent) {
            (Some(term), _) if term == self.raft.current_term() => {
                let ahead_ms = sent.map_or(0, |(_, it)| it.0.saturating_sub(self.clock.now().0));
                self.count_vote(term, ahead_ms);
            }
            (None, Some((term, time))) => self.observe_leader_time(term, time),
            _ => {}
        }
    }

    fn count_vote(&mut self, term: Term, ahead_ms: u64) {
        let Some(restart) = &mut self.restart else { return };
        let earlier = restart.votes.filter(|(voted_in, _)| *voted_in == term);
        restart.votes = Some((term, earlier.map_or(ahead_ms, |(_, ms)| ms.min(ahead_ms))));
        self.publish_log_time();
    }
}

/// The term of the last vote that these messages grant.
fn vote_in(messages: &Messages) -> Option<Term> {
    messages.raft.iter().rev().find_map(|message| match *message {
        Message::RequestVoteReply(RequestVoteReply { term, granted: true }) => Some(term),
        _ => None,
    })
}
