//! Staggering snapshots across the cluster. Not in the paper.
//!
//! All servers have the same log and the same thresholds, so they would all take a snapshot at the
//! same moment, and every write would wait for a busy disk. Whenever their schedules may be
//! aligned, each server therefore scales its thresholds once: of three servers, the first waits for
//! the full interval, the second for a third of it, and the third for two thirds. After that all
//! use the full interval.
//!
//! Servers may be aligned when they start without a snapshot or with nothing after it (as from a
//! backup), and after a requested snapshot, which was probably requested on all of them. A follower
//! that installs a snapshot is aligned with the leader, and counts the leader as the first.

use crate::raft::log::Log;
use crate::raft::quorum::Membership;
use crate::raft::types::{ServerId, SnapshotId};

/// The fraction of the snapshot interval after which a server takes its next snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Stagger {
    numerator: u64,
    denominator: u64,
}

impl Stagger {
    pub(super) const FULL: Stagger = Stagger { numerator: 1, denominator: 1 };

    /// The fraction for `id` when `first`, by default the lowest id, waits for the full interval.
    pub(super) fn new(first: Option<ServerId>, id: ServerId, membership: &Membership) -> Stagger {
        let position = |server| membership.servers().take_while(|other| *other < server).count();
        let count = membership.servers().count().max(1);
        let offset = (position(id) + count - first.map_or(0, position)) % count;
        let numerator = if offset == 0 { count } else { offset };
        Stagger { numerator: numerator as u64, denominator: count as u64 }
    }

    pub(super) fn at_start(id: ServerId, log: &Log, newest: SnapshotId) -> Stagger {
        let may_be_aligned = newest == SnapshotId::NONE || log.last_index() == log.base().index;
        if may_be_aligned { Stagger::new(None, id, log.membership()) } else { Stagger::FULL }
    }

    /// This fraction of a threshold, but at least 1.
    pub(super) fn scale(self, threshold: u64) -> u64 {
        if self.numerator == self.denominator {
            return threshold;
        }
        (threshold / self.denominator * self.numerator).max(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn percentages(first: Option<u32>, ids: [u32; 3]) -> [u64; 3] {
        let membership = Membership::new(ids.map(ServerId));
        ids.map(|id| Stagger::new(first.map(ServerId), ServerId(id), &membership).scale(100))
    }

    #[test]
    fn snapshots_are_staggered_evenly() {
        assert_eq!(percentages(None, [1, 2, 3]), [100, 33, 66]);
        assert_eq!(percentages(None, [4, 7, 200]), [100, 33, 66], "ids need not be consecutive");
        assert_eq!(percentages(Some(2), [1, 2, 3]), [66, 100, 33]);
        let alone = Membership::new([ServerId(5)]);
        assert_eq!(Stagger::new(None, ServerId(5), &alone).scale(u64::MAX), u64::MAX);
    }

    #[test]
    fn a_scaled_threshold_is_at_least_one() {
        let membership = Membership::new([1, 2, 3].map(ServerId));
        assert_eq!(Stagger::new(None, ServerId(2), &membership).scale(1), 1);
    }
}
