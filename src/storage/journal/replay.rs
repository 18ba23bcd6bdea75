//! Replays records to rebuild the persistent state.

use super::record::{Record, check_base, check_entry, check_hard_state};
use crate::raft::types::{Entry, EntryId, HardState, Index, NUMBER_MAX, SnapshotId, Term};

/// The result of replaying records: Figure 2's persistent state, and the latest start.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecoveredState {
    /// Term and vote.
    pub hard_state: HardState,
    /// The entry before the first of `entries`. Its term is 0 if unknown, which happens when it was
    /// in a removed segment and its successor has been replaced since.
    pub base: EntryId,
    /// The index that a snapshot must reach, because the journal lacks the entries up to it.
    pub needs: Index,
    /// The log is compacted up to this index, so no entry up to it may be replaced.
    pub floor: Index,
    /// The log after `base`, without gaps.
    pub entries: Vec<Entry>,
    /// Incarnation and run id of the latest start; `None` before the first record.
    pub start: Option<(u64, u64)>,
}

impl RecoveredState {
    /// The id of the last entry, or `base` if there is none.
    pub fn last(&self) -> EntryId {
        self.entries.last().map_or(self.base, |entry| entry.id)
    }

    /// Applies the next record, or returns the rule that it violates.
    ///
    /// This checks more than the writer does. A crafted file must not cause a panic, here or later
    /// in the core (S98).
    pub fn apply(&mut self, record: Record) -> Result<(), &'static str> {
        match record {
            Record::Start { incarnation, run_id } => {
                if incarnation > NUMBER_MAX {
                    return Err("the incarnation is out of range");
                }
                if self.start.is_some_and(|(previous, _)| incarnation <= previous) {
                    return Err("the incarnation does not increase");
                }
                self.start = Some((incarnation, run_id));
            }
            Record::HardState(next) => {
                check_hard_state(&self.hard_state, &next)?;
                if next.current_term.0 > NUMBER_MAX {
                    return Err("the term is out of range");
                }
                self.hard_state = next;
            }
            Record::Entry(entry) => self.apply_entry(entry)?,
            Record::Head { incarnation, run_id, hard_state, last } => {
                self.apply_head((incarnation, run_id), hard_state, last)?;
            }
            Record::Base(snapshot) => {
                check_base(&snapshot, self.floor, &self.hard_state)?;
                self.entries.clear();
                self.base = snapshot.last;
                self.needs = snapshot.last.index;
                self.floor = snapshot.last.index;
            }
        }
        Ok(())
    }

    /// Whether the log holds this entry or begins right after it.
    pub fn contains(&self, id: EntryId) -> bool {
        let offset = id.index.0.checked_sub(self.base.index.0 + 1);
        match offset.map(usize::try_from) {
            Some(Ok(offset)) => self.entries.get(offset).is_some_and(|entry| entry.id == id),
            _ => id == self.base,
        }
    }

    /// Makes the log begin after a snapshot (Figure 13). If the log holds the snapshot's last
    /// entry, the entries after it are kept \[IS6\]; otherwise the whole log is discarded \[IS7\].
    /// Returns whether it was discarded.
    pub fn begin_after(&mut self, snapshot: SnapshotId) -> bool {
        let keeps_suffix = self.contains(snapshot.last);
        if keeps_suffix {
            let covered = snapshot.last.index.0 - self.base.index.0;
            self.entries.drain(..usize::try_from(covered).expect("at most the log's length"));
        } else {
            self.entries.clear();
        }
        self.base = snapshot.last;
        self.floor = snapshot.last.index;
        !keeps_suffix
    }

    fn apply_entry(&mut self, entry: Entry) -> Result<(), &'static str> {
        check_entry(&entry, self.floor, self.last().index, &self.hard_state)?;
        if entry.id.index <= self.base.index {
            // The entry replaces uncommitted entries of a removed segment. A snapshot must cover
            // the entries before it. It must cover this entry too, because the previous entry's
            // term is unknown and the check below cannot be made.
            self.needs = entry.id.index;
            self.entries.clear();
            self.base = EntryId::new(Term::ZERO, entry.id.index.previous());
        }
        let kept = entry.id.index.0 - self.base.index.0 - 1;
        let kept = usize::try_from(kept).expect("at most the log's length");
        self.entries.truncate(kept);
        if entry.id.term < self.last().term {
            return Err("an entry's term is lower than the previous entry's");
        }
        self.entries.push(entry);
        Ok(())
    }

    /// The oldest segment's head provides the initial state. Later heads must match the state.
    fn apply_head(
        &mut self,
        start: (u64, u64),
        hard_state: HardState,
        last: EntryId,
    ) -> Result<(), &'static str> {
        if self.start.is_some() {
            if self.start != Some(start) || self.hard_state != hard_state || self.last() != last {
                return Err("a segment's head does not match the preceding segments");
            }
            return Ok(());
        }
        let (incarnation, _) = start;
        let highest = incarnation.max(hard_state.current_term.0).max(last.index.0);
        if highest > NUMBER_MAX || last.term > hard_state.current_term {
            return Err("a segment's head has numbers out of range");
        }
        self.start = Some(start);
        self.hard_state = hard_state;
        self.base = last;
        self.needs = last.index;
        Ok(())
    }
}
