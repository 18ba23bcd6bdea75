//! Keeps the replicated time of day equal to the leader's wall clock.
//!
//! The time of day is [log time](super::clock) plus an offset. A leader that finds the offset wrong
//! appends a [`Control`] entry with the right one. That happens after its wall clock has stepped,
//! and after an election if the previous leader's was different. The entry precedes the writes that
//! the leader accepts from then on. Of the reads, only those that depend on the time of day wait
//! for it, so that the others continue while it cannot commit.
//!
//! A follower's estimate of log time lags by the time that its last entry took to arrive, which is
//! long after a restart or a pause. So the leader sends its log time along with each read index,
//! and the follower computes TTL and TIME from that.

use super::Server;
use crate::gateway::message::GatewayMessage;
use crate::kv::ReadClock;
use crate::kv::cluster::{ClusterVersion, Control};
use crate::kv::request::encoding;
use crate::limits::TIME_OF_DAY_TOLERANCE_MS;
use crate::raft::Refused;
use crate::raft::log::Log;
use crate::raft::types::{Command, EntryId, Index, Payload, Term, Timestamp};

/// A server's wall clock, and what it knows of the replicated one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct TimeOfDay {
    /// The wall clock minus the monotonic clock. It changes only when the wall clock steps.
    wall_minus_monotonic_ms: Option<i64>,
    /// The term in which this server last led, and the last offset in its log in that term.
    logged: Option<(Term, Option<LoggedOffset>)>,
    /// `Server::cluster` reflects at least the entries up to this index.
    pub(super) reported_index: Index,
    /// The latest log time that came with a read index, and its sender's term.
    leader_time: Option<(Term, Timestamp)>,
    /// The latest correction that came with a read index, and its sender's term.
    leader_correction: Option<(Term, Index)>,
}

/// An entry that sets the offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LoggedOffset {
    index: Index,
    pub(super) offset_ms: i64,
}

impl LoggedOffset {
    /// The last such entry after the index `after`.
    pub(super) fn last_in(log: &Log, after: Index) -> Option<LoggedOffset> {
        let first = after.max(log.base().index).next();
        (first.0..=log.last_index().0).rev().map(Index).find_map(|index| {
            let Payload::Command(command) = log.payload_at(index) else { return None };
            match encoding::decode_control(&command.0)? {
                Control::SetTimeOffset(offset_ms) => Some(LoggedOffset { index, offset_ms }),
                _ => None,
            }
        })
    }
}

impl Server {
    /// Reports the wall clock, in milliseconds since the Unix epoch, as of the last `set_time`.
    /// Call it at least at every tick. Without it, absolute deadlines are in log time, and log time
    /// stops while the servers are down.
    pub fn set_time_of_day(&mut self, unix_ms: u64) {
        self.time_of_day.wall_minus_monotonic_ms =
            unix_ms.checked_signed_diff(self.clock.monotonic_ms());
        self.publish_log_time();
    }

    /// The log time to execute queries at. After a ReadIndex request, it is no earlier than the
    /// leader's log time when the read arrived.
    pub fn read_time(&self) -> Timestamp {
        let own = self.clock.now();
        let is_current = |term| term >= self.raft.log().last().term && !self.raft.is_leader();
        match self.time_of_day.leader_time {
            // Rounding can put the own estimate ahead, and TIME would then go back at the leader.
            Some((term, time)) if is_current(term) => {
                time.max(Timestamp(own.0.saturating_sub(TIME_OF_DAY_TOLERANCE_MS)))
            }
            _ => own,
        }
    }

    pub(super) fn observe_leader_time(&mut self, term: Term, time: Timestamp) {
        self.time_of_day.leader_time = self.time_of_day.leader_time.max(Some((term, time)));
    }

    /// The wall clock, unless it has not been reported or the cluster version is too low to use it.
    pub(super) fn wall_clock_ms(&self) -> Option<u64> {
        let difference_ms = self.time_of_day.wall_minus_monotonic_ms?;
        let unix_ms = self.clock.monotonic_ms().saturating_add_signed(difference_ms);
        self.log_has_version(ClusterVersion::V6).then_some(unix_ms)
    }

    /// On the leader, the right offset if the one in its log is wrong.
    pub(super) fn offset_due_ms(&self) -> Option<i64> {
        let right_ms = self.wall_clock_ms()?.checked_signed_diff(self.clock.now().0)?;
        let logged_ms = self.logged_offset().map(|logged| logged.offset_ms);
        let current_ms = logged_ms.or(self.cluster.time_offset_ms());
        let is_right = |ms: i64| ms.abs_diff(right_ms) <= TIME_OF_DAY_TOLERANCE_MS;
        (!current_ms.is_some_and(is_right)).then_some(right_ms)
    }

    /// Like a timestamp entry, this one would block reads if a majority of the disks were full.
    pub(super) fn correct_time_of_day(&mut self) {
        if !self.raft.is_leader() {
            return;
        }
        let term = self.raft.current_term();
        if self.time_of_day.logged.is_none_or(|(logged_in, _)| logged_in != term) {
            let unapplied = LoggedOffset::last_in(self.raft.log(), self.time_of_day.reported_index);
            self.time_of_day.logged = Some((term, unapplied));
        }
        if self.majority_can_write() {
            let _retried_at_the_next_input = self.propose_offset_if_due();
        }
    }

    /// Proposes a client's write. A correction that was put off, because a majority of the disks
    /// was full, goes first: the write may hold an absolute deadline.
    pub(super) fn propose_write(&mut self, command: Command) -> Result<EntryId, Refused> {
        self.propose_offset_if_due()?;
        self.raft.propose(command)
    }

    fn propose_offset_if_due(&mut self) -> Result<(), Refused> {
        if let Some(offset_ms) = self.offset_due_ms() {
            let entry = self.propose_control(&Control::SetTimeOffset(offset_ms))?;
            let logged = LoggedOffset { index: entry.index, offset_ms };
            self.time_of_day.logged = Some((entry.term, Some(logged)));
        }
        Ok(())
    }

    /// The clock to execute queries with: [`read_time`](Self::read_time), and the leader's latest
    /// correction of the time of day.
    pub fn read_clock(&self) -> ReadClock {
        let own = self.time_of_day.logged.and_then(|(term, logged)| Some((term, logged?.index)));
        // A later leader may have overwritten the entry.
        let is_current = |(term, _): &(Term, Index)| *term >= self.raft.log().last().term;
        let latest = own.max(self.time_of_day.leader_correction).filter(is_current);
        let correction_index = latest.map_or(0, |(_, index)| index.0);
        ReadClock { now_ms: self.read_time().0, correction_index }
    }

    /// Adds the latest correction to read indexes that do not cover it.
    pub(super) fn attach_correction(&self, outgoing: &mut Vec<GatewayMessage>) {
        let Some(LoggedOffset { index, .. }) = self.logged_offset() else { return };
        let is_lower = |message: &GatewayMessage| match message {
            GatewayMessage::ReadAnswer { read_index, .. } => *read_index < index,
            _ => false,
        };
        if outgoing.iter().any(is_lower) {
            outgoing.push(GatewayMessage::correction(self.raft.current_term(), index));
        }
    }

    pub(super) fn observe_correction(&mut self, term: Term, index: Index) {
        let latest = &mut self.time_of_day.leader_correction;
        *latest = (*latest).max(Some((term, index)));
    }

    fn logged_offset(&self) -> Option<LoggedOffset> {
        let (term, logged) = self.time_of_day.logged?;
        logged.filter(|_| term == self.raft.current_term())
    }
}
