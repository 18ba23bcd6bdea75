//! Finds and removes the fields of hashes that have expired.
//!
//! Fields expire like keys: at the same clocks, at once for every command, and with only a few
//! removals in each entry. A hash whose fields have all expired is absent.

use imbl::OrdSet;

use super::key::Key;
use super::table::Row;
use super::{Class, Clock, EntryContext, Store, StoredDeadline, Value};
use crate::kv::bytes::Bytes;
use crate::kv::collections::{Collection, ExpiringHash, FieldsMut};

/// Each hash with expiring fields, under the first of its deadlines on each clock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct FieldIndex(OrdSet<(StoredDeadline, Key)>);

impl FieldIndex {
    #[inline(never)]
    pub(super) fn add(&mut self, row: &Row<'_>, hash: &ExpiringHash) {
        self.0.extend(entries(row, hash));
    }

    #[inline(never)]
    pub(super) fn remove(&mut self, row: &Row<'_>, hash: &ExpiringHash) {
        entries(row, hash).for_each(|entry| drop(self.0.remove(&entry)));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The hashes of each clock, by their first deadlines.
    fn by_clock(&self) -> [impl Iterator<Item = &(StoredDeadline, Key)>; 2] {
        [StoredDeadline::LogTime(0), StoredDeadline::TimeOfDay(0)].map(|first| {
            let later = self.0.range((first, Key::new(Bytes::default()))..);
            later.take_while(move |(at, _)| at.is_time_of_day() == first.is_time_of_day())
        })
    }

    /// The first deadline on each clock.
    pub(super) fn first_deadlines(&self) -> impl Iterator<Item = StoredDeadline> {
        self.by_clock().into_iter().filter_map(|mut hashes| Some(hashes.next()?.0))
    }

    /// The keys with a stored field whose deadline `is_due`. Earlier deadlines must be due too.
    pub(super) fn due(
        &self,
        is_due: impl Fn(StoredDeadline) -> bool + Copy,
    ) -> impl Iterator<Item = &Bytes> {
        let due = self.by_clock().map(|hashes| hashes.take_while(move |(at, _)| is_due(*at)));
        due.into_iter().flatten().map(|(_, key)| key.name())
    }
}

fn entries(row: &Row<'_>, hash: &ExpiringHash) -> impl Iterator<Item = (StoredDeadline, Key)> {
    let key = Key::new(Bytes::from(&row.key[..]));
    hash.next_deadlines(Clock::default()).map(move |deadline| (deadline, key.clone()))
}

impl<'a> Value<'a> {
    #[inline]
    pub(in crate::kv) fn expiring_hash(self) -> Option<&'a ExpiringHash> {
        if let Value::Collection(Collection::ExpiringHash(it)) = self { Some(it) } else { None }
    }
}

impl Store {
    /// Whether any key or field in memory has a deadline.
    pub(in crate::kv) fn has_deadlines(&self) -> bool {
        self.expiring() > 0 || !self.totals.expiring_hashes.is_empty()
    }

    /// Whether the value is a hash whose fields have all expired.
    #[inline]
    pub(super) fn is_emptied(&self, value: Value<'_>) -> bool {
        value.expiring_hash().is_some_and(|it| it.has_expired(self.clock))
    }

    /// Publishes the end of a key that is absent, but still stored with this deadline.
    pub(super) fn notify_expired(
        &self,
        entry: &mut EntryContext<'_>,
        key: &[u8],
        deadline: Option<StoredDeadline>,
    ) {
        if self.has_passed(deadline) {
            return entry.notify(Class::Expired, "expired", key);
        }
        entry.notify(Class::Hash, "hexpired", key);
        entry.notify(Class::Generic, "del", key);
    }

    /// Removes up to `removed_max` fields whose deadlines `clock` has reached. It must not be ahead
    /// of the store's clock. A hash that goes as a whole counts as one field. Returns that number,
    /// and how many keys have changed.
    pub(super) fn expire_fields(
        &mut self,
        entry: &mut EntryContext<'_>,
        clock: Clock,
        removed_max: usize,
    ) -> (usize, usize) {
        let mut removed = 0;
        let mut keys = 0;
        let first_due = |store: &Store| {
            store.totals.expiring_hashes.due(|at| clock.has_reached(at)).next().cloned()
        };
        while removed < removed_max
            && let Some(key) = first_due(self)
        {
            let row = self.table.row_of(&key).expect("the index has only stored keys");
            let found = self.table.get(row).found;
            keys += 1;
            if self.has_passed(found.deadline) {
                removed += 1;
                self.remove_expired(entry, row);
            } else if self.is_emptied(found.value) {
                removed += 1;
                self.remove(entry, &key);
            } else {
                self.modify_collection(entry, &key, row, &mut |collection| {
                    removed +=
                        FieldsMut { collection, clock }.remove_expired(removed_max - removed);
                    true
                });
                entry.notify(Class::Hash, "hexpired", &key);
            }
        }
        (removed, keys)
    }
}
