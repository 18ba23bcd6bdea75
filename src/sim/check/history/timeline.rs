//! The reference model's clocks: log time and the time of day at every log index.

/// When a key expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Due {
    LogTime(i128),
    TimeOfDay(i128),
}

#[derive(Clone, Debug, Default)]
pub(super) struct Timeline {
    /// The log time and the offset of the time of day after each entry, starting at index 1.
    readings: Vec<(i128, Option<i128>)>,
}

impl Timeline {
    pub(super) fn append(&mut self, timestamp_ms: u64) {
        let (log_ms, offset_ms) = self.reading(self.last_index());
        self.readings.push((log_ms.max(timestamp_ms.into()), offset_ms));
    }

    /// Makes the last entry one that sets the offset.
    pub(super) fn set_offset(&mut self, offset_ms: i64) {
        self.readings.last_mut().expect("the entry was appended").1 = Some(offset_ms.into());
    }

    pub(super) fn last_index(&self) -> u64 {
        self.readings.len() as u64
    }

    pub(super) fn log_ms(&self, index: u64) -> i128 {
        self.reading(index).0
    }

    pub(super) fn has_time_of_day(&self, index: u64) -> bool {
        self.reading(index).1.is_some()
    }

    /// The time from the entry at `index` until `due`.
    pub(super) fn ms_until(&self, due: Due, index: u64) -> i128 {
        self.unix_ms_of(due, index) - self.log_ms(index) - self.offset_ms(index)
    }

    /// The time of day for which `due` stands at `index`.
    pub(super) fn unix_ms_of(&self, due: Due, index: u64) -> i128 {
        match due {
            Due::LogTime(log_ms) => log_ms + self.offset_ms(index),
            Due::TimeOfDay(unix_ms) => unix_ms,
        }
    }

    /// Whether `due`, which was set at index `since`, has come at any moment up to `index`. The
    /// time of day can step back, but not before the entry that steps it has advanced log time.
    pub(super) fn has_come(&self, due: Due, since: u64, index: u64) -> bool {
        let Due::TimeOfDay(unix_ms) = due else { return self.ms_until(due, index) <= 0 };
        let before_step = |at| self.log_ms(at) + self.offset_ms(at - 1);
        (since..=index).any(|at| self.ms_until(due, at) <= 0 || unix_ms <= before_step(at))
    }

    fn offset_ms(&self, index: u64) -> i128 {
        self.reading(index).1.unwrap_or(0)
    }

    fn reading(&self, index: u64) -> (i128, Option<i128>) {
        let count = usize::try_from(index).expect("the log is in memory");
        count.checked_sub(1).map_or((0, None), |position| self.readings[position])
    }
}
