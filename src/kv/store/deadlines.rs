//! Advances the store's [`Clock`], and finds and removes the keys that expire as a result.

use std::ops::RangeInclusive;

use super::table::RowNumber;
use super::{Class, EntryContext, Store};
use crate::config::limits::EXPIRED_PER_ENTRY_MAX;
use crate::kv::bytes::Slice;
use crate::kv::clock::Clock;
use crate::kv::clock::StoredDeadline::{self, LogTime, TimeOfDay};

impl Store {
    /// The earliest deadline of any key or field in memory, expired ones included, in log time.
    pub fn next_deadline_ms(&self) -> Option<u64> {
        let of_keys = self.first_deadlines().map(|(deadline, _)| deadline);
        let deadlines = of_keys.chain(self.totals.expiring_hashes.first_deadlines());
        deadlines.map(|deadline| self.clock.to_log_ms(deadline)).min()
    }

    /// The keys that exist, but will have expired at the clock reading `later`, and the hashes
    /// with a field that will.
    pub(in crate::kv) fn due_until(&self, later: Clock) -> impl Iterator<Item = Slice<'_>> {
        let hashes = self.totals.expiring_hashes.due(move |at| later.has_reached(at));
        let keys = self.clock.due_until(later).flat_map(|due| self.keys_due_in(due));
        keys.chain(hashes.map(Slice::Shared))
    }

    /// The keys that exist and have an absolute deadline, for themselves or for a field.
    pub(in crate::kv) fn due_by_time_of_day(&self) -> impl Iterator<Item = Slice<'_>> {
        let hashes = self.totals.expiring_hashes.due(StoredDeadline::is_time_of_day);
        self.keys_due_in(self.clock.future_times_of_day()).chain(hashes.map(Slice::Shared))
    }

    fn keys_due_in(&self, due: RangeInclusive<StoredDeadline>) -> impl Iterator<Item = Slice<'_>> {
        let rows = self.table.in_deadline_order(*due.start());
        rows.take_while(move |(at, _)| due.contains(at)).map(|(_, row)| self.table.get(row).key)
    }

    /// Advances log time, and removes up to `removed_max` expired keys. Returns how many.
    pub(super) fn expire_until(
        &mut self,
        entry: &mut EntryContext<'_>,
        timestamp_ms: u64,
        removed_max: usize,
    ) -> usize {
        if timestamp_ms > self.clock.log_ms {
            self.set_clock(self.clock.advanced_to(timestamp_ms));
        }
        let removed = self.expired.min(removed_max);
        for _ in 0..removed {
            let due = self.first_deadlines().find(|(at, _)| self.clock.has_reached(*at));
            let (_, row) = due.expect("an expired key has a deadline");
            self.remove_expired(entry, row);
        }
        removed
    }

    /// Steps the time of day. Before a step back, all keys and fields that it has expired are
    /// removed, or they would exist again.
    pub(in crate::kv) fn set_time_offset(&mut self, entry: &mut EntryContext<'_>, offset_ms: i64) {
        let offset_since = self.clock.offset_since.or(Some(entry.index));
        let clock = Clock { offset_ms: Some(offset_ms), offset_since, ..self.clock };
        while clock.unix_ms() < self.clock.unix_ms()
            && let Some((deadline, row)) = self.first_deadline_from(TimeOfDay(0))
            && self.clock.has_reached(deadline)
        {
            self.remove_expired(entry, row);
        }
        if clock.unix_ms() < self.clock.unix_ms() {
            // A backlog in log time can wait, and might be too long for one entry.
            self.expire_fields(entry, self.clock.only_time_of_day(), usize::MAX);
        }
        self.set_clock(clock);
        // Unlike an expired key, a hash that the step has emptied counts until it is removed.
        self.expire_fields(entry, clock, EXPIRED_PER_ENTRY_MAX);
    }

    /// Counts the keys that expire without visiting them.
    fn set_clock(&mut self, clock: Clock) {
        if self.expiring() > 0 {
            let ranges = self.clock.due_until(clock);
            let due: usize = ranges.map(|due| self.table.count_deadlines(due)).sum();
            self.expired += due;
            self.expirations.0 += due as u64;
        }
        self.clock = clock;
    }

    /// The earliest deadline on each clock. If none is in log time, the other comes twice.
    fn first_deadlines(&self) -> impl Iterator<Item = (StoredDeadline, RowNumber)> {
        [LogTime(0), TimeOfDay(0)].into_iter().filter_map(|from| self.first_deadline_from(from))
    }

    fn first_deadline_from(&self, deadline: StoredDeadline) -> Option<(StoredDeadline, RowNumber)> {
        self.table.in_deadline_order(deadline).next()
    }

    pub(super) fn remove_expired(&mut self, entry: &mut EntryContext<'_>, row: RowNumber) {
        let old = self.table.get(row);
        let key = old.key.to_bytes();
        let version = old.found.version;
        self.unlink(row);
        self.discard_held(entry, &key);
        self.record_tombstone(entry, key.clone(), version);
        entry.notify(Class::Expired, "expired", &key);
        entry.record_change(key, None);
    }
}
