//! The records in a batch, and the rules for which record may follow which.
//!
//! The writer and recovery apply the same rules, so that the writer never produces a journal that
//! recovery would reject.

use serde::{Deserialize, Serialize};

use crate::raft::types::{Entry, EntryId, HardState, Index, NUMBER_MAX, SnapshotId};

/// One change to the persistent state. The writer borrows entries; the reader owns them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record<E = Entry> {
    /// A start of the server, recorded before it acknowledges anything.
    Start {
        /// One more than at the previous start; 0 when the journal is created.
        incarnation: u64,
        /// Random. Distinguishes two copies of a directory that have the same incarnation.
        run_id: u64,
    },
    /// Term and vote.
    HardState(HardState),
    /// A log entry. It replaces any entry at its index, and all entries after that.
    Entry(E),
    /// The first record of every segment but the first. It summarizes all earlier segments, so they
    /// can be removed once a snapshot covers their entries.
    Head {
        /// The incarnation of the latest start.
        incarnation: u64,
        /// The run id of that start.
        run_id: u64,
        /// Term and vote.
        hard_state: HardState,
        /// The last entry of the log.
        last: EntryId,
    },
    /// Discards all earlier entries. The log continues after this snapshot.
    Base(SnapshotId),
}

/// Appends a record to a buffer.
pub fn encode(record: &Record<&Entry>, buffer: &mut Vec<u8>) {
    postcard::serialize_with_flavor(record, buffer).expect("writing to memory cannot fail");
}

/// Decodes the records of a batch. The iteration ends after the first error.
pub fn records(mut payload: &[u8]) -> impl Iterator<Item = Result<Record, &'static str>> {
    std::iter::from_fn(move || {
        if payload.is_empty() {
            return None;
        }
        Some(match postcard::take_from_bytes(payload) {
            Ok((record, rest)) => {
                payload = rest;
                Ok(record)
            }
            Err(_) => {
                payload = &[];
                Err("a record cannot be decoded")
            }
        })
    })
}

/// Checks that the term never decreases and that a vote is never changed or withdrawn within its
/// term. Election Safety depends on both.
pub fn check_hard_state(previous: &HardState, next: &HardState) -> Result<(), &'static str> {
    if next.current_term < previous.current_term {
        return Err("the term decreases");
    }
    let same_term = next.current_term == previous.current_term;
    if same_term && previous.voted_for.is_some() && next.voted_for != previous.voted_for {
        return Err("the vote changes within a term");
    }
    Ok(())
}

/// Checks that an entry may be added to a log that ends at `last` and is compacted up to
/// `compacted`.
pub fn check_entry(
    entry: &Entry,
    compacted: Index,
    last: Index,
    hard_state: &HardState,
) -> Result<(), &'static str> {
    if entry.id.index <= compacted || entry.id.index.0 - 1 > last.0 {
        return Err("an entry leaves a gap in the log");
    }
    if entry.id.term > hard_state.current_term {
        return Err("an entry's term is greater than the current term");
    }
    Ok(())
}

/// Checks that a snapshot may replace a log that is compacted up to `compacted`.
pub fn check_base(
    snapshot: &SnapshotId,
    compacted: Index,
    hard_state: &HardState,
) -> Result<(), &'static str> {
    if snapshot.last.index < compacted || snapshot.last.index.0 > NUMBER_MAX {
        return Err("a snapshot's index decreases or is out of range");
    }
    if snapshot.last.term > hard_state.current_term {
        return Err("a snapshot's term is greater than the current term");
    }
    Ok(())
}
