//! Where the log of a restored cluster begins.
//!
//! Versions are log indexes, and clients may remember those of the backup's cluster, and of any
//! lost cluster that was restored from the same backup before. A restore cannot know which indexes
//! those have used. So it skips a fixed gap, and then a pseudo-random part of another, which makes
//! an overlap with an earlier restore unlikely.
//!
//! The same command on the same backup gives the same index, though. So the first leader moves the
//! indexes that clients see once more, by its clock: see [`Backup::fresh_index`].

use super::digest::{Digest, Kind};
use crate::config::limits::RESTORE_INDEX_GAP;

/// Earlier versions continued right after the gap, so their clusters may have used these indexes.
const USED_BY_EARLIER_RESTORES: u64 = RESTORE_INDEX_GAP / 100;

/// The indexes that a cluster is assumed to use at most, on average. At this rate an index from the
/// clock has at most 14 digits until 2055, so a script can convert it to a string without rounding.
const INDEXES_PER_MS: u64 = 100;

/// The start of 2024, when an index from the clock was 0.
const EPOCH_UNIX_MS: u64 = 1_704_067_200_000;

/// A clock that gives a higher index is wrong. JavaScript and Lua need indexes below 2^53.
const CLOCK_INDEX_MAX: u64 = 1 << 50;

/// The error of a backup's time of day that is tolerated.
const BACKUP_TIME_ERROR_MS: u64 = 1000;

/// The age of a backup counts modulo this, which is three years, in case a clock is far off.
const AGE_MS_MAX: u64 = 10 * RESTORE_INDEX_GAP / INDEXES_PER_MS;

/// The backup that a cluster was restored from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Backup {
    /// The time of its last entry.
    pub(crate) unix_ms: u64,
    /// The new cluster takes the place of the backup's cluster, and is not a copy beside it.
    pub(crate) is_replaced: bool,
}

impl Backup {
    /// The index that clients see next. It is higher than `restored_index`, which they see now.
    ///
    /// A cluster that replaces another continues at an index that follows from the time alone. That
    /// is above all indexes of the clusters before it, whichever backups they were restored from,
    /// provided that this backup was not ahead of the clock. Copies may start at the same moment,
    /// so they keep their pseudo-random distance and add the age of the backup.
    pub(crate) fn fresh_index(self, restored_index: u64, now_unix_ms: u64) -> u64 {
        let index_at = |ms: u64| ms.saturating_sub(EPOCH_UNIX_MS).saturating_mul(INDEXES_PER_MS);
        let clock_index = index_at(now_unix_ms);
        if self.is_replaced
            && restored_index <= index_at(self.unix_ms.saturating_add(BACKUP_TIME_ERROR_MS))
            && (restored_index + 1..CLOCK_INDEX_MAX).contains(&clock_index)
        {
            return clock_index;
        }
        let age_ms = now_unix_ms.abs_diff(self.unix_ms) % AGE_MS_MAX;
        // `restore --replace` may have left no gap: see `StateMachine::keep_visible_index`.
        let gap = if self.is_replaced { RESTORE_INDEX_GAP } else { 1 };
        restored_index + gap + age_ms * INDEXES_PER_MS
    }
}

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
    use crate::config::limits::FEED_AHEAD_ENTRIES_MAX;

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

    const MONDAY_MS: u64 = 1_800_000_000_000;
    const DAY_MS: u64 = 86_400_000;

    #[test]
    fn a_later_replacement_has_higher_indexes_whatever_its_backup_and_name() {
        let fresh = |backup_ms, restored_index, now_ms| {
            Backup { unix_ms: backup_ms, is_replaced: true }.fresh_index(restored_index, now_ms)
        };
        let first = fresh(MONDAY_MS, 2 * RESTORE_INDEX_GAP, MONDAY_MS + DAY_MS);
        let of_the_first = fresh(MONDAY_MS + 2 * DAY_MS, first + 5000, MONDAY_MS + 3 * DAY_MS);
        let older = fresh(MONDAY_MS - DAY_MS, RESTORE_INDEX_GAP, MONDAY_MS + 4 * DAY_MS);
        assert!(first + 1_000_000_000 < of_the_first && of_the_first + 1_000_000_000 < older);
        assert!(older < 10_u64.pow(14));
    }

    #[test]
    fn no_clock_leads_back_to_used_indexes_or_beyond_a_double() {
        let restored_index = 20 * RESTORE_INDEX_GAP;
        for now_ms in [5000, MONDAY_MS - DAY_MS, MONDAY_MS, MONDAY_MS + DAY_MS, u64::MAX - 1000] {
            for (is_replaced, gap) in [(true, RESTORE_INDEX_GAP), (false, 1)] {
                let backup = Backup { unix_ms: MONDAY_MS, is_replaced };
                let [one, other] =
                    [0, 1000].map(|it| backup.fresh_index(restored_index, now_ms + it));
                assert!((restored_index + gap..1 << 50).contains(&one), "{now_ms}");
                assert_eq!(one.abs_diff(other), 1000 * INDEXES_PER_MS, "{now_ms}");
            }
        }
    }

    /// The servers of one cluster may be restored by different versions.
    #[test]
    fn the_index_for_a_seed_never_changes() {
        assert_eq!(restore_index(7, b"blue"), 1_161_967_772_746);
    }
}
