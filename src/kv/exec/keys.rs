//! Commands that treat a key as a whole, whatever its value: DEL, RENAME, COPY and FLUSHALL.

use crate::kv::cluster::ClusterVersion;
use crate::kv::command::{Bytes, Outcome};
use crate::kv::store::{EntryContext, Store, Versioned};
use crate::limits::FLUSHED_KEYS_MAX;

impl Store {
    /// Deletes a key if it exists.
    pub(super) fn delete(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: &Bytes,
    ) -> Option<Versioned> {
        self.get(key)?;
        self.remove(entry, key)
    }

    pub(super) fn rename(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: &Bytes,
        new_key: Bytes,
        if_absent: bool,
    ) -> Outcome {
        let Some(found) = self.get(key).cloned() else { return Outcome::NoSuchKey };
        if if_absent && self.get(&new_key).is_some() {
            return Outcome::Integer(0);
        }
        // Renaming a key to itself changes nothing.
        if *key != new_key {
            self.remove(entry, key);
            self.put(entry, new_key, found.value, found.deadline_ms);
        }
        if if_absent { Outcome::Integer(1) } else { Outcome::Done }
    }

    pub(super) fn copy(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: &Bytes,
        new_key: Bytes,
        replace: bool,
    ) -> Outcome {
        let Some(found) = self.get(key).cloned() else { return Outcome::Integer(0) };
        if !replace && self.get(&new_key).is_some() {
            return Outcome::Integer(0);
        }
        // The two keys could share the value, but would not after a restart from a snapshot. A
        // restarting server must not need more memory than a running one.
        self.put_copy(entry, new_key, found.value, found.deadline_ms);
        Outcome::Integer(1)
    }

    /// Below cluster version 5 this takes time for each key, and is therefore bounded.
    pub(super) fn flush(&mut self, entry: &mut EntryContext<'_>) -> Outcome {
        if entry.version < ClusterVersion::V5 && self.len() > FLUSHED_KEYS_MAX {
            return Outcome::TooMany { keys_max: FLUSHED_KEYS_MAX };
        }
        self.clear(entry);
        Outcome::Done
    }
}
