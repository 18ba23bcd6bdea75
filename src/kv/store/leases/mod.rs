//! The leases that clients hold, the keys under them, and the queues of locks.
//!
//! A lease is a promise to keep some keys for as long as a client renews it. It is not the leader's
//! lease for reads (`server/ext/read_lease.rs`). A lock is an ordinary key under a lease, and its
//! version is the fencing token. Only the queue of the leases that wait for it is new.
//!
//! | file | content |
//! |---|---|
//! | `clock` | lease time, which stops while the cluster cannot accept a renewal |
//! | `keys` | the keys of one database that are under a lease |
//! | `locks` | who holds a lock, who waits for it, and the handover |
//! | `parts` | all of this in a snapshot and in the state hash |
//!
//! The commands are in `kv/commands/leases`. The leader advances lease time in
//! `server/ext/lease_time.rs`, and a client waits for a lock in `server/waiters/lock.rs`.
//!
//! Invariants, between entries:
//!
//! - Every key under a lease, and every place in a queue, belongs to a lease that has not ended.
//! - A lock that has a queue is a key in the store.
//!
//! The constants in this folder are part of the log format.

mod clock;
mod keys;
mod locks;
mod parts;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

#[cfg(test)]
pub(crate) use self::clock::LEASE_TICK_MS;
use self::clock::LeaseClock;
pub(crate) use self::clock::{LEASE_GRACE_MS, LEASE_STALL_MS};
pub(super) use self::keys::LeasedKeys;
pub(in crate::kv) use self::locks::Place;
pub(crate) use self::locks::{LockName, LockOutcome, LockResult};
pub(in crate::kv) use self::parts::LeasePart;
use super::{Class, Databases, EntryContext, Tally};
use crate::config::limits::EXPIRED_PER_CLOCK_ENTRY_MAX;
use crate::kv::bytes::Bytes;
use crate::kv::database::{Database, DatabaseSet};
use crate::kv::digest::Sum;

/// The memory of a lease, a key's record or a place, apart from names and values: an item in each
/// of two trees, whose nodes may be half empty.
pub(in crate::kv) const LEASE_RECORD_BYTES: usize = 256;

/// Identifies a lease. It is at least the index of the entry that granted the lease, so not even a
/// restored cluster uses an id again.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub(crate) struct LeaseId(pub(crate) u64);

/// The user who has sent an entry, as far as the right to use a lease depends on it.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::kv) struct Author {
    pub(in crate::kv) user_id: u64,
    pub(in crate::kv) may_write_all_keys: bool,
    pub(in crate::kv) forbidden_databases: DatabaseSet,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(in crate::kv) struct Lease {
    /// The id of the user who was granted it.
    owner: u64,
    pub(in crate::kv) ttl_ms: u64,
    /// The index of the entry that granted it or last renewed it.
    renewed_index: u64,
    /// The lease time of that entry plus `ttl_ms`.
    deadline_ms: u64,
    /// The lease time at which a tick next looks at the lease. It is `deadline_ms`, unless the tick
    /// at that time has granted the grace period of an outage.
    due_ms: u64,
}

impl Lease {
    /// Ending a lease deletes its keys, so it is not open to everybody who can guess its id.
    pub(in crate::kv) fn is_open_to(&self, author: Author) -> bool {
        author.user_id == self.owner || author.may_write_all_keys
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(in crate::kv) struct Header {
    last_id: LeaseId,
    clock: LeaseClock,
    /// The last index of the backup, if these leases were restored from one.
    restored_index: u64,
}

/// All leases and queues. A clone is cheap.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::kv) struct Leases {
    header: Header,
    by_id: OrdMap<LeaseId, Lease>,
    by_due_ms: OrdSet<(u64, LeaseId)>,
    /// The sum of the hashes of the leases.
    sum: Sum,
    queues: locks::Queues,
    results: locks::EntryResults,
    expirations: Tally,
}

impl Leases {
    pub(in crate::kv) fn len(&self) -> usize {
        self.by_id.len()
    }

    pub(in crate::kv) fn expirations(&self) -> u64 {
        self.expirations.0
    }

    /// Whether a lease has ever been granted. Until then, entries skip all of this module.
    #[inline]
    pub(in crate::kv) fn is_used(&self) -> bool {
        self.header.last_id.0 > 0
    }

    pub(in crate::kv) fn get(&self, id: LeaseId) -> Option<Lease> {
        self.by_id.get(&id).copied()
    }

    pub(in crate::kv) fn iter_from(&self, id: LeaseId) -> impl Iterator<Item = (LeaseId, Lease)> {
        self.by_id.range(id..).map(|(id, lease)| (*id, *lease))
    }

    /// For how long the lease lasts at least, at log time `log_ms`.
    pub(in crate::kv) fn remaining_ms(&self, lease: Lease, log_ms: u64) -> u64 {
        let clock = self.header.clock;
        let end_ms = clock.end_with_grace_ms(lease.deadline_ms, lease.renewed_index);
        let longest_ms = if end_ms > lease.deadline_ms { LEASE_GRACE_MS } else { lease.ttl_ms };
        end_ms.saturating_sub(clock.now_ms(log_ms)).min(longest_ms)
    }

    /// The log time at which the leader should append the next tick, if there is any lease.
    pub(in crate::kv) fn next_tick_ms(&self) -> Option<u64> {
        self.by_due_ms.get_min().map(|(due_ms, _)| self.header.clock.next_tick_ms(*due_ms))
    }

    fn insert(&mut self, id: LeaseId, lease: Lease) {
        self.remove(id);
        self.by_id.insert(id, lease);
        self.by_due_ms.insert((lease.due_ms, id));
        self.sum.add(LeasePart::Lease(id, lease).hash());
    }

    fn remove(&mut self, id: LeaseId) {
        if let Some(lease) = self.by_id.remove(&id) {
            self.by_due_ms.remove(&(lease.due_ms, id));
            self.sum.subtract(LeasePart::Lease(id, lease).hash());
        }
    }
}

impl Databases {
    pub(in crate::kv) fn grant_lease(&mut self, entry: &EntryContext<'_>, ttl_ms: u64) -> LeaseId {
        if self.leases.by_id.is_empty() {
            self.leases.header.clock = LeaseClock::starting_at(self.first().clock_ms());
        }
        let id = LeaseId(entry.index.max(self.leases.header.last_id.0 + 1));
        self.leases.header.last_id = id;
        self.start_lease(entry, id, entry.author.user_id, ttl_ms);
        id
    }

    /// The lease must exist.
    pub(in crate::kv) fn renew_lease(&mut self, entry: &EntryContext<'_>, id: LeaseId) {
        let Lease { owner, ttl_ms, .. } = self.leases.by_id[&id];
        self.start_lease(entry, id, owner, ttl_ms);
    }

    fn start_lease(&mut self, entry: &EntryContext<'_>, id: LeaseId, owner: u64, ttl_ms: u64) {
        let now_ms = self.leases.header.clock.now_ms(self.first().clock_ms());
        let renewed_index = entry.index;
        let deadline_ms = now_ms.saturating_add(ttl_ms);
        let lease = Lease { owner, ttl_ms, renewed_index, deadline_ms, due_ms: deadline_ms };
        self.leases.insert(id, lease);
    }

    /// The number of keys under a lease, and of locks that it waits for.
    pub(in crate::kv) fn lease_size(&self, id: LeaseId) -> usize {
        let keys: usize = self.iter().map(|(_, store)| store.leased.count(id)).sum();
        keys + self.leases.queues.counts.get(id)
    }

    /// Whether the lease has a key in a database that `author` may not use.
    pub(in crate::kv) fn has_forbidden_key(&self, id: LeaseId, author: Author) -> bool {
        author.forbidden_databases.iter().any(|database| self.get(database).leased.count(id) > 0)
    }

    /// Deletes a lease with its keys and its places. Each key gets this keyspace notification.
    pub(in crate::kv) fn end_lease(
        &mut self,
        entry: &mut EntryContext<'_>,
        id: LeaseId,
        (class, event): (Class, &str),
    ) {
        self.leases.remove(id);
        self.leases.leave_all_queues(id);
        let keys: Vec<(Database, Bytes)> = self
            .iter()
            .flat_map(|(database, store)| store.leased.keys_of(id).map(move |key| (database, key)))
            .collect();
        for (database, key) in keys {
            self.select(entry, database).remove(entry, &key);
            entry.notify(class, event, &key);
        }
    }

    /// Applies a tick: advances lease time, and ends the leases that have run out. If there are
    /// many, the rest stay alive until the next tick.
    pub(in crate::kv) fn tick_leases(&mut self, entry: &mut EntryContext<'_>, elected_at_ms: u64) {
        if self.leases.by_id.is_empty() {
            return;
        }
        let log_ms = self.first().clock_ms();
        self.leases.header.clock.tick(entry.index, log_ms, elected_at_ms);
        let clock = self.leases.header.clock;
        let mut work = 0;
        while work < EXPIRED_PER_CLOCK_ENTRY_MAX
            && let Some(&(due_ms, id)) = self.leases.by_due_ms.get_min()
            && clock.has_passed(due_ms)
        {
            work += 1;
            let lease = self.leases.by_id[&id];
            let due_ms = clock.end_with_grace_ms(lease.deadline_ms, lease.renewed_index);
            if clock.has_passed(due_ms) {
                work += self.lease_size(id);
                self.leases.expirations.0 += 1;
                self.end_lease(entry, id, (Class::Expired, "expired"));
            } else {
                self.leases.insert(id, Lease { due_ms, ..lease });
            }
        }
    }

    /// The memory of all leases, beyond their keys. It is the same on all servers.
    pub(super) fn lease_bytes(&self) -> u64 {
        let keys: usize = self.iter().map(|(_, store)| store.leased.bytes).sum();
        (self.leases.len() * LEASE_RECORD_BYTES + keys + self.leases.queues.bytes) as u64
    }
}

/// A number for each lease. Zeros are not stored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Counts(OrdMap<LeaseId, usize>);

impl Counts {
    fn get(&self, id: LeaseId) -> usize {
        self.0.get(&id).copied().unwrap_or(0)
    }

    fn increment(&mut self, id: LeaseId) {
        self.0.insert(id, self.get(id) + 1);
    }

    fn decrement(&mut self, id: LeaseId) {
        match self.get(id) - 1 {
            0 => self.0.remove(&id),
            count => self.0.insert(id, count),
        };
    }
}
