//! Who holds a lock, who waits for it, and the handover.
//!
//! A place in a queue belongs to a lease, not to a connection or a server. The log therefore orders
//! the waiters of all servers, and a place survives the server at which it was taken.
//!
//! The entry that removes a lock's key, for whatever reason, also writes it for the first waiter.
//! So a handover takes no further entry, and nobody can take the lock in between.

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use super::{Counts, LEASE_RECORD_BYTES, LeaseId, LeasePart, Leases};
use crate::kv::bytes::Bytes;
use crate::kv::cluster::ClusterVersion;
use crate::kv::database::Database;
use crate::kv::digest::Sum;
use crate::kv::store::{Class, Databases, Effect, EntryContext, Event, Tally};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct LockName {
    pub(crate) database: Database,
    pub(crate) key: Bytes,
}

impl LockName {
    /// Copies the key, which may share its memory with a whole request.
    pub(crate) fn new(database: Database, key: &[u8]) -> LockName {
        LockName { database, key: key.into() }
    }
}

/// A lease's place in the queue of a lock. Everything but its position is from the latest request.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(in crate::kv) struct Place {
    pub(in crate::kv) lease: LeaseId,
    /// What the key will be set to.
    pub(in crate::kv) value: Bytes,
    pub(in crate::kv) requested_index: u64,
    /// The log time after which the client no longer wants the lock. Its server gives up the place
    /// then, but may have died.
    pub(in crate::kv) until_ms: Option<u64>,
}

/// How a lease's request for a lock has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LockOutcome {
    Granted { token: u64 },
    TimedOut,
    LeaseEnded,
    RightsLost,
}

/// Reports an outcome to the server at which the client waits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LockResult {
    pub(crate) index: u64,
    pub(crate) lock: LockName,
    pub(crate) lease: LeaseId,
    pub(crate) outcome: LockOutcome,
}

/// The outcomes of the last entry. A snapshot does not have them, so all values compare as equal.
pub(super) type EntryResults = Tally<OrdMap<(LockName, LeaseId), LockOutcome>>;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Queues {
    /// By lock and position. A position is the index of the entry that took the place.
    pub(super) places: OrdMap<(LockName, u64), Place>,
    pub(super) positions: OrdMap<(LeaseId, LockName), u64>,
    pub(super) counts: Counts,
    pub(super) sum: Sum,
    pub(super) bytes: usize,
}

impl Queues {
    pub(super) fn insert(&mut self, lock: &LockName, position: u64, place: Place) {
        self.counts.increment(place.lease);
        self.bytes += LEASE_RECORD_BYTES + lock.key.len() + place.value.len();
        self.positions.insert((place.lease, lock.clone()), position);
        self.places.insert((lock.clone(), position), place.clone());
        self.sum.add(LeasePart::Place(lock.clone(), position, place).hash());
    }

    /// Returns the position that the lease had.
    fn remove(&mut self, lock: &LockName, lease: LeaseId) -> Option<u64> {
        let position = self.positions.remove(&(lease, lock.clone()))?;
        let place = self.places.remove(&(lock.clone(), position))?;
        self.counts.decrement(lease);
        self.bytes -= LEASE_RECORD_BYTES + lock.key.len() + place.value.len();
        self.sum.subtract(LeasePart::Place(lock.clone(), position, place).hash());
        Some(position)
    }

    fn first(&self, lock: &LockName) -> Option<&Place> {
        let ((found, _), place) = self.places.range((lock.clone(), 0)..).next()?;
        (found == lock).then_some(place)
    }
}

impl Leases {
    /// The number of places in all queues.
    pub(in crate::kv) fn waiters(&self) -> usize {
        self.queues.places.len()
    }

    pub(in crate::kv) fn place(&self, lock: &LockName, lease: LeaseId) -> Option<&Place> {
        let position = self.queues.positions.get(&(lease, lock.clone()))?;
        self.queues.places.get(&(lock.clone(), *position))
    }

    /// The leases that wait for a lock, in the order in which they will get it.
    pub(in crate::kv) fn queue(&self, lock: LockName) -> impl Iterator<Item = LeaseId> {
        self.queues.places.range((lock.clone(), 0)..=(lock, u64::MAX)).map(|(_, it)| it.lease)
    }

    pub(in crate::kv) fn has_queue(&self, lock: &LockName) -> bool {
        self.queues.first(lock).is_some()
    }

    /// Puts a lease at the end of a queue, unless it has a position there already.
    pub(in crate::kv) fn join_queue(&mut self, lock: &LockName, place: Place) {
        let position = self.queues.remove(lock, place.lease).unwrap_or(place.requested_index);
        self.queues.insert(lock, position, place);
    }

    /// Records the outcome of a request, and removes the lease from the queue if it is there.
    pub(in crate::kv) fn conclude(
        &mut self,
        lock: &LockName,
        lease: LeaseId,
        outcome: LockOutcome,
    ) {
        self.queues.remove(lock, lease);
        self.results.0.insert((lock.clone(), lease), outcome);
    }

    pub(super) fn leave_all_queues(&mut self, lease: LeaseId) {
        let places = self.queues.positions.range((lease, LockName::new(Database::FIRST, b""))..);
        let own = places.take(self.queues.counts.get(lease));
        for lock in own.map(|((_, lock), _)| lock.clone()).collect::<Vec<_>>() {
            self.conclude(&lock, lease, LockOutcome::LeaseEnded);
        }
    }

    /// Removes this user's leases from the queues of the locks that the user may no longer take.
    pub(in crate::kv) fn leave_forbidden_queues(
        &mut self,
        user_id: u64,
        may_lock: impl Fn(&LockName) -> bool,
    ) {
        for (lease, lock) in self.queues.positions.clone().keys() {
            if self.get(*lease).is_some_and(|it| it.owner == user_id) && !may_lock(lock) {
                self.conclude(lock, *lease, LockOutcome::RightsLost);
            }
        }
    }

    /// The outcomes of the last entry, which has this index.
    pub(in crate::kv) fn results(&self, index: u64) -> impl Iterator<Item = LockResult> {
        self.results.0.iter().map(move |((lock, lease), outcome)| LockResult {
            index,
            lock: lock.clone(),
            lease: *lease,
            outcome: *outcome,
        })
    }

    pub(in crate::kv::store) fn clear_results(&mut self) {
        self.results = EntryResults::default();
    }

    /// For a cluster that is restored from a backup that ends at `index`. The leases go on, because
    /// their holders may still rely on them. The waiters may have been served since the backup.
    pub(in crate::kv) fn reset_for_new_cluster(&mut self, index: u64) {
        if self.is_used() {
            self.queues = Queues::default();
            self.header.restored_index = index;
        }
    }

    /// The lease to which the current entry has given this token.
    pub(in crate::kv) fn recipient_of(&self, lock: &LockName, token: u64) -> Option<LeaseId> {
        let of_lock = (lock.clone(), LeaseId(0))..=(lock.clone(), LeaseId(u64::MAX));
        let mut results = self.results.0.range(of_lock);
        results.find(|(_, it)| **it == LockOutcome::Granted { token }).map(|((_, lease), _)| *lease)
    }
}

impl Databases {
    /// The token with which a lease holds a lock.
    ///
    /// A key that has come from a backup or from another database has no valid token, because
    /// higher ones may have been issued since it was written. Its lease can get a new one.
    pub(in crate::kv) fn token_of(&self, lock: &LockName, lease: LeaseId) -> Option<u64> {
        let store = self.get(lock.database);
        let version = store.find(&lock.key)?.version;
        let is_current = version > self.leases.header.restored_index
            && version >= self.swapped_at(lock.database);
        (is_current && store.lease_of(&lock.key) == Some(lease)).then_some(version)
    }

    /// Whether the entry at `index` may grant the lock to this lease, without making it wait. An
    /// entry grants each lock only once, or two holders would have the same token.
    pub(in crate::kv) fn may_grant(&self, index: u64, lock: &LockName, lease: LeaseId) -> bool {
        let store = self.get(lock.database);
        let is_free = store.find(&lock.key).is_none() && !self.leases.has_queue(lock);
        (is_free || store.lease_of(&lock.key) == Some(lease))
            && self.leases.recipient_of(lock, index).is_none()
    }

    /// Writes the lock's key. The index of the entry is the token.
    pub(in crate::kv) fn grant_lock(
        &mut self,
        entry: &mut EntryContext<'_>,
        lock: &LockName,
        lease: LeaseId,
        value: Bytes,
    ) {
        assert!(self.leases.get(lease).is_some(), "no lock is granted to a lease that has ended");
        let store = self.select(entry, lock.database);
        store.put_copy(entry, lock.key.clone(), value, None);
        store.leased.attach(&lock.key, lease);
        entry.notify(Class::String, "set", &lock.key);
        self.leases.conclude(lock, lease, LockOutcome::Granted { token: entry.index });
    }

    /// Ends the entry at `index`: grants each lock whose key it has removed to the first waiter.
    /// The entry's events are the last in `events`.
    pub(in crate::kv) fn hand_over_locks(
        &mut self,
        index: u64,
        version: ClusterVersion,
        events: &mut Vec<Event>,
    ) {
        let own = &events[events.iter().rposition(|it| it.index != index).map_or(0, |at| at + 1)..];
        let queues = &self.leases.queues;
        let locks: Vec<LockName> = match own.iter().any(|event| event.effect == Effect::Gap) {
            true => queues.places.keys().map(|(lock, _)| lock.clone()).collect(),
            false => own
                .iter()
                .filter(|event| event.effect == Effect::Deleted)
                .map(|event| LockName { database: event.database, key: event.key.clone() })
                .filter(|lock| queues.first(lock).is_some())
                .collect(),
        };
        let mut entry = EntryContext::new(index, version, events);
        entry.notifications = self.notifications;
        locks.iter().for_each(|lock| self.hand_over(&mut entry, lock));
    }

    fn hand_over(&mut self, entry: &mut EntryContext<'_>, lock: &LockName) {
        while self.get(lock.database).find(&lock.key).is_none()
            && let Some(place) = self.leases.queues.first(lock).cloned()
        {
            match place.until_ms.is_some_and(|until_ms| until_ms < self.first().clock_ms()) {
                true => self.leases.conclude(lock, place.lease, LockOutcome::TimedOut),
                false => self.grant_lock(entry, lock, place.lease, place.value),
            }
        }
    }
}
