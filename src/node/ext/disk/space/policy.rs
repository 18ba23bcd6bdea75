//! Decides, from numbers alone, how the remaining disk space is used.
//!
//! The journal never gets all of it. One more snapshot must fit, because that is how the log is
//! freed, and a reserve is kept for writes that free space. The journal always gets a little: when
//! no snapshot fits, deletions make the next one smaller. That gives three levels:
//!
//! ```text
//!   0        needed for a snapshot      + the reserve                the limit
//!   |--------- none (*) ----------------|------- low -----|------ ample -------|
//! ```
//!
//! (*) once the journal has used up what it had reserved.

use std::time::Duration;

use crate::server::gateway::Level;

/// The interval between checks while space may run out.
pub const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The interval while space is plentiful. Only other programs could use it up sooner, and they
/// cannot take what the journal has reserved.
const SLOW_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Space is plentiful if it is this many times what a snapshot and the reserve need.
const PLENTIFUL_FACTOR: u64 = 8;

/// A snapshot for lack of space must free one part in this many of the reserve.
const FREED_DIVISOR: u64 = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Free {
    /// Under the quota or on the disk, whichever is less.
    pub bytes: u64,
    /// On the disk. The journal's minimum comes from here: a server that starts over its quota must
    /// still store terms, or no leader could be elected to delete anything.
    pub on_disk_bytes: u64,
    /// The system has refused an allocation, whatever it reports as free. A per-user quota shows
    /// only in this way.
    pub is_refused: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Needs {
    /// An upper bound on the next snapshot: the last one plus the log since, or the store if that
    /// has grown by more (as with SETRANGE and COPY).
    pub snapshot_bytes: u64,
    /// The log that the next snapshot would free; 0 if it holds only timestamps.
    pub log_bytes: u64,
    /// By how much the next snapshot may be smaller than the last; `u64::MAX` if unknown.
    pub deleted_bytes: u64,
    /// The reserve for writes that free space.
    pub reserve_bytes: u64,
    /// What the journal must have reserved in any case. While the cluster refuses growing writes,
    /// this is enough for deletions. While it accepts them, because other servers have space, it is
    /// only enough for terms and votes: a server that filled its snapshot's space with such writes
    /// could later not even receive a smaller snapshot.
    pub journal_bytes: u64,
    /// The space for one deletion.
    pub deletion_bytes: u64,
}

/// What follows from the remaining space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Decision {
    /// The level to report to the server.
    pub level: Level,
    /// What the journal may still reserve.
    pub budget_bytes: u64,
    /// The log at which an ordinary snapshot of a large store is due at the latest.
    pub log_bytes_max: u64,
    /// A snapshot would free space that is needed.
    pub wants_snapshot: bool,
    /// The next check is due after this much log has been written, or after `check_after`.
    pub check_after_bytes: u64,
    /// See `check_after_bytes`.
    pub check_after: Duration,
}

/// `reserved_bytes` is what the journal has already reserved. `previous` adds hysteresis: returning
/// to `Ample` takes clearly more space than leaving it.
pub fn decide(free: Free, needs: Needs, reserved_bytes: u64, previous: Level) -> Decision {
    let beyond_snapshot = free.bytes.saturating_sub(needs.snapshot_bytes);
    let journal_lacks = needs.journal_bytes.saturating_sub(reserved_bytes);
    let budget_bytes = beyond_snapshot.max(journal_lacks.min(free.on_disk_bytes));

    let hysteresis = if previous == Level::Ample { 0 } else { needs.reserve_bytes / 4 };
    let is_exhausted = free.is_refused && reserved_bytes < needs.deletion_bytes;
    let is_low = beyond_snapshot < needs.reserve_bytes + hysteresis || is_exhausted;
    let level = Level::of(is_low, reserved_bytes, needs.deletion_bytes);

    let needed_bytes = needs.snapshot_bytes + needs.reserve_bytes;
    let is_nearly_low = free.bytes < 2 * needed_bytes;
    // A large store's log leaves half of its space for the writes during the snapshot. Each byte of
    // log counts twice, because it may also enlarge that snapshot.
    let log_bytes_max = (needs.log_bytes + beyond_snapshot / 2) / 2;
    let frees_much = needs.log_bytes >= beyond_snapshot.min(free.bytes / 4);
    // A few small entries, such as the ticks of lease time, are not worth rewriting the store.
    let freed_bytes = needs.log_bytes.saturating_add(needs.deleted_bytes);
    let frees_enough = level == Level::None || freed_bytes >= needs.reserve_bytes / FREED_DIVISOR;
    let wants_snapshot =
        needs.log_bytes > 0 && frees_enough && (is_low || is_nearly_low && frees_much);

    let (check_after_bytes, check_after) = if free.bytes / PLENTIFUL_FACTOR > needed_bytes {
        (free.bytes / (8 * PLENTIFUL_FACTOR), SLOW_CHECK_INTERVAL)
    } else {
        (needs.reserve_bytes / 8, CHECK_INTERVAL)
    };
    Decision { level, budget_bytes, log_bytes_max, wants_snapshot, check_after_bytes, check_after }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NEEDS: Needs = Needs {
        snapshot_bytes: 100,
        log_bytes: 50,
        deleted_bytes: 0,
        reserve_bytes: 40,
        journal_bytes: 10,
        deletion_bytes: 4,
    };

    /// Without a quota.
    fn with_free(bytes: u64, needs: Needs, reserved_bytes: u64, previous: Level) -> Decision {
        let free = Free { bytes, on_disk_bytes: bytes, is_refused: false };
        decide(free, needs, reserved_bytes, previous)
    }

    /// S35: space goes first to all writes, then to those that free space, and never to either at
    /// the expense of a snapshot.
    #[test]
    fn a_snapshot_always_fits() {
        for free in 0..300 {
            let Decision { level, budget_bytes, .. } = with_free(free, NEEDS, 10, Level::Ample);
            assert!(budget_bytes + NEEDS.snapshot_bytes <= free.max(NEEDS.snapshot_bytes));
            let expected = if free < 140 { Level::Low } else { Level::Ample };
            assert_eq!(level, expected, "free {free}");
            // A reservation too small for a deletion counts as none.
            for reserved in 0..4 {
                let level = with_free(free, NEEDS, reserved, Level::Ample).level;
                assert_eq!(level == Level::None, free < 140, "free {free}");
            }
        }
    }

    #[test]
    fn space_that_the_system_refuses_is_not_free() {
        for (reserved_bytes, level) in [(10, Level::Ample), (3, Level::None)] {
            let free = Free { bytes: 1000, on_disk_bytes: 1000, is_refused: true };
            let decision = decide(free, NEEDS, reserved_bytes, Level::Ample);
            assert_eq!((decision.level, decision.wants_snapshot), (level, level == Level::None));
            assert!(decision.budget_bytes > 0, "the allocation is retried");
        }
    }

    #[test]
    fn deletions_get_space_even_if_no_snapshot_fits() {
        for free in 0..100 {
            assert_eq!(with_free(free, NEEDS, 0, Level::None).budget_bytes, free.min(10));
            assert_eq!(with_free(free, NEEDS, 10, Level::Low).budget_bytes, 0);
        }
    }

    #[test]
    fn the_level_does_not_flap_at_the_threshold() {
        assert_eq!(with_free(140, NEEDS, 10, Level::Low).level, Level::Low);
        assert_eq!(with_free(150, NEEDS, 10, Level::Low).level, Level::Ample);
    }

    #[test]
    fn a_snapshot_is_requested_early_but_only_if_it_frees_space() {
        assert!(with_free(139, NEEDS, 10, Level::Ample).wants_snapshot);
        assert!(with_free(180, NEEDS, 10, Level::Ample).wants_snapshot);
        assert!(!with_free(280, NEEDS, 10, Level::Ample).wants_snapshot);
        let nothing_new = Needs { log_bytes: 0, ..NEEDS };
        assert!(!with_free(10, nothing_new, 10, Level::Low).wants_snapshot);
        let one_entry = Needs { log_bytes: 1, ..NEEDS };
        assert!(!with_free(139, one_entry, 10, Level::Low).wants_snapshot);
        assert!(with_free(139, one_entry, 0, Level::None).wants_snapshot);
        let deletion = Needs { deleted_bytes: 30, ..one_entry };
        assert!(with_free(139, deletion, 10, Level::Low).wants_snapshot);
    }

    #[test]
    fn a_large_store_gets_its_snapshot_long_before_writes_are_refused() {
        for free in [12_000, 15_000, 20_000, 25_000] {
            let at = |log_bytes: u64| {
                let snapshot_bytes = 10_000 + log_bytes;
                let needs = Needs { snapshot_bytes, log_bytes, ..NEEDS };
                with_free(free - log_bytes, needs, 10, Level::Ample)
            };
            let due_at = at(0).log_bytes_max;
            assert_eq!((at(due_at).log_bytes_max, at(due_at).wants_snapshot), (due_at, false));
            let late = at(due_at * 3 / 2);
            assert_eq!((late.level, late.wants_snapshot), (Level::Ample, true), "free {free}");
        }
    }
}
