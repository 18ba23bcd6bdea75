//! The two replicated clocks that deadlines refer to.
//!
//! A duration (`EX`, `EXPIRE`) becomes a deadline in *log time*, which never steps. An absolute
//! deadline (`EXAT`, `EXPIREAT`) stays a *time of day*: log time plus an offset, which the leader
//! adjusts whenever the sum differs from its wall clock. Correcting a wall clock therefore moves
//! the absolute deadlines, and only those. Until an offset is set, all deadlines are in log time.
//!
//! Times have 63 bits, and the top bit of a stored deadline marks a time of day. In the store's
//! ordered index of deadlines, each clock thus has a range of its own.

use std::ops::RangeInclusive;

const TIME_OF_DAY: u64 = 1 << 63;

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

    /// The time of day, in milliseconds since the Unix epoch.
    pub(in crate::kv) fn unix_ms(self) -> u64 {
        self.to_unix_ms(self.log_ms)
    }

    /// The deadline to store for this time of day.
    pub(in crate::kv) fn deadline_at(self, unix_ms: u64) -> u64 {
        if self.offset_ms.is_some() { unix_ms | TIME_OF_DAY } else { unix_ms }
    }

    /// Whether a key with this deadline has expired.
    pub(in crate::kv) fn has_reached(self, deadline: u64) -> bool {
        match is_time_of_day(deadline) {
            true => without_mark(deadline) <= self.unix_ms(),
            false => deadline <= self.log_ms,
        }
    }

    /// The time until the deadline, or 0 if it has been reached.
    pub(in crate::kv) fn ms_until(self, deadline: u64) -> u64 {
        let now_ms = if is_time_of_day(deadline) { self.unix_ms() } else { self.log_ms };
        without_mark(deadline).saturating_sub(now_ms)
    }

    /// What EXPIRETIME returns for a key of this version. Before there was an offset, log time
    /// stood for the time of day, and a key from then keeps the deadline that its writer gave it.
    pub(in crate::kv) fn expire_time_ms(self, deadline: u64, version: u64) -> u64 {
        let is_older = self.offset_since.is_some_and(|since| version < since);
        if is_older { without_mark(deadline) } else { self.to_unix_ms(deadline) }
    }

    /// The deadline as a time of day.
    fn to_unix_ms(self, deadline: u64) -> u64 {
        match is_time_of_day(deadline) {
            true => without_mark(deadline),
            false => clamp(deadline.saturating_add_signed(self.offset_ms.unwrap_or(0))),
        }
    }

    /// The deadline in log time.
    pub(super) fn to_log_ms(self, deadline: u64) -> u64 {
        match is_time_of_day(deadline) {
            true => without_mark(deadline).saturating_sub_signed(self.offset_ms.unwrap_or(0)),
            false => deadline,
        }
    }

    /// The deadlines of each clock that `later` has reached and this reading has not.
    pub(super) fn due_until(self, later: Clock) -> impl Iterator<Item = RangeInclusive<u64>> {
        let log_time = self.log_ms + 1..=clamp(later.log_ms);
        let time_of_day = (self.unix_ms() < later.unix_ms())
            .then(|| (TIME_OF_DAY | (self.unix_ms() + 1))..=(TIME_OF_DAY | later.unix_ms()));
        [log_time].into_iter().filter(|range| !range.is_empty()).chain(time_of_day)
    }
}

/// The lowest stored deadline that is a time of day.
pub(super) const FIRST_TIME_OF_DAY: u64 = TIME_OF_DAY;

pub(in crate::kv) fn is_time_of_day(deadline: u64) -> bool {
    deadline >= TIME_OF_DAY
}

/// A stored deadline in milliseconds on its own clock.
pub(in crate::kv) fn without_mark(deadline: u64) -> u64 {
    deadline & !TIME_OF_DAY
}

fn clamp(ms: u64) -> u64 {
    ms.min(TIME_OF_DAY - 1)
}
