//! A hash in which some fields have deadlines, and the view that commands have of any hash.
//!
//! The deadlines are a sorted set beside an ordinary [`Hash`](struct@Hash), so a hash without them
//! pays nothing. As with keys, expiry is lazy: a field is absent once the clock has reached its
//! deadline, although it may still be stored. [`Fields`] and [`FieldsMut`] hide such fields.

use std::ops::Range;

use triomphe::Arc;

use super::{Collection, Hash, SortedSet};
use crate::kv::bytes::Slice;
use crate::kv::clock::Clock;
use crate::kv::clock::StoredDeadline::{self, LogTime, TimeOfDay};

/// The latest deadline of a field on either clock, as in Redis.
pub(in crate::kv) const FIELD_DEADLINE_MS_MAX: u64 = crate::kv::rdb::FIELD_DEADLINE_MS_MAX;

/// Added to a time of day in a score, which stays an exact integer. Part of the state hash.
const TIME_OF_DAY_OFFSET: u64 = 1 << 52;

/// At least one field has a deadline.
#[derive(Clone, Debug)]
pub(in crate::kv) struct ExpiringHash {
    pub(super) fields: Hash,
    pub(super) deadlines: SortedSet,
}

pub(super) fn score_of(deadline: StoredDeadline) -> f64 {
    let offset = if deadline.is_time_of_day() { TIME_OF_DAY_OFFSET } else { 0 };
    (offset + deadline.ms().min(TIME_OF_DAY_OFFSET - 1)) as f64
}

fn deadline_of(score: f64) -> StoredDeadline {
    (score as u64).checked_sub(TIME_OF_DAY_OFFSET).map_or(LogTime(score as u64), TimeOfDay)
}

impl ExpiringHash {
    pub(in crate::kv) fn deadline(&self, field: &[u8]) -> Option<StoredDeadline> {
        self.deadlines.score(field).map(deadline_of)
    }

    /// For each clock, the ranks of all its deadlines, and how many of those have been reached.
    fn ranks(&self, clock: Clock) -> [(Range<usize>, usize); 2] {
        let count = |deadline| self.deadlines.count_below(score_of(deadline), true);
        let middle = count(LogTime(u64::MAX));
        [
            (0..middle, count(LogTime(clock.log_ms))),
            (middle..self.deadlines.len(), count(TimeOfDay(clock.unix_ms())) - middle),
        ]
    }

    /// The earliest deadline on each clock that `clock` has not reached.
    pub(in crate::kv) fn next_deadlines(
        &self,
        clock: Clock,
    ) -> impl Iterator<Item = StoredDeadline> {
        let ranks = self.ranks(clock).into_iter().filter_map(|(mut all, due)| all.nth(due));
        ranks.map(|rank| deadline_of(self.deadlines.nth(rank).1))
    }

    /// The deadline of the field that will expire last, or `None` if some field never expires.
    pub(in crate::kv) fn last_deadline(&self, clock: Clock) -> Option<StoredDeadline> {
        if self.deadlines.len() < self.fields.len() {
            return None;
        }
        let ranks = self.ranks(clock).into_iter().filter_map(|(all, _)| all.last());
        ranks
            .map(|rank| deadline_of(self.deadlines.nth(rank).1))
            .max_by_key(|at| clock.ms_until(*at))
    }

    /// The number of fields that have expired and are still stored.
    pub(in crate::kv) fn expired(&self, clock: Clock) -> usize {
        self.ranks(clock).iter().map(|(_, due)| due).sum()
    }

    /// Whether all its fields have expired, so that its key is absent.
    pub(in crate::kv) fn has_expired(&self, clock: Clock) -> bool {
        self.deadlines.len() == self.fields.len() && self.expired(clock) == self.fields.len()
    }
}

/// The fields of a hash that exist at some time.
#[derive(Clone, Copy)]
pub(in crate::kv) struct Fields<'a> {
    stored: &'a Hash,
    expiring: Option<(&'a ExpiringHash, Clock)>,
    /// How many stored fields an iteration skips.
    pub(in crate::kv) expired: usize,
}

impl<'a> Fields<'a> {
    /// `None` if the collection is no hash.
    #[inline]
    pub(in crate::kv) fn of(collection: &'a Collection, clock: Clock) -> Option<Fields<'a>> {
        match collection {
            Collection::Hash(stored) => Some(Fields { stored, expiring: None, expired: 0 }),
            Collection::ExpiringHash(it) => {
                let expiring = Some((&**it, clock));
                let expired = it.expired(clock);
                Some(Fields { stored: &it.fields, expiring, expired })
            }
            _ => None,
        }
    }

    pub(in crate::kv) fn len(self) -> usize {
        self.stored.len() - self.expired
    }

    pub(in crate::kv) fn get(self, field: &[u8]) -> Option<Slice<'a>> {
        self.stored.get(field).filter(|_| !self.has_expired(field))
    }

    /// The deadline of a field that exists.
    pub(in crate::kv) fn deadline(self, field: &[u8]) -> Option<StoredDeadline> {
        self.expiring?.0.deadline(field)
    }

    pub(in crate::kv) fn iter(self) -> impl Iterator<Item = (Slice<'a>, Slice<'a>)> {
        self.stored.iter().filter(move |(field, _)| !self.has_expired(field))
    }

    /// Like [`Hash::scan`]. It includes the expired fields, so that the caller can charge for them.
    pub(in crate::kv) fn scan_stored(
        self,
        cursor: u64,
    ) -> impl Iterator<Item = (u64, Slice<'a>, Slice<'a>)> {
        self.stored.scan(cursor)
    }

    /// Access to the items of `iter` by position. If fields have expired, this visits them all.
    pub(in crate::kv) fn by_position(self) -> impl Fn(usize) -> (Slice<'a>, Slice<'a>) {
        let live = self.stored.iter().enumerate().filter(|(_, it)| !self.has_expired(&it.0));
        let positions = (self.expired > 0).then(|| Vec::from_iter(live.map(|(at, _)| at)));
        move |at| self.stored.nth(positions.as_ref().map_or(at, |it| it[at]))
    }

    #[inline]
    pub(in crate::kv) fn has_expired(self, field: &[u8]) -> bool {
        let is_due = |(hash, clock): (&ExpiringHash, Clock)| {
            hash.deadline(field).is_some_and(|deadline| clock.has_reached(deadline))
        };
        self.expired > 0 && self.expiring.is_some_and(is_due)
    }
}

/// Changes a collection that is a hash. It has deadlines only for as long as it needs them.
pub(in crate::kv) struct FieldsMut<'a> {
    pub(in crate::kv) collection: &'a mut Collection,
    pub(in crate::kv) clock: Clock,
}

impl FieldsMut<'_> {
    pub(in crate::kv) fn view(&self) -> Fields<'_> {
        Fields::of(self.collection, self.clock).expect("the type has been checked")
    }

    /// Sets a field, which loses its deadline. Returns whether it is new.
    pub(in crate::kv) fn insert(&mut self, field: &[u8], value: &[u8]) -> bool {
        let had_expired = self.set_deadline(field, None);
        self.stored().insert(field, value) || had_expired
    }

    /// Sets a field, which keeps its deadline.
    pub(in crate::kv) fn replace(&mut self, field: &[u8], value: &[u8]) {
        if self.view().has_expired(field) {
            self.set_deadline(field, None);
        }
        self.stored().insert(field, value);
    }

    /// Returns whether the field existed.
    pub(in crate::kv) fn remove(&mut self, field: &[u8]) -> bool {
        if self.view().has_expired(field) {
            return false;
        }
        self.set_deadline(field, None);
        self.stored().remove(field)
    }

    /// Sets or removes the deadline of a stored field. Returns whether the old one was reached.
    #[inline]
    pub(in crate::kv) fn set_deadline(
        &mut self,
        field: &[u8],
        new: Option<StoredDeadline>,
    ) -> bool {
        if let (Collection::Hash(fields), Some(_)) = (&mut *self.collection, new) {
            let fields = std::mem::take(fields);
            let deadlines = SortedSet::default();
            let hash = Arc::new(ExpiringHash { fields, deadlines });
            *self.collection = Collection::ExpiringHash(hash);
        }
        let Collection::ExpiringHash(hash) = self.collection else { return false };
        let deadlines = &mut Arc::make_mut(hash).deadlines;
        let old = match new {
            Some(deadline) => deadlines.insert(field, score_of(deadline)),
            None => deadlines.remove(field),
        };
        self.drop_empty_deadlines();
        old.is_some_and(|score| self.clock.has_reached(deadline_of(score)))
    }

    /// Removes up to `count_max` fields that have expired. Returns how many.
    pub(in crate::kv) fn remove_expired(&mut self, count_max: usize) -> usize {
        let Collection::ExpiringHash(hash) = self.collection else { return 0 };
        let hash = Arc::make_mut(hash);
        let mut removed = 0;
        // The later range goes first, so that the ranks of the other stay valid.
        for (all, due) in hash.ranks(self.clock).into_iter().rev() {
            let ranks = all.start..all.start + due.min(count_max - removed);
            removed += ranks.len();
            for (field, _) in hash.deadlines.range(ranks.clone()) {
                hash.fields.remove(&field);
            }
            hash.deadlines.remove_range(ranks);
        }
        self.drop_empty_deadlines();
        removed
    }

    fn drop_empty_deadlines(&mut self) {
        if let Collection::ExpiringHash(hash) = self.collection
            && hash.deadlines.len() == 0
        {
            *self.collection = Collection::Hash(hash.fields.clone());
        }
    }

    #[inline]
    fn stored(&mut self) -> &mut Hash {
        match self.collection {
            Collection::Hash(hash) => hash,
            Collection::ExpiringHash(hash) => &mut Arc::make_mut(hash).fields,
            _ => unreachable!("the type has been checked"),
        }
    }
}

impl From<ExpiringHash> for Collection {
    fn from(hash: ExpiringHash) -> Collection {
        match hash.deadlines.len() {
            0 => Collection::Hash(hash.fields),
            _ => Collection::ExpiringHash(Arc::new(hash)),
        }
    }
}
