//! Advances the store's [`Clock`], and finds and removes the keys that expire as a result.

use super::clock::{Clock, FIRST_TIME_OF_DAY, is_time_of_day};
use super::key::{Key, KeyBytes};
use super::{EntryContext, Store};
use crate::kv::bytes::{Bytes, Slice};

impl Store {
    /// The log time, in milliseconds.
    pub fn clock_ms(&self) -> u64 {
        self.clock.log_ms
    }

    /// How many keys have expired since the store was created, or loaded from a snapshot.
    pub(crate) fn expirations(&self) -> u64 {
        self.expirations.0
    }

    pub(in crate::kv) fn clock(&self) -> Clock {
        self.clock
    }

    /// The earliest deadline of any key in memory, expired keys included, in log time.
    pub fn next_deadline_ms(&self) -> Option<u64> {
        self.first_deadlines().map(|(deadline, _)| self.clock.to_log_ms(*deadline)).min()
    }

    /// The keys that exist, but will have expired at the clock reading `later`.
    pub(in crate::kv) fn keys_due_until(&self, later: Clock) -> impl Iterator<Item = &Bytes> {
        self.clock.due_until(later).flat_map(|due| {
            let from = self.deadlines.range((*due.start(), KeyBytes::default())..);
            from.take_while(move |(deadline, _)| deadline <= due.end()).map(|(_, name)| name)
        })
    }

    /// The keys that exist and have an absolute deadline.
    pub(in crate::kv) fn keys_due_by_time_of_day(&self) -> impl Iterator<Item = &Bytes> {
        let first = (FIRST_TIME_OF_DAY + self.clock.unix_ms()).saturating_add(1);
        self.deadlines.range((first, KeyBytes::default())..).map(|(_, name)| name)
    }

    /// The keys that exist, but will have expired at the clock reading `later`.
    pub(in crate::kv) fn due_until(&self, later: Clock) -> impl Iterator<Item = Slice<'_>> {
        self.keys_due_until(later).map(Slice::Shared)
    }

    /// The keys that exist and have an absolute deadline.
    pub(in crate::kv) fn due_by_time_of_day(&self) -> impl Iterator<Item = Slice<'_>> {
        self.keys_due_by_time_of_day().map(Slice::Shared)
    }

    /// Starts an entry: advances log time, then removes some expired keys and old tombstones.
    pub(in crate::kv) fn advance(
        &mut self,
        entry: &mut EntryContext<'_>,
        timestamp_ms: u64,
        removed_max: usize,
    ) {
        if timestamp_ms > self.clock.log_ms {
            self.set_clock(self.clock.advanced_to(timestamp_ms));
        }
        for _ in 0..self.expired.min(removed_max) {
            let due = self.first_deadlines().find(|(at, _)| self.clock.has_reached(*at));
            let (_, name) = due.expect("an expired key has a deadline");
            self.remove_expired(entry, KeyBytes::clone(name));
        }
        self.tombstones.prune(entry.index);
    }

    /// Steps the time of day. Before a step back, all keys that it has expired are removed, or they
    /// would exist again.
    pub(in crate::kv) fn set_time_offset(&mut self, entry: &mut EntryContext<'_>, offset_ms: i64) {
        let offset_since = self.clock.offset_since.or(Some(entry.index));
        let clock = Clock { offset_ms: Some(offset_ms), offset_since, ..self.clock };
        while clock.unix_ms() < self.clock.unix_ms()
            && let Some((deadline, name)) = self.first_time_of_day()
            && self.clock.has_reached(*deadline)
        {
            self.remove_expired(entry, KeyBytes::clone(name));
        }
        self.set_clock(clock);
    }

    fn set_clock(&mut self, clock: Clock) {
        if !self.deadlines.is_empty() {
            let due = self.keys_due_until(clock).count();
            self.expired += due;
            self.expirations.0 += due as u64;
        }
        self.clock = clock;
    }

    /// The earliest deadline of each clock.
    fn first_deadlines(&self) -> impl Iterator<Item = &(u64, KeyBytes)> {
        let log_time = self.deadlines.get_min().filter(|(at, _)| !is_time_of_day(*at));
        log_time.into_iter().chain(self.first_time_of_day())
    }

    fn first_time_of_day(&self) -> Option<&(u64, KeyBytes)> {
        self.deadlines.get_max().filter(|(deadline, _)| is_time_of_day(*deadline))?;
        self.deadlines.range((FIRST_TIME_OF_DAY, KeyBytes::default())..).next()
    }

    fn remove_expired(&mut self, entry: &mut EntryContext<'_>, name: KeyBytes) {
        let (key, found) = self.unlink(&Key::new(&name)).expect("a deadline belongs to a key");
        self.tombstones.record(key, found.version);
        entry.record_change(name, None);
    }
}
