//! The keys of one database that are under a lease.
//!
//! A key keeps its lease through the writes that keep its deadline, such as INCR and RENAME, and
//! loses it when it is deleted or replaced. The table belongs to a database's store, so a flush
//! empties it and SWAPDB moves it.

use imbl::{OrdMap, OrdSet};

use super::{Counts, LEASE_RECORD_BYTES, LeaseId, LeasePart};
use crate::kv::bytes::Bytes;
use crate::kv::digest::Sum;
use crate::kv::store::Store;
use crate::kv::store::key::Key;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::kv) struct LeasedKeys {
    // The lease ids are plain numbers here, so that these trees share their machine code with those
    // of the tombstones.
    by_key: OrdMap<Key, u64>,
    by_lease: OrdSet<(u64, Bytes)>,
    counts: Counts,
    pub(super) sum: Sum,
    pub(super) bytes: usize,
}

impl LeasedKeys {
    #[inline]
    pub(in crate::kv) fn is_empty(&self) -> bool {
        self.by_key.is_empty()
    }

    pub(in crate::kv) fn get(&self, key: &[u8]) -> Option<LeaseId> {
        self.by_key.get(&Key::new(key)).copied().map(LeaseId)
    }

    pub(super) fn count(&self, id: LeaseId) -> usize {
        self.counts.get(id)
    }

    pub(in crate::kv) fn keys_of(&self, LeaseId(id): LeaseId) -> impl Iterator<Item = Bytes> {
        let keys = self.by_lease.range((id, Bytes::default())..);
        keys.take_while(move |(lease, _)| *lease == id).map(|(_, key)| key.clone())
    }

    pub(in crate::kv) fn parts(&self) -> impl Iterator<Item = LeasePart> {
        self.by_lease.iter().map(|(id, key)| LeasePart::Key(LeaseId(*id), key.clone()))
    }

    pub(in crate::kv) fn attach(&mut self, key: &[u8], id: LeaseId) {
        self.detach(key);
        let key = Bytes::from(key);
        self.counts.increment(id);
        self.bytes += LEASE_RECORD_BYTES + key.len();
        self.by_key.insert(Key::new(key.clone()), id.0);
        self.by_lease.insert((id.0, key.clone()));
        self.sum.add(LeasePart::Key(id, key).hash());
    }

    pub(in crate::kv) fn detach(&mut self, key: &[u8]) {
        let Some((key, id)) = self.by_key.remove_with_key(&Key::new(key)) else { return };
        let key = key.name().clone();
        let id = LeaseId(id);
        self.counts.decrement(id);
        self.bytes -= LEASE_RECORD_BYTES + key.len();
        self.by_lease.remove(&(id.0, key.clone()));
        self.sum.subtract(LeasePart::Key(id, key).hash());
    }
}

impl Store {
    /// The lease of a key, if the key exists and has one.
    #[inline]
    pub(crate) fn lease_of(&self, key: &[u8]) -> Option<LeaseId> {
        if self.leased.is_empty() {
            return None;
        }
        self.leased.get(key).filter(|_| self.find(key).is_some())
    }

    /// Gives a key that was just written the result of an earlier `lease_of`.
    #[inline]
    pub(in crate::kv) fn keep_lease(&mut self, key: &[u8], lease: Option<LeaseId>) {
        if let Some(id) = lease {
            self.leased.attach(key, id);
        }
    }
}
