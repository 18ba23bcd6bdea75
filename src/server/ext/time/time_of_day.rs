//! Keeps the replicated time of day equal to the leader's wall clock.
//!
//! The time of day is log time plus an offset. A leader that finds the offset wrong
//! appends a [`Control`] entry with the right one. That happens after its wall clock has stepped,
//! and after an election if the previous leader's was different. The entry precedes the writes that
//! the leader accepts from then on. Of the reads, only those that depend on the time of day wait
//! for it, so that the others continue while it cannot commit.
//!
//! A follower's estimate of log time lags by the time that its last entry took to arrive, which is
//! long after a restart or a pause. So the leader sends its log time along with each read index,
//! and the follower computes TTL and TIME from that.

use super::Time;
use crate::config::limits::TIME_OF_DAY_TOLERANCE_MS;
use crate::kv::cluster::Control;
use crate::raft::Refused;
use crate::raft::log::Log;
use crate::raft::types::{Index, Term, Timestamp};
use crate::server::Server;
use crate::server::ext::upgrade::last_control;
use crate::server::gateway::message::PeerMessage;

/// An entry that sets the offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LoggedOffset {
    index: Index,
    offset_ms: i64,
}

impl LoggedOffset {
    /// The last such entry after the index `after`.
    fn last_in(log: &Log, after: Index) -> Option<LoggedOffset> {
        last_control(log, after, |index, control| match control {
            Control::SetTimeOffset(offset_ms) => Some(LoggedOffset { index, offset_ms }),
            _ => None,
        })
    }
}

impl Time {
    /// On a follower whose log clock reads `own`, the log time to execute queries at.
    pub(in crate::server) fn read_time(&self, own: Timestamp, log: &Log) -> Timestamp {
        match self.leader_time {
            // Rounding can put this server's estimate ahead, and TIME would then go back at the
            // leader.
            Some((term, time)) if term >= log.last().term => {
                time.max(Timestamp(own.0.saturating_sub(TIME_OF_DAY_TOLERANCE_MS)))
            }
            _ => own,
        }
    }

    /// Adds the latest correction of the current `term` to read indexes that do not cover it.
    pub(in crate::server) fn attach_correction(&self, outgoing: &mut Vec<PeerMessage>, term: Term) {
        let Some(LoggedOffset { index, .. }) = self.logged_in(term) else { return };
        let is_lower = |message: &PeerMessage| match message {
            PeerMessage::ReadIndexReply { read_index, .. } => *read_index < index,
            _ => false,
        };
        if outgoing.iter().any(is_lower) {
            outgoing.push(PeerMessage::TimeCorrection { term, index });
        }
    }

    pub(in crate::server) fn note_correction(&mut self, term: Term, index: Index) {
        self.correction = self.correction.max(Some((term, index)));
    }

    fn logged_in(&self, current_term: Term) -> Option<LoggedOffset> {
        let (term, logged) = self.logged?;
        logged.filter(|_| term == current_term)
    }

    fn set_logged(&mut self, term: Term, logged: Option<LoggedOffset>) {
        self.logged = Some((term, logged));
        if let Some(LoggedOffset { index, .. }) = logged {
            self.note_correction(term, index);
        }
    }
}

impl Server {
    /// On the leader, the offset to append if the one in its log is out of date.
    pub(in crate::server) fn offset_due_ms(&self) -> Option<i64> {
        let now = self.read_clocks();
        let right_ms = now.wall_ms?.checked_signed_diff(now.log.0)?;
        let logged = self.time.logged_in(self.raft.current_term());
        let current_ms = logged.map(|it| it.offset_ms).or(self.cluster.time_offset_ms());
        let is_right = |ms: i64| ms.abs_diff(right_ms) <= TIME_OF_DAY_TOLERANCE_MS;
        (!current_ms.is_some_and(is_right)).then_some(right_ms)
    }

    /// Like a timestamp entry, this one would block reads if a majority of the disks were full. It
    /// is then put off until a write is proposed.
    pub(in crate::server) fn correct_time_of_day(&mut self) {
        if !self.raft.is_leader() {
            return;
        }
        let term = self.raft.current_term();
        if self.time.logged.is_none_or(|(logged_in, _)| logged_in != term) {
            let unapplied = LoggedOffset::last_in(self.raft.log(), self.time.reported_index);
            self.time.set_logged(term, unapplied);
        }
        if self.majority_can_write() {
            let _retried_at_the_next_input = self.propose_offset_if_due();
        }
    }

    pub(in crate::server) fn propose_offset_if_due(&mut self) -> Result<(), Refused> {
        if let Some(offset_ms) = self.offset_due_ms() {
            let entry = self.propose_control(&Control::SetTimeOffset(offset_ms))?;
            self.time.set_logged(entry.term, Some(LoggedOffset { index: entry.index, offset_ms }));
        }
        Ok(())
    }
}
