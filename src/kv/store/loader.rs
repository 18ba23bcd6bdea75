//! Bulk-loads a store from a snapshot's keys, which arrive in order.
//!
//! Startup waits for this, so it is optimized. Rows are appended as they arrive, and the ordered
//! indexes are built at the end, from sorted entries.
//!
//! Every value is copied. Sharing the buffer of the snapshot item would load faster, but one
//! surviving value would keep the whole buffer alive after its neighbours were overwritten, and
//! memory use would creep up to many times the size of the data.

use super::leases::{LeasePart, LeasedKeys, Leases};
use super::table::{
    Large, NewValue, RowHeader, RowNumber, collection_digest, finish_hash, pair_digest,
};
use super::{COPIED_STRING_BYTES_MAX, HeldPop, PatchedString, PopId, PopOrigin, Store, Tombstones};
use crate::kv::bytes::Bytes;
use crate::kv::clock::{Clock, StoredDeadline};
use crate::kv::collections::Collection;
use crate::kv::validate::{Validation, ensure};

/// A store under construction.
#[derive(Debug, Default)]
pub(in crate::kv) struct Loader {
    applied_index: u64,
    store: Store,
    last_row: Option<RowNumber>,
    last_hashed_key: Option<Bytes>,
    /// The held pop whose elements are being read.
    open_pop: Option<(PopId, HeldPop)>,
}

/// A value as a snapshot has it.
pub(in crate::kv) enum LoadedValue<'a> {
    String(&'a [u8]),
    /// A string that is hashed page by page.
    Patched(&'a [u8]),
    Collection(Collection),
}

/// A value of which only the hash is needed.
pub(in crate::kv) enum HashedValue<'a> {
    String(&'a [u8]),
    Patched(&'a [u8]),
    /// With the collection's hash.
    Collection(u64),
}

impl Loader {
    /// Starts an empty store with the values from a snapshot's header.
    pub(in crate::kv) fn new(applied_index: u64, clock_ms: u64, horizon: u64) -> Loader {
        let tombstones = Tombstones::with_horizon(horizon);
        let clock = Clock { log_ms: clock_ms, ..Clock::default() };
        let store = Store { clock, tombstones, ..Store::default() };
        Loader { applied_index, store, ..Loader::default() }
    }

    /// Sets the offset of the time of day. Must precede the pairs.
    pub(in crate::kv) fn time_offset(&mut self, offset_ms: Option<i64>, since: Option<u64>) {
        self.store.clock.offset_ms = offset_ms;
        self.store.clock.offset_since = since;
    }

    /// Validates and adds the next key.
    pub(in crate::kv) fn key(
        &mut self,
        key: &[u8],
        value: LoadedValue<'_>,
        version: u64,
        deadline: Option<StoredDeadline>,
    ) -> Validation {
        let value = match value {
            LoadedValue::String(it) => NewValue::string(it, || Bytes::from(it)),
            LoadedValue::Patched(it) => {
                ensure(it.len() > COPIED_STRING_BYTES_MAX, "a patched string is too short")?;
                NewValue::Large(Large::Patched(PatchedString::new(it.into())))
            }
            LoadedValue::Collection(it) => {
                ensure(!it.is_void(), "a collection is empty")?;
                NewValue::Large(Large::Collection(it))
            }
        };
        ensure(self.is_applied(version), "a key's version is out of range")?;
        self.check_deadline(deadline)?;
        let store = &mut self.store;
        let is_next = self.last_row.is_none_or(|last| *store.table.get(last).key < *key);
        ensure(is_next, "keys are not in order")?;

        let row = store.table.load(key, RowHeader::of(key, &value, version, deadline), value);
        store.totals.add(&store.table.get(row));
        store.expired += usize::from(store.has_passed(deadline));
        self.last_row = Some(row);
        Ok(())
    }

    /// Like `key`, but adds the key only to the store's hash. The store is then of no other use.
    pub(in crate::kv) fn hash_key(
        &mut self,
        key: &[u8],
        value: HashedValue<'_>,
        version: u64,
        deadline: Option<StoredDeadline>,
    ) -> Validation {
        let digest = match value {
            HashedValue::String(it) => pair_digest(key, it),
            HashedValue::Patched(it) => {
                ensure(it.len() > COPIED_STRING_BYTES_MAX, "a patched string is too short")?;
                PatchedString::new(it.into()).digest(key)
            }
            HashedValue::Collection(hash) => collection_digest(key, hash),
        };
        ensure(self.is_applied(version), "a key's version is out of range")?;
        self.check_deadline(deadline)?;
        let last = self.last_hashed_key.replace(key.into());
        ensure(last.is_none_or(|last| *last < *key), "keys are not in order")?;
        self.store.totals.hashes.add(finish_hash(digest, version, deadline));
        self.store.discarded += 1;
        Ok(())
    }

    pub(in crate::kv) fn clock(&self) -> Clock {
        self.store.clock
    }

    /// Validates the next part, and adds it to this store or to `leases`.
    pub(in crate::kv) fn lease_part(&mut self, part: LeasePart, leases: &mut Leases) -> Validation {
        leases.load(part, &mut self.store.leased, self.applied_index)
    }

    pub(in crate::kv) fn leased(&self) -> &LeasedKeys {
        &self.store.leased
    }

    /// Validates and adds the next tombstone.
    pub(in crate::kv) fn tombstone(&mut self, key: &[u8], index: u64) -> Validation {
        ensure(self.is_applied(index), "a tombstone's index is out of range")?;
        self.store.tombstones.load(key, index)
    }

    /// Validates and starts the next held pop, whose elements follow.
    pub(in crate::kv) fn held_pop(&mut self, id: PopId, pop: HeldPop) -> Validation {
        let is_next = self.open_pop.as_ref().is_none_or(|(last, _)| *last <= id);
        ensure(is_next, "held pops are not in order")?;
        ensure(self.is_applied(pop.index), "a held pop's index is out of range")?;
        self.check_deadline(pop.deadline)?;
        self.finish_pop()?;
        self.open_pop = Some((id, pop));
        Ok(())
    }

    /// Validates and adds the next element of a held pop.
    pub(in crate::kv) fn held_element(&mut self, origin: PopOrigin, element: &[u8]) -> Validation {
        let (_, pop) = self.open_pop.as_mut().ok_or("an element belongs to no held pop")?;
        pop.elements.push((origin, element.into()));
        let is_nan = matches!(origin, PopOrigin::Score(bits) if f64::from_le_bytes(bits).is_nan());
        ensure(!is_nan, "a score is not a number")
    }

    fn finish_pop(&mut self) -> Validation {
        let Some((id, pop)) = self.open_pop.take() else { return Ok(()) };
        ensure(pop.element_count() > 0, "a held pop is empty")?;
        self.store.held_pops.push(id, pop);
        Ok(())
    }

    /// Builds the ordered indexes and returns the store.
    pub(in crate::kv) fn finish(mut self) -> Result<Store, &'static str> {
        self.finish_pop()?;
        let mut store = self.store;
        store.table.finish_loading();
        let is_gone = store.tombstones.iter().all(|(key, _)| store.table.row_of(key).is_none());
        ensure(is_gone, "a key that exists has a tombstone")?;
        Ok(store)
    }

    pub(in crate::kv) fn check_deadline(&self, deadline: Option<StoredDeadline>) -> Validation {
        let has_offset = self.store.clock.offset_ms.is_some();
        // 0 was never in the future.
        let is_time = |at: StoredDeadline| at.ms() > 0 && (has_offset || !at.is_time_of_day());
        ensure(deadline.is_none_or(is_time), "a deadline is out of range")
    }

    fn is_applied(&self, index: u64) -> bool {
        (1..=self.applied_index).contains(&index)
    }
}
