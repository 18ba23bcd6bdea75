//! A model of what a server's disk is guaranteed to hold.

use crate::raft::Recovered;
use crate::raft::durability::Write;
use crate::raft::types::{EntryId, HardState, Index};

/// What a server would recover, at least, if it crashed now.
///
/// It is derived from the completed writes and not from the journal, so that recovery can be
/// checked against it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DurableState {
    /// The current term and vote.
    pub hard_state: HardState,
    /// The last entry covered by the newest snapshot.
    base: EntryId,
    /// The ids of the entries after `base`. Log Matching covers their contents.
    entries: Vec<EntryId>,
}

impl DurableState {
    /// Records that `write` has been synced.
    pub fn apply(&mut self, write: &Write) {
        if let Some(hard_state) = write.hard_state {
            self.hard_state = hard_state;
        }
        if let Some(base) = write.base {
            assert!(
                base.last.index <= self.base.index,
                "a new log must start at a durable snapshot"
            );
            self.entries.clear();
        }
        for entry in write.entries.iter().filter(|entry| entry.id.index > self.base.index) {
            self.entries.truncate(self.offset(entry.id.index));
            self.entries.push(entry.id);
        }
    }

    /// Records a durable snapshot that ends at `last`. The entries after it are kept only if the
    /// log contains `last`.
    pub fn publish(&mut self, last: EntryId) {
        if last.index <= self.base.index {
            return;
        }
        let agrees = self.entries.get(self.offset(last.index)) == Some(&last);
        let covered = self.offset(last.index) + 1;
        self.entries.drain(..if agrees { covered } else { self.entries.len() });
        self.base = last;
    }

    /// The state that recovery returned.
    pub fn recovered_from(recovered: &Recovered) -> DurableState {
        let entries = recovered.entries.iter().map(|entry| entry.id).collect();
        DurableState { hard_state: recovered.hard_state, base: recovered.snapshot.last, entries }
    }

    /// Whether this entry is durable. Below the snapshot only the index is compared, so callers
    /// must ask only about committed entries there.
    pub fn contains(&self, id: EntryId) -> bool {
        if id.index <= self.base.index {
            return id.index < self.base.index || id == self.base;
        }
        self.entries.get(self.offset(id.index)) == Some(&id)
    }

    /// The last durable entry.
    pub fn last(&self) -> EntryId {
        self.entries.last().copied().unwrap_or(self.base)
    }

    fn offset(&self, index: Index) -> usize {
        let offset = index.0 - self.base.index.0 - 1;
        usize::try_from(offset).expect("a log in memory is shorter than the address space")
    }
}
