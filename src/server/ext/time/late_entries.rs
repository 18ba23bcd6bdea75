//! Keeps an entry that arrives late from setting [log time](super::clock) back at a failover.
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

use super::Server;
use crate::kv::request::encoding;
use crate::raft::log::Log;
use crate::raft::types::{EntryId, Index, Payload, Timestamp};

/// Shorter delays are ignored, so that a follower does not decode entries for ordinary jitter.
const LATE_MS_MIN: u64 = 20;

/// The amount shrinks by 1 ms for this many milliseconds between two timestamps.
const DRIFT_DIVISOR: u64 = 16;

/// A longer command is not decoded, and counts as one that may set a deadline.
const DECODED_BYTES_MAX: usize = 256 * 1024;

/// How late the last entry in the log is known to have arrived.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Lateness {
    last: EntryId,
    timestamp: Timestamp,
    pub(super) late_ms: u64,
}

impl Lateness {
    pub(super) fn new(log: &Log) -> Lateness {
        Lateness { last: log.last(), timestamp: log.last_timestamp(), late_ms: 0 }
    }
}

impl Server {
    /// Call after the log clock has observed the log. `before` is what it read until then.
    pub(super) fn observe_lateness(&mut self, before: Timestamp) {
        let log = self.raft.log();
        if log.last() == self.lateness.last {
            return;
        }
        let previous = std::mem::replace(&mut self.lateness, Lateness::new(log));
        let gap_ms = log.last_timestamp().0.saturating_sub(previous.timestamp.0);
        let late_ms = (before.0.saturating_add(previous.late_ms))
            .saturating_sub(self.clock.now().0)
            .saturating_sub(gap_ms.div_ceil(DRIFT_DIVISOR));
        if late_ms >= LATE_MS_MIN && !self.raft.is_leader() && adds_no_deadline(log, previous.last)
        {
            self.lateness.late_ms = late_ms;
        }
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
