//! Keeps an entry that arrives late from setting log time back at a failover.
//!
//! A follower's log clock counts from the moment it stores an entry. If that entry waited in a
//! socket for seconds, and the follower is elected, every key would get those seconds back. So the
//! follower remembers by how much the entry lowered its estimate, and adds that if it is elected.
//!
//! A follower cannot tell a late entry from a clock of its own that runs fast. Two rules make that
//! harmless:
//!
//! - An entry that may set a deadline resets the amount to 0. Drift from before a key was written
//!   therefore never counts against that key.
//! - The amount shrinks as the leader's timestamps advance, faster than real clocks drift apart.

use super::Time;
use crate::kv::request::encoding;
use crate::raft::Raft;
use crate::raft::log::Log;
use crate::raft::types::{EntryId, Index, Payload, Timestamp};
use crate::server::clock::LogClock;

/// Shorter delays are ignored, so that a follower does not decode entries for ordinary jitter.
const LATE_MS_MIN: u64 = 20;

/// The amount shrinks by 1 ms for this many milliseconds between two timestamps.
const DRIFT_DIVISOR: u64 = 16;

/// A longer command is not decoded, and counts as one that may set a deadline.
const DECODED_BYTES_MAX: usize = 256 * 1024;

impl Time {
    /// Call after the log clock has observed the entries after `previous`, and reads `now`.
    pub(super) fn observe_lateness(
        &mut self,
        raft: &Raft,
        previous: EntryId,
        before: &LogClock,
        now: Timestamp,
    ) {
        let gap_ms = raft.last_timestamp().0.saturating_sub(before.last_timestamp.0);
        let late_ms = (before.now().0.saturating_add(self.late_ms))
            .saturating_sub(now.0)
            .saturating_sub(gap_ms.div_ceil(DRIFT_DIVISOR));
        let counts =
            late_ms >= LATE_MS_MIN && !raft.is_leader() && adds_no_deadline(raft.log(), previous);
        self.late_ms = if counts { late_ms } else { 0 };
    }
}

/// Whether the log continues after `previous`, and only with entries that set no deadline.
fn adds_no_deadline(log: &Log, previous: EntryId) -> bool {
    // Before the first entry, the log clock shows this server's own wall clock.
    previous.index > Index::ZERO
        && log.term_at(previous.index) == Some(previous.term)
        && !(previous.index.next().0..=log.last_index().0)
            .any(|index| may_set_deadline(log.payload_at(Index(index))))
}

/// Whether applying an entry can create a deadline. Moving one to another key does not count.
pub(crate) fn may_set_deadline(payload: &Payload) -> bool {
    let Payload::Command(bytes) = payload else { return false };
    if bytes.len() > DECODED_BYTES_MAX {
        return !encoding::is_user_change(&bytes.0);
    }
    let proposal = encoding::decode_untagged(&bytes.0);
    proposal.is_some_and(|it| it.statements().iter().any(|it| it.action.may_set_deadline()))
}
