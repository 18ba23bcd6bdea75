//! Large values that an entry has removed, on their way to being freed.
//!
//! Freeing a million elements takes long, and every client would wait for it. The store has no
//! thread of its own, so it sets them aside. Whoever applies the entries may take them and free
//! them elsewhere. What is not taken is freed when the next entry starts.

use std::hash::{Hash, Hasher};
use std::mem;

use super::Store;
use super::field_deadlines::FieldIndex;
use super::table::Table;
use super::tombstones::Tombstones;
use crate::kv::collections::Collection;

/// Freeing less than this is quicker than waking another thread.
const GARBAGE_BYTES_MIN: u64 = 64 * 1024;

/// Memory that the state has no more use for. Dropping it frees the memory.
///
/// It is not part of the state: a clone is empty, and all values compare and hash as equal.
#[derive(Debug, Default)]
pub struct Garbage(pub(super) Vec<Item>);

#[derive(Debug)]
pub(super) enum Item {
    Collection(Collection),
    /// The contents of a store, with the average memory of a row.
    Store(Box<(Table, Tombstones, FieldIndex)>, u64),
}

impl Item {
    fn memory_bytes(&self) -> u64 {
        match self {
            Item::Collection(collection) => collection.memory_bytes() as u64,
            Item::Store(contents, row_bytes) => contents.0.len() as u64 * row_bytes,
        }
    }
}

impl Garbage {
    /// Whether there is nothing to free.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// About how much memory dropping it would free.
    pub(crate) fn memory_bytes(&self) -> u64 {
        self.0.iter().map(Item::memory_bytes).sum()
    }

    /// Frees each value that takes at most this much memory.
    pub(in crate::kv) fn free_up_to(&mut self, bytes_max: u64) {
        self.0.retain(|item| item.memory_bytes() > bytes_max);
    }

    /// Frees one collection or a few thousand keys, and returns about how many bytes that were.
    pub fn free_part(&mut self) -> u64 {
        if let Some(Item::Store(contents, row_bytes)) = self.0.last_mut()
            && contents.0.len() > 0
        {
            return contents.0.free_rows() as u64 * *row_bytes;
        }
        match self.0.pop() {
            Some(Item::Collection(collection)) => collection.memory_bytes() as u64,
            _ => 0,
        }
    }

    /// Sets a removed collection aside, or frees it at once if that is quick.
    pub(in crate::kv) fn add_collection(&mut self, collection: Collection) {
        if collection.memory_bytes() as u64 >= GARBAGE_BYTES_MIN {
            self.0.push(Item::Collection(collection));
        }
    }

    pub(in crate::kv) fn append(&mut self, other: &mut Garbage) {
        self.0.append(&mut other.0);
    }
}

impl Store {
    /// What the current entry has set aside.
    pub(in crate::kv) fn garbage(&mut self) -> &mut Garbage {
        &mut self.garbage
    }

    /// Frees the indexes that writing a snapshot does not read.
    pub(in crate::kv) fn keep_only_for_snapshot(&mut self) {
        self.table.drop_other_orders();
    }

    /// Turns all keys into garbage, together with these tombstones.
    pub(super) fn discard_keys(&mut self, tombstones: Tombstones) {
        let table = mem::take(&mut self.table);
        let totals = mem::take(&mut self.totals);
        self.expired = 0;
        if totals.memory_bytes.0 >= GARBAGE_BYTES_MIN {
            let row_bytes = totals.memory_bytes.0 / table.len().max(1) as u64;
            let contents = Box::new((table, tombstones, totals.expiring_hashes));
            self.garbage.0.push(Item::Store(contents, row_bytes));
        }
    }

    /// Turns the whole store into garbage.
    pub(in crate::kv) fn discard(&mut self) {
        let tombstones = mem::take(&mut self.tombstones);
        self.discard_keys(tombstones);
    }
}

impl Clone for Garbage {
    fn clone(&self) -> Garbage {
        Garbage::default()
    }
}

impl PartialEq for Garbage {
    fn eq(&self, _: &Garbage) -> bool {
        true
    }
}

impl Eq for Garbage {}

impl Hash for Garbage {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}
