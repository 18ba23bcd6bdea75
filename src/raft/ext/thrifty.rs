//! Thrifty replication: under load, new entries go at once only to a bare majority.
//!
//! A leader of three servers needs one follower to commit. Sending to the second at the same time
//! helps if another server is slow, but costs one more message, fsync and acknowledgement per
//! commit. So while commits are frequent (`Options::quick_commits`), the remaining followers get
//! their entries in one batch per tick. The term is from Moraru et al., "There Is More Consensus in
//! Egalitarian Parliaments".
//!
//! The majority consists of the servers with the most entries on disk. If one of them hangs,
//! commits stall until the next tick. The other followers then get all entries, overtake it and
//! take its place. If its connection closes, that happens at once.
//!
//! A follower that lacks committed entries cannot win an election (§5.4.1). If it times out first,
//! its pre-vote prompts a better candidate to campaign (`fast_retry`).
//!
//! A caller can also batch entries for the majority, for a much shorter time: `can_batch_entries`.

use std::cmp::Reverse;

use crate::raft::progress::Mode;
use crate::raft::types::ServerId;
use crate::raft::{Leader, Raft, Role};

/// A batch of this size is sent without waiting for the tick. A larger one would save little and
/// cause a burst of work on the follower.
const DEFERRED_BYTES_MAX: u64 = 256 * 1024;

/// How often the commit index advances.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::raft) struct CommitRate {
    this_tick: u32,
    last_tick: u32,
}

impl CommitRate {
    pub(in crate::raft) fn count(&mut self) {
        self.this_tick += 1;
    }

    pub(super) fn tick(&mut self) {
        self.last_tick = std::mem::take(&mut self.this_tick);
    }
}

impl Raft {
    /// Lets the first batch after each tick go to every follower.
    pub(super) fn tick_thrifty(&mut self) {
        let Role::Leader(leader) = &mut self.role else { return };
        for progress in leader.progress.values_mut() {
            progress.may_get_entries = true;
        }
    }

    /// Whether the caller may delay new entries for this follower until the next input. An input is
    /// sure to come soon: the end of the leader's own write, or the follower's acknowledgement.
    pub(crate) fn can_batch_entries(&self, follower: ServerId) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        self.is_writing()
            && leader.progress.get(&follower).is_some_and(|it| it.in_flight_bytes() > 0)
            && !self.needs_heartbeat_ack(leader, follower)
    }

    /// Whether this follower's unsent entries can wait for the next tick.
    pub(in crate::raft) fn defers_entries(&self, leader: &Leader, follower: ServerId) -> bool {
        let progress = &leader.progress[&follower];
        let is_urgent = progress.may_get_entries
            || progress.has_waiting_clients()
            || leader.is_transferring_to(follower);
        if is_urgent || self.commit_rate.last_tick < self.options.quick_commits {
            return false;
        }
        // Reachable servers rank first, then those with more on disk. The leader wins ties, because
        // it writes the entries anyway.
        let rank = |server| match leader.progress.get(&server) {
            None => (true, self.durable.index(), true, Reverse(server)),
            Some(it) => {
                let is_reachable = self.is_connected(server) && it.mode == Mode::Stream;
                (is_reachable, it.match_index, false, Reverse(server))
            }
        };
        let last_sent = progress.next_index.previous();
        self.log.bytes_between(last_sent, self.log.last_index()) < DEFERRED_BYTES_MAX
            && rank(follower) < self.log.membership().majority_value(rank)
    }
}
