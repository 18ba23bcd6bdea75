//! Fast failover: a follower campaigns soon after its leader's connection closes.
//!
//! When a process is killed, the operating system closes its sockets at once, long before an
//! election timeout elapses. The follower then stops treating the leader as live, so that it can
//! vote, and schedules a fast retry.
//!
//! A false alarm is harmless. A leader that is alive reconnects, and meanwhile the servers that
//! still hear from it reject the pre-vote. A power failure or a partition closes no socket and is
//! detected by the ordinary timeout.

use crate::raft::event::Event;
use crate::raft::types::ServerId;
use crate::raft::{Raft, Role};

impl Raft {
    /// Reacts to the end of the newest connection from `peer`.
    pub(super) fn fail_over_if_leader(&mut self, peer: ServerId) {
        if let Role::Follower(follower) = &mut self.role
            && follower.leader == Some(peer)
        {
            follower.heard_ago_ticks = None;
            self.record(Event::LostLeader { leader: peer });
            self.fast_retry();
        }
    }
}
