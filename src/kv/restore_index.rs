//! Where the log of a restored cluster begins.
//!
//! Versions are log indexes, and clients may remember those of the backup's cluster, and of any
//! lost cluster that was restored from the same backup before. A restore cannot know which indexes
//! those have used. So it skips a fixed gap, and then a pseudo-random part of another, which makes
//! an overlap with an earlier restore unlikely.

use super::digest::{Digest, Kind};
use crate::limits::RESTORE_INDEX_GAP;

/// Earlier versions continued right after the gap, so their clusters may have used these indexes.
const USED_BY_EARLIER_RESTORES: u64 = RESTORE_INDEX_GAP / 100;

/// The index after which a restored cluster continues: between one and two gaps after the backup.
/// `seed` must be equal on all of its servers, and differ from that of every other restore.
pub fn restore_index(backup_index: u64, seed: &[u8]) -> u64 {
    let lowest = backup_index + RESTORE_INDEX_GAP + USED_BY_EARLIER_RESTORES;
    let span = RESTORE_INDEX_GAP - 2 * USED_BY_EARLIER_RESTORES;
    lowest + Digest::of(Kind::Cluster).number(backup_index).bytes(seed).value() % span
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::FEED_AHEAD_ENTRIES_MAX;

    #[test]
    fn restores_with_different_seeds_are_far_apart() {
        let index = |number: u32| restore_index(1000, format!("blue-{number}").as_bytes());
        let mut indexes: Vec<u64> = (0..20).map(index).collect();
        indexes.extend([1000, 1000 + RESTORE_INDEX_GAP]);
        indexes.sort_unstable();
        assert_eq!(indexes[..2], [1000, 1000 + RESTORE_INDEX_GAP]);
        assert!(indexes.windows(2).all(|two| two[1] - two[0] > FEED_AHEAD_ENTRIES_MAX));
    }

    /// JavaScript and Lua hold integers below 2^53 exactly.
    #[test]
    fn thousands_of_restores_of_restores_stay_exact_in_a_double() {
        let next = |index, number: u32| restore_index(index + 1_000_000, &number.to_le_bytes());
        assert!((0..4000).fold(0, next) < 1 << 53);
    }

    /// The servers of one cluster may be restored by different versions.
    #[test]
    fn the_index_for_a_seed_never_changes() {
        assert_eq!(restore_index(7, b"blue"), 1_161_967_772_746);
    }
}
