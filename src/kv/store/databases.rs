//! The numbered databases: one [`Store`] each, all with the same clock.
//!
//! Most clusters use only database 0. Another one gets its store from the first entry that writes
//! to it, and costs nothing until then. It keeps that store when it becomes empty again, because
//! WATCH needs the tombstones.

use std::collections::BTreeMap;
use std::{iter, mem};

use super::leases::Leases;
use super::table::DefragmentCursor;
use super::{
    Channels, EntryContext, FunctionTable, Notifications, Reserve, ScriptTable, Store, Tally,
};
use crate::config::limits::{DATABASES, SWAP_LISTED_KEYS_MAX};
use crate::kv::cluster::{ClusterVersion, since};
use crate::kv::database::Database;
use crate::kv::digest::{Digest, Kind, Sum};
use crate::kv::validate::{Validation, ensure};

/// Every database.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(in crate::kv) struct Databases {
    /// Database 0 and those that have been written to, in ascending order.
    used: Vec<(Database, Store)>,
    /// What every other database looks like: no keys, and the current clock.
    unused: Store,
    /// For each database, the index of the last SWAPDB that involved it, or 0.
    swapped_at: [u64; DATABASES],
    pub(in crate::kv) notifications: Notifications,
    /// What TIME has last returned to a script, in microseconds, or 0.
    pub(in crate::kv) script_time_us: u64,
    /// Counts the reads on this server, to seed their random choices.
    reads: Tally,
    /// How many keys expiry has removed or changed at the start of the last entry.
    last_expired: Tally,
    pub(in crate::kv) scripts: ScriptTable,
    pub(in crate::kv) functions: FunctionTable,
    pub(in crate::kv) channels: Channels,
    pub(in crate::kv) reserve: Reserve,
    /// Those of single databases, while they are in use.
    pub(in crate::kv) database_reserves: BTreeMap<Database, Reserve>,
    pub(in crate::kv) leases: Leases,
    /// The limit on the memory of all tombstones, from cluster version 8 on.
    tombstone_bytes_max: Option<u64>,
}

impl Default for Databases {
    fn default() -> Databases {
        Databases::from(Store::default())
    }
}

/// Database 0 alone.
impl From<Store> for Databases {
    fn from(first: Store) -> Databases {
        let unused = Store { clock: first.clock, ..Store::default() };
        let used = vec![(Database::FIRST, first)];
        Databases {
            used,
            unused,
            swapped_at: [0; DATABASES],
            notifications: Notifications::default(),
            script_time_us: 0,
            reads: Tally::default(),
            last_expired: Tally::default(),
            scripts: ScriptTable::default(),
            functions: FunctionTable::default(),
            channels: Channels::default(),
            reserve: Reserve::default(),
            database_reserves: BTreeMap::new(),
            leases: Leases::default(),
            tombstone_bytes_max: None,
        }
    }
}

impl Databases {
    pub(in crate::kv) fn first(&self) -> &Store {
        &self.used[0].1
    }

    pub(in crate::kv) fn first_mut(&mut self) -> &mut Store {
        &mut self.used[0].1
    }

    pub(in crate::kv) fn get(&self, database: Database) -> &Store {
        self.position(database).map_or(&self.unused, |at| &self.used[at].1)
    }

    /// A store for a query that prefetches. Nothing may be written to it.
    pub(in crate::kv) fn for_query(&mut self, database: Database) -> &mut Store {
        self.position(database).map_or(&mut self.unused, |at| &mut self.used[at].1)
    }

    /// The store of a database that [is used](Self::is_used).
    pub(super) fn get_mut(&mut self, database: Database) -> &mut Store {
        let at = self.position(database).expect("a database keeps its store");
        &mut self.used[at].1
    }

    /// Whether a database has a store of its own.
    pub(super) fn is_used(&self, database: Database) -> bool {
        self.position(database).is_ok()
    }

    /// The sum of [`Store::memory_bytes`], and the memory of the tables beside the stores.
    pub(in crate::kv) fn memory_bytes(&self) -> u64 {
        self.iter().map(|(_, store)| store.memory_bytes()).sum::<u64>() + self.shared_bytes()
    }

    /// The memory of scripts, libraries, subscriptions and leases. It is the same on all servers.
    fn shared_bytes(&self) -> u64 {
        let mut bytes = self.functions.memory_bytes();
        if !self.scripts.by_digest.is_empty() {
            bytes += self.scripts.memory_bytes();
        }
        if !self.channels.0.is_empty() {
            bytes += self.channels.memory_bytes();
        }
        if self.leases.is_used() {
            bytes += self.lease_bytes();
        }
        bytes
    }

    /// Whether the last entry has removed values that take long to free.
    pub(in crate::kv) fn has_garbage(&self) -> bool {
        self.iter().any(|(_, store)| store.has_garbage())
    }

    /// The sum of [`Store::nominal_bytes`]. From cluster version 7 on it also counts the overhead
    /// of streams and their consumers, the scripts and the subscriptions.
    pub(in crate::kv) fn nominal_bytes(&self, version: ClusterVersion) -> u64 {
        let bytes = self.iter().map(|(_, store)| store.nominal_bytes()).sum();
        if version < since::FULL_NOMINAL_SIZE {
            return bytes;
        }
        let streams: u64 = self.iter().map(|(_, store)| store.totals.overhead_bytes).sum();
        bytes + streams + self.shared_bytes()
    }

    /// One database's part of that.
    pub(in crate::kv) fn nominal_bytes_in(&self, database: Database) -> u64 {
        let store = self.get(database);
        store.nominal_bytes() + store.totals.overhead_bytes
    }

    /// A store to write to. The changes that `entry` records next are in this database.
    pub(in crate::kv) fn select(
        &mut self,
        entry: &mut EntryContext<'_>,
        database: Database,
    ) -> &mut Store {
        entry.database = database;
        let at = self.position(database).unwrap_or_else(|at| {
            self.add_store(at, database);
            at
        });
        &mut self.used[at].1
    }

    #[cold]
    fn add_store(&mut self, at: usize, database: Database) {
        self.used.insert(at, (database, self.unused.clone()));
        self.set_tombstone_limit(self.tombstone_bytes_max);
        self.stores_mut().for_each(Store::trim_tombstones);
    }

    /// Divides the limit among the databases in use.
    pub(in crate::kv) fn set_tombstone_limit(&mut self, bytes: Option<u64>) {
        self.tombstone_bytes_max = bytes;
        let share_bytes = bytes.map(|bytes| bytes / self.used.len() as u64);
        self.stores_mut().for_each(|store| store.tombstone_bytes_max = share_bytes);
    }

    /// Database 0 and those that have been written to, in ascending order.
    pub(in crate::kv) fn iter(&self) -> impl Iterator<Item = (Database, &Store)> {
        self.used.iter().map(|(database, store)| (*database, store))
    }

    /// The stores of `iter`, to take their garbage.
    pub(in crate::kv) fn stores_mut(&mut self) -> impl Iterator<Item = &mut Store> {
        self.used.iter_mut().map(|(_, store)| store)
    }

    /// Starts an entry: advances the clock, and removes up to `removed_max` expired keys in total.
    /// The databases take turns to go first, so that a backlog in one does not starve the others.
    pub(in crate::kv) fn advance(
        &mut self,
        entry: &mut EntryContext<'_>,
        timestamp_ms: u64,
        removed_max: usize,
    ) {
        entry.notifications = self.notifications;
        let turn = if self.used.len() == 1 { 0 } else { entry.index % self.used.len() as u64 };
        let (later, sooner) = self.used.split_at_mut(turn as usize);
        let mut removed = 0;
        let mut changed = 0;
        for (database, store) in sooner.iter_mut().chain(later) {
            entry.database = *database;
            let (its_removed, keys) = store.advance(entry, timestamp_ms, removed_max - removed);
            removed += its_removed;
            changed += keys;
        }
        self.last_expired.0 = changed as u64;
        entry.database = Database::FIRST;
        self.unused.clock = self.first().clock;
        if !self.scripts.by_digest.is_empty() {
            self.scripts.prune(self.unused.clock.log_ms);
        }
        if self.reserve.used_bytes > 0 || !self.database_reserves.is_empty() {
            self.repay_reserves();
        }
        if self.leases.is_used() {
            self.leases.clear_results();
        }
    }

    pub(in crate::kv) fn expired_by_last_entry(&self) -> usize {
        self.last_expired.0 as usize
    }

    pub(in crate::kv) fn flushes(&self) -> u64 {
        self.iter().map(|(_, store)| store.flushes.0).sum()
    }

    /// See [`Store::set_time_offset`].
    pub(in crate::kv) fn set_time_offset(&mut self, entry: &mut EntryContext<'_>, offset_ms: i64) {
        for (database, store) in &mut self.used {
            entry.database = *database;
            store.set_time_offset(entry, offset_ms);
        }
        entry.database = Database::FIRST;
        self.unused.clock = self.first().clock;
    }

    /// The earliest deadline of any key in memory, expired keys included, in log time.
    pub(in crate::kv) fn next_deadline_ms(&self) -> Option<u64> {
        let expiring = self.iter().filter(|(_, store)| store.has_deadlines());
        expiring.filter_map(|(_, store)| store.next_deadline_ms()).min()
    }

    /// Exchanges the keys of two different databases.
    pub(in crate::kv) fn swap(&mut self, entry: &mut EntryContext<'_>, pair: [Database; 2]) {
        entry.merge_events();
        entry.limit_listed_keys(2 * SWAP_LISTED_KEYS_MAX); // each leaves one and enters the other
        for (database, other) in [(pair[0], pair[1]), (pair[1], pair[0])] {
            let old = self.select(entry, database);
            entry.record_flush(old.len_with_expired(), old.contents().map(|(key, _)| key));
            let new = self.get(other);
            let pairs = new.in_key_order(&[]).filter_map(|(key, it)| Some((key.get(), it?.value)));
            entry.record_contents(new.len_with_expired(), pairs);
            self.swapped_at[usize::from(database.number())] = entry.index;
        }
        if let [Ok(one), Ok(other)] = pair.map(|database| self.position(database)) {
            self.used[one].0 = pair[1];
            self.used[other].0 = pair[0];
            self.used.swap(one, other);
        }
    }

    /// Returns to a clone that was taken earlier in the same entry. A clone has no hash index and
    /// no garbage, so it gets those of the state that it replaces.
    pub(in crate::kv) fn roll_back(&mut self, checkpoint: Databases) {
        for (database, mut abandoned) in mem::replace(self, checkpoint).used {
            if let Ok(at) = self.position(database) {
                let store = &mut self.used[at].1;
                store.garbage.append(&mut abandoned.garbage);
                store.table.take_index(abandoned.table);
            }
        }
    }

    /// The index of the last SWAPDB that involved this database, or 0.
    pub(in crate::kv) fn swapped_at(&self, database: Database) -> u64 {
        self.swapped_at[usize::from(database.number())]
    }

    /// Like [`Store::last_modified`]. SWAPDB counts as a write to every key of both databases.
    pub(in crate::kv) fn last_modified(&self, database: Database, key: &[u8]) -> u64 {
        self.get(database).last_modified(key).max(self.swapped_at(database))
    }

    /// A number that differs at each call. It is not part of the replicated state.
    pub(in crate::kv) fn next_read(&mut self) -> u64 {
        self.reads.0 += 1;
        self.reads.0
    }

    /// The hash of all databases, and of the values beside them unless they are unused.
    pub(in crate::kv) fn hash(&self) -> u64 {
        let with = |hash, value| Digest::of(Kind::Table).number(hash).number(value).value();
        let Reserve { used_bytes, store_bytes } = self.reserve;
        let values =
            [self.notifications.bits().into(), self.script_time_us, used_bytes, store_bytes];
        let used = values.into_iter().filter(|value| *value != 0);
        let reserves = self.database_reserves.iter().flat_map(|(database, reserve)| {
            [database.number().into(), reserve.used_bytes, reserve.store_bytes]
        });
        used.chain(reserves)
            .chain(self.lease_hash())
            .chain(self.functions.state_hash())
            .fold(self.stores_hash(), with)
    }

    /// While only database 0 has been used, this is the hash of its store.
    fn stores_hash(&self) -> u64 {
        if let [(_, first)] = &self.used[..] {
            return first.hash();
        }
        let add = |digest: Digest, (database, store): (Database, &Store)| {
            digest
                .number(database.number().into())
                .number(self.swapped_at(database))
                .number(store.hash())
        };
        self.iter().fold(Digest::of(Kind::Table), add).value()
    }

    /// Calls [`Store::recompute_sums`] with one of `pairs` for each item of `iter`.
    pub(in crate::kv) fn recompute_sums(&mut self, pairs: &[Sum]) {
        self.channels.recompute_sums();
        iter::zip(&mut self.used, pairs).for_each(|((_, store), sum)| store.recompute_sums(*sum));
        self.scripts.recompute_sum();
        self.functions.recompute_sum();
        self.recompute_lease_sums();
    }

    /// Validates and adds the next database of a snapshot.
    pub(in crate::kv) fn load(
        &mut self,
        database: Database,
        store: Store,
        swapped_at: u64,
    ) -> Validation {
        if database == Database::FIRST && self.used.len() == 1 {
            *self = Databases::from(store);
        } else {
            let is_next = self.position(database) == Err(self.used.len());
            ensure(is_next, "databases are not in order")?;
            ensure(store.clock == self.unused.clock, "databases have different clocks")?;
            self.used.push((database, store));
        }
        self.swapped_at[usize::from(database.number())] = swapped_at;
        Ok(())
    }

    fn position(&self, database: Database) -> Result<usize, usize> {
        self.used.binary_search_by_key(&database, |(database, _)| *database)
    }

    /// Moves about this many bytes to new allocations. Returns whether the pass is complete.
    pub(in crate::kv) fn defragment(
        &mut self,
        cursor: &mut DefragmentCursor,
        bytes: usize,
    ) -> bool {
        let end_bytes = cursor.work_bytes + bytes;
        while cursor.work_bytes < end_bytes {
            let Some((_, store)) = self.used.get_mut(cursor.store) else { return true };
            store.table.defragment(cursor);
        }
        false
    }
}
