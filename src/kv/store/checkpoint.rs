//! What it takes to undo the writes of a script.
//!
//! A clone of the databases would do, but the first write after a clone copies a branch of the
//! table, with hundreds of reference counts. That takes longer than a short script. So the first
//! few keys are saved one by one, and a clone is taken only for the writes after those.

use super::leases::{LeasedKeys, Leases};
use super::table::{Large, NewValue, RowHeader};
use super::{Databases, HeldPops, Store};
use crate::kv::bytes::Bytes;
use crate::kv::database::Database;

/// The number of keys that are saved one by one. They are searched linearly.
const SAVED_KEYS_MAX: usize = 32;

/// The state before some writes. Each write must be announced before it happens, and the
/// checkpoint must end with `restore` or `discard`.
#[derive(Default)]
pub(in crate::kv) struct Checkpoint {
    /// The database of the saved keys, with its held pops. Its tombstones record their own changes.
    database: Option<(Database, HeldPops)>,
    /// The leases, if there are any, and the keys under them in that database.
    leases: Option<Box<(Leases, LeasedKeys)>>,
    /// Each with its row, if it had one.
    keys: Vec<(Bytes, Option<(RowHeader, Large)>)>,
    /// The state after the writes to `keys`, and before all others.
    clone: Option<Databases>,
}

impl Checkpoint {
    /// Announces a write to this key, its deadline, its lease, its tombstone or its held pops.
    pub(in crate::kv) fn save_key(&mut self, all: &mut Databases, database: Database, key: &Bytes) {
        if self.clone.is_some() {
            return;
        }
        // The first write to a database creates its store.
        let is_other = self.database.as_ref().is_some_and(|(saved, ..)| *saved != database);
        if is_other || !all.is_used(database) || self.keys.len() == SAVED_KEYS_MAX {
            return self.save_all(all);
        }
        if self.keys.iter().all(|(saved, _)| saved != key) {
            if self.database.is_none() {
                let store = all.get_mut(database);
                store.tombstones.begin_undo();
                self.database = Some((database, store.held_pops.clone()));
            }
            let store = all.get(database);
            if self.keys.is_empty() && all.leases.is_used() {
                self.leases = Some(Box::new((all.leases.clone(), store.leased.clone())));
            }
            self.keys.push((key.clone(), store.copy_of_row(key)));
        }
    }

    /// Announces any write.
    pub(in crate::kv) fn save_all(&mut self, all: &mut Databases) {
        if self.clone.is_none() {
            self.clone = Some(all.clone());
            // The clone has what was recorded so far, and covers the later changes.
            self.stop_recording(all);
        }
    }

    /// Makes the writes final.
    pub(in crate::kv) fn discard(self, all: &mut Databases) {
        self.stop_recording(all);
    }

    fn stop_recording(&self, all: &mut Databases) {
        if let Some((database, _)) = self.database {
            all.get_mut(database).tombstones.end_undo();
        }
    }

    /// Undoes the writes. Their events are the caller's to drop.
    pub(in crate::kv) fn restore(self, all: &mut Databases) {
        if let Some(clone) = self.clone {
            all.roll_back(clone);
        }
        if let Some((database, held_pops)) = self.database {
            let store = all.get_mut(database);
            store.tombstones.undo();
            store.held_pops = held_pops;
            self.keys.into_iter().for_each(|(key, row)| store.restore_row(&key, row));
            if let Some((leases, leased)) = self.leases.map(|saved| *saved) {
                store.leased = leased;
                all.leases = leases;
            }
        }
    }
}

impl Store {
    /// The row of a key, even of an expired one. A collection shares its memory with the original.
    fn copy_of_row(&self, key: &[u8]) -> Option<(RowHeader, Large)> {
        let row = self.table.get(self.table.row_of(key)?);
        Some((row.header(), row.found.value.into()))
    }

    fn restore_row(&mut self, key: &[u8], saved: Option<(RowHeader, Large)>) {
        if let Some(row) = self.table.row_of(key) {
            self.unlink(row);
        }
        let Some((header, value)) = saved else { return };
        let value = match &value {
            Large::String(string) => NewValue::string(string, || string.clone()),
            shared => NewValue::Large(shared.clone()),
        };
        let row = self.table.insert(key, header, value);
        self.totals.add(&self.table.get(row));
        self.expired += usize::from(self.has_passed(header.deadline));
    }
}
