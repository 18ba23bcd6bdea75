//! Narrow read fan-out: reads in quick succession contact only a bare majority.
//!
//! ReadIndex needs heartbeat acks from a majority, and any further ack is wasted work. But the
//! leader learns which followers are fast and alive only by contacting all of them. So the first
//! read after a pause goes to all followers, and reads soon after it go only to the fastest.
//!
//! If a read is still waiting after a full tick, all followers are contacted, and those that reply
//! rank first from then on.

use std::cmp::Reverse;

use crate::raft::message::HeartbeatSeq;
use crate::raft::progress::Mode;
use crate::raft::types::ServerId;
use crate::raft::{Leader, Raft, Role};

/// For how long after a confirmed read the ranking of the followers is trusted.
const NARROW_TICKS: u32 = 2;

/// The leader's state for choosing which followers a read contacts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::raft) struct ReadFanout {
    narrow_ticks_left: u32,
    /// The highest sequence number that a read was waiting for at the last tick.
    seq_at_last_tick: HeartbeatSeq,
}

impl ReadFanout {
    /// Called when a read is confirmed, which shows that the ranking is current.
    pub(in crate::raft) fn narrow(&mut self) {
        self.narrow_ticks_left = NARROW_TICKS;
    }
}

impl Raft {
    pub(super) fn tick_read_fanout(&mut self, is_heartbeat: bool) {
        let Role::Leader(leader) = &mut self.role else { return };
        if is_heartbeat && leader.read_fanout.narrow_ticks_left > 0 {
            // Heartbeats go to all followers. With a new number, their acks refresh the ranking.
            leader.heartbeat_seq = leader.heartbeat_seq.next();
        }
        let last = leader.read_fanout.clone();
        leader.read_fanout = ReadFanout {
            narrow_ticks_left: last.narrow_ticks_left.saturating_sub(1),
            seq_at_last_tick: leader.seq_needed_by_reads(),
        };
        // The followers that were contacted may be down, so try all of them.
        if leader.reads.front().is_some_and(|read| read.heartbeat_seq <= last.seq_at_last_tick) {
            for progress in leader.progress.values_mut() {
                progress.ack_due = true;
            }
        }
    }

    /// Whether the leader and the followers that outrank this one are a majority without it.
    pub(in crate::raft) fn reads_skip(&self, leader: &Leader, follower: ServerId) -> bool {
        if leader.read_replicas.contains(&follower) {
            return true; // its ack confirms nothing
        }
        // Connected followers rank first, then those with the newest ack, the fastest, those that
        // are streaming, and the lowest id.
        let rank = |server: ServerId| {
            let progress = &leader.progress[&server];
            let ack = (progress.acked_seq, Reverse(progress.acked_after));
            (self.is_connected(server), ack, progress.mode == Mode::Stream, Reverse(server))
        };
        let is_preferred = |server| server == self.id || rank(server) > rank(follower);
        leader.read_fanout.narrow_ticks_left > 0 && self.log.membership().has_majority(is_preferred)
    }
}
