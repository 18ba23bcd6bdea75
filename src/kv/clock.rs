//! The two replicated clocks that deadlines refer to.
//!
//! A duration (`EX`, `EXPIRE`) becomes a deadline in *log time*, which never steps. An absolute
//! deadline (`EXAT`, `EXPIREAT`) stays a *time of day*: log time plus an offset, which the leader
//! adjusts whenever the sum differs from its wall clock. Correcting a wall clock therefore moves
//! the absolute deadlines, and only those. Until an offset is set, all deadlines are in log time.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use self::StoredDeadline::{LogTime, TimeOfDay};

/// Times have 63 bits.
const MS_MAX: u64 = i64::MAX.cast_unsigned();

/// Marks a time of day in an encoded deadline.
const TIME_OF_DAY_BIT: u64 = 1 << 63;

/// When a key expires, in milliseconds on one of the two clocks.
///
/// Rows, snapshots, the state hash and the index of deadlines hold it as a `u64`. That number sorts
/// like this type, so each clock has a range of its own in the index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(from = "u64", into = "u64")]
pub(in crate::kv) enum StoredDeadline {
    LogTime(u64),
    TimeOfDay(u64),
}

impl StoredDeadline {
    /// The time on its own clock.
    pub(in crate::kv) fn ms(self) -> u64 {
        let (LogTime(ms) | TimeOfDay(ms)) = self;
        ms
    }

    pub(in crate::kv) fn is_time_of_day(self) -> bool {
        matches!(self, TimeOfDay(_))
    }
}

impl From<StoredDeadline> for u64 {
    #[inline]
    fn from(deadline: StoredDeadline) -> u64 {
        match deadline {
            LogTime(ms) => ms,
            TimeOfDay(ms) => ms | TIME_OF_DAY_BIT,
        }
    }
}

impl From<u64> for StoredDeadline {
    #[inline]
    fn from(bits: u64) -> StoredDeadline {
        if bits & TIME_OF_DAY_BIT == 0 { LogTime(bits) } else { TimeOfDay(bits & MS_MAX) }
    }
}

/// A reading of both clocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::kv) struct Clock {
    /// Log time: the highest timestamp applied.
    pub(in crate::kv) log_ms: u64,
    /// The time of day minus log time.
    pub(in crate::kv) offset_ms: Option<i64>,
    /// The index of the entry that first set the offset.
    pub(in crate::kv) offset_since: Option<u64>,
}

impl Clock {
    /// The same clock at log time `log_ms`, unless that is earlier.
    pub(in crate::kv) fn advanced_to(self, log_ms: u64) -> Clock {
        Clock { log_ms: self.log_ms.max(log_ms), ..self }
    }

    /// A reading with the same time of day that has reached no deadline in log time.
    pub(in crate::kv) fn only_time_of_day(self) -> Clock {
        Clock { log_ms: 0, offset_ms: Some(self.unix_ms().cast_signed()), ..self }
    }

    /// The time of day, in milliseconds since the Unix epoch.
    pub(in crate::kv) fn unix_ms(self) -> u64 {
        self.to_unix_ms(LogTime(self.log_ms))
    }

    /// The deadline to store for this time of day.
    pub(in crate::kv) fn deadline_at(self, unix_ms: u64) -> StoredDeadline {
        if self.offset_ms.is_some() { TimeOfDay(unix_ms) } else { LogTime(unix_ms) }
    }

    /// Whether a key with this deadline has expired.
    pub(in crate::kv) fn has_reached(self, deadline: StoredDeadline) -> bool {
        self.ms_until(deadline) == 0
    }

    /// The time until the deadline, or 0 if it has been reached.
    pub(in crate::kv) fn ms_until(self, deadline: StoredDeadline) -> u64 {
        match deadline {
            LogTime(ms) => ms.saturating_sub(self.log_ms),
            TimeOfDay(ms) => ms.saturating_sub(self.unix_ms()),
        }
    }

    /// What EXPIRETIME returns for a key of this version. Before there was an offset, log time
    /// stood for the time of day, and a key from then keeps the deadline that its writer gave it.
    pub(in crate::kv) fn expire_time_ms(self, deadline: StoredDeadline, version: u64) -> u64 {
        let is_older = self.offset_since.is_some_and(|since| version < since);
        if is_older { deadline.ms() } else { self.to_unix_ms(deadline) }
    }

    pub(in crate::kv) fn to_unix_ms(self, deadline: StoredDeadline) -> u64 {
        match deadline {
            LogTime(ms) => ms.saturating_add_signed(self.offset_ms.unwrap_or(0)).min(MS_MAX),
            TimeOfDay(ms) => ms,
        }
    }

    pub(in crate::kv) fn to_log_ms(self, deadline: StoredDeadline) -> u64 {
        match deadline {
            LogTime(ms) => ms,
            TimeOfDay(ms) => ms.saturating_sub_signed(self.offset_ms.unwrap_or(0)),
        }
    }

    /// The deadlines of each clock that `later` has reached and this reading has not.
    pub(in crate::kv) fn due_until(
        self,
        later: Clock,
    ) -> impl Iterator<Item = RangeInclusive<StoredDeadline>> {
        let log_time = LogTime(self.log_ms + 1)..=LogTime(later.log_ms.min(MS_MAX));
        let time_of_day = TimeOfDay(self.unix_ms() + 1)..=TimeOfDay(later.unix_ms());
        [log_time, time_of_day].into_iter().filter(|range| !range.is_empty())
    }

    /// The times of day that this reading has not reached.
    pub(in crate::kv) fn future_times_of_day(self) -> RangeInclusive<StoredDeadline> {
        TimeOfDay(self.unix_ms() + 1)..=TimeOfDay(MS_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deadline_is_stored_as_a_number_that_sorts_like_it() {
        let deadlines = [LogTime(1), LogTime(MS_MAX), TimeOfDay(1), TimeOfDay(MS_MAX)];
        let numbers = [1, (1 << 63) - 1, (1 << 63) + 1, u64::MAX];
        assert!(deadlines.is_sorted());
        assert_eq!(deadlines.map(u64::from), numbers);
        assert_eq!(numbers.map(StoredDeadline::from), deadlines);
        assert_eq!(postcard::to_vec(&deadlines), postcard::to_vec(&numbers));
    }
}
