//! The memory that the writes of scripts take until their entry ends, from cluster version 7 on.
//!
//! A write takes more than what it stores. It has an event, and because it may be undone, it copies
//! the parts of the key table and of the collection that it changes. Each part is copied once, so
//! a loop over one key costs little, and no script pays more for copies than the originals take.
//!
//! The real parts differ between servers, so these are estimates from the sizes of the values. They
//! are part of the log format. They leave out the events that MOVE and SWAPDB cause in the other
//! database, so a script that fills its budget with these commands takes somewhat more.

use std::collections::BTreeMap;

use crate::kv::commands::Budget;
use crate::kv::database::Database;
use crate::kv::digest::{Digest, Kind};
use crate::kv::store::{Store, Value};

/// A key's event, its row or tombstone, and its record here, without the copies of its name.
const KEY_BYTES: usize = 360;
const KEY_COPIES: usize = 3;

/// A key's two notifications, without its name.
const NOTIFICATION_BYTES: usize = 400;

/// The key table copies this many rows together. A row holds a limited part of its key and value.
const ROWS_PER_GROUP: usize = 16;
const ROW_BYTES: usize = 40;
const ROW_CONTENT_BYTES_MAX: usize = 600;

/// The nodes of the table's indexes that a write copies, and what each key takes in all of them.
const INDEX_PATH_BYTES: usize = 768;
const INDEX_BYTES_PER_KEY: usize = 32;

/// A leaf of a collection. It holds a longer element only as a reference, which a copy shares.
const NODE_BYTES: usize = 2048;
const INLINE_BYTES_MAX: usize = 256;

/// An estimate of a collection's memory, as a multiple of the arguments that have filled it.
const MEMORY_PER_ARGUMENT_BYTE: u64 = 3;

/// What the scripts of one entry have been charged for.
#[derive(Default)]
pub(super) struct Footprint {
    /// By a hash of the database and the key.
    keys: BTreeMap<u64, Written>,
    /// What has not been copied yet of each database's table.
    tables: BTreeMap<Database, Uncopied>,
    totals: Totals,
    /// The number of the running script, and what it has replaced here, in case it starts again.
    script: usize,
    replaced_keys: Vec<(u64, Written)>,
    replaced_tables: BTreeMap<Database, Uncopied>,
    replaced_totals: Totals,
}

/// Sums over the writes to all keys.
#[derive(Clone, Copy, Default)]
struct Totals {
    /// The size of the arguments that may have been stored.
    argument_bytes: usize,
    /// The number of commands that may have moved data to another database.
    database_moves: usize,
}

#[derive(Clone, Copy)]
struct Uncopied {
    group_bytes: usize,
    row_bytes: usize,
    index_bytes: usize,
}

#[derive(Clone, Copy)]
struct Written {
    /// The last script that has written the key.
    script: usize,
    /// The elements before the current write.
    len: usize,
    /// The nodes of the original collection that have not been copied yet.
    uncopied_bytes: usize,
    /// The size of all arguments so far, and the part of it that has been charged.
    argument_bytes: usize,
    charged_bytes: usize,
    /// [`Totals::database_moves`] at the last write. After another move, both sizes restart at 0.
    database_moves: usize,
}

/// What one command does to each of its keys.
#[derive(Clone, Copy)]
pub(super) struct Write {
    /// The size of the arguments that it may store.
    pub(super) argument_bytes: usize,
    /// How many elements it names.
    pub(super) elements: usize,
    /// It works at an end of a list or a stream, in the nodes that the last such write has copied.
    pub(super) is_at_end: bool,
}

fn id(database: Database, key: &[u8]) -> u64 {
    Digest::of(Kind::Pair).number(database.number().into()).bytes(key).value()
}

fn len(value: Option<Value<'_>>) -> usize {
    if let Some(Value::Collection(it)) = value { it.len() } else { 0 }
}

/// Lowers `left` by up to `bytes`, and returns by how much.
fn take(left: &mut usize, bytes: usize) -> usize {
    let taken = bytes.min(*left);
    *left -= taken;
    taken
}

impl Footprint {
    /// The memory of announcing a write to a key.
    pub(super) fn notification_bytes(key: &[u8]) -> usize {
        NOTIFICATION_BYTES + 2 * key.len()
    }

    /// Starts the next script.
    pub(super) fn mark(&mut self) {
        self.script += 1;
        self.replaced_keys.clear();
        self.replaced_tables.clone_from(&self.tables);
        self.replaced_totals = self.totals;
    }

    /// Forgets the writes since `mark`.
    pub(super) fn roll_back(&mut self) {
        self.keys.retain(|_, written| written.script != self.script);
        self.keys.extend(self.replaced_keys.drain(..));
        self.tables.clone_from(&self.replaced_tables);
        self.totals = self.replaced_totals;
    }

    /// Counts a write's arguments, once for all of its keys.
    pub(super) fn count_arguments(&mut self, write: Write) {
        self.totals.argument_bytes += write.argument_bytes;
    }

    /// The memory of the largest value that the scripts can have built from their arguments.
    pub(super) fn built_bytes_max(&self) -> u64 {
        MEMORY_PER_ARGUMENT_BYTE * self.totals.argument_bytes as u64
    }

    /// Notes that a key is about to be written. If that is the first time, returns its cost.
    pub(super) fn before(
        &mut self,
        store: &Store,
        database: Database,
        key: &[u8],
        old_value: Option<Value<'_>>,
    ) -> Option<usize> {
        let id = id(database, key);
        if let Some(written) = self.keys.get_mut(&id) {
            if written.script != self.script {
                self.replaced_keys.push((id, *written));
            }
            written.script = self.script;
            written.len = len(old_value);
            if written.database_moves != self.totals.database_moves {
                written.argument_bytes = 0;
                written.charged_bytes = 0;
                written.database_moves = self.totals.database_moves;
            }
            return None;
        }
        let mut uncopied_bytes = match old_value {
            Some(Value::Collection(it)) => {
                Budget::size_of_elements(it.len(), it.bytes().min(it.len() * INLINE_BYTES_MAX))
            }
            _ => 0,
        };
        let table = self.tables.entry(database).or_insert_with(|| Uncopied::of(store));
        let group_bytes = if old_value.is_some() { table.group_bytes } else { 0 };
        let copied_bytes = take(&mut table.row_bytes, group_bytes)
            + take(&mut table.index_bytes, INDEX_PATH_BYTES)
            + take(&mut uncopied_bytes, 2 * NODE_BYTES);
        let written = Written {
            script: self.script,
            len: len(old_value),
            uncopied_bytes,
            argument_bytes: 0,
            charged_bytes: 0,
            database_moves: self.totals.database_moves,
        };
        self.keys.insert(id, written);
        Some(KEY_BYTES + KEY_COPIES * key.len() + copied_bytes)
    }

    /// The memory that a write has taken in the value of a key.
    pub(super) fn after(
        &mut self,
        store: &Store,
        database: Database,
        key: &[u8],
        write: Write,
    ) -> usize {
        let Some(written) = self.keys.get_mut(&id(database, key)) else { return 0 };
        let Some(found) = store.find(key) else { return 0 };
        let changed = write.elements.max(written.len.abs_diff(len(Some(found.value))));
        // The deadlines of fields are in two trees of their own.
        let trees = if found.value.expiring_hash().is_some() { 3 } else { 1 };
        let nodes = if write.is_at_end { 0 } else { changed * trees };
        // What was replaced or removed again has been freed.
        written.argument_bytes += write.argument_bytes;
        let stored_bytes = written.argument_bytes.min(Budget::size_of(found.value));
        let added_bytes = stored_bytes.saturating_sub(written.charged_bytes);
        written.charged_bytes += added_bytes;
        // The event of a string may hold a copy of its own.
        let copies = if let Value::String(_) = found.value { 2 } else { 1 };
        copies * added_bytes + take(&mut written.uncopied_bytes, nodes.saturating_mul(NODE_BYTES))
    }

    /// Passes the charge for data that has left `source` to `destination`, as far as that key needs
    /// it. Otherwise [`Footprint::after`] would take the data for freed, and a loop of SET and
    /// RENAME would pay for only one value.
    pub(super) fn move_charge(
        &mut self,
        store: &Store,
        database: Database,
        source: &[u8],
        destination: &[u8],
    ) {
        let size = |key| store.find(key).map_or(0, |found| Budget::size_of(found.value));
        let charge = |key| self.keys.get(&id(database, key)).map_or(0, |it| it.charged_bytes);
        let unused_bytes = charge(source).saturating_sub(size(source));
        let bytes = unused_bytes.min(size(destination).saturating_sub(charge(destination)));
        if let Some(written) = self.keys.get_mut(&id(database, source)) {
            written.argument_bytes -= bytes;
            written.charged_bytes -= bytes;
        }
        if let Some(written) = self.keys.get_mut(&id(database, destination)) {
            written.argument_bytes += bytes;
            written.charged_bytes += bytes;
        }
    }

    /// Makes the next write to each key pay in full, because its data may be in another database.
    pub(super) fn forget_charges(&mut self) {
        self.totals.database_moves += 1;
    }
}

impl Uncopied {
    fn of(store: &Store) -> Uncopied {
        let keys = store.len_with_expired();
        let content_bytes = (store.bytes() / keys.max(1) as u64).min(ROW_CONTENT_BYTES_MAX as u64);
        let row_bytes = ROW_BYTES + content_bytes as usize;
        Uncopied {
            group_bytes: ROWS_PER_GROUP * row_bytes,
            row_bytes: keys.saturating_mul(row_bytes),
            index_bytes: keys.saturating_mul(INDEX_BYTES_PER_KEY),
        }
    }
}
