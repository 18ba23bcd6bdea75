//! The changes that applying an entry reports.

use crate::kv::bytes::Bytes;
use crate::kv::cluster::ClusterVersion;

/// A change to one key, as FEED reports it. Entries are atomic: a transaction that writes a key
/// twice produces one change, with the final value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The log index of the entry that made the change.
    pub index: u64,
    /// The key.
    pub key: Bytes,
    /// The new value, or `None` if the key was deleted or expired.
    pub value: Option<Bytes>,
}

impl Change {
    /// The size charged against byte limits. Each change keeps a value alive, so code that collects
    /// changes must bound their total size.
    pub fn bytes(&self) -> usize {
        self.key.len() + self.value.as_ref().map_or(0, |value| value.len())
    }
}

/// The log entry being applied, and the sink for its changes.
#[derive(Debug)]
pub(in crate::kv) struct EntryContext<'a> {
    pub(in crate::kv) index: u64,
    /// The cluster version, which decides the rules for this entry.
    pub(in crate::kv) version: ClusterVersion,
    pub(in crate::kv) changes: &'a mut Vec<Change>,
    /// `Some` during a transaction: the keys changed so far, which are reported when it ends.
    pub(in crate::kv) unreported: Option<Vec<Bytes>>,
}

impl EntryContext<'_> {
    /// Records a key's new value, or its removal.
    pub(super) fn record_change(&mut self, key: Bytes, value: Option<Bytes>) {
        match &mut self.unreported {
            Some(unreported) => unreported.push(key),
            None => self.changes.push(Change { index: self.index, key, value }),
        }
    }
}
