//! Enumerates the states that a crash can leave after a recorded sequence of operations.
//!
//! Operations covered by a later sync are durable. Each of the others has an independent outcome.
//! A directory change is kept or lost regardless of the ones before it, since file systems do not
//! promise to persist them in order. A write is kept, lost, torn after any byte, or leaves zeros.
//! The operations that a failed sync should have covered stay unsynced for good: no later sync
//! covers them.

use std::collections::BTreeMap;

use super::model::Inode;

/// The files of a directory, by name.
pub type Files = BTreeMap<String, Vec<u8>>;

/// Within this distance of either end, a write is torn after every byte.
const CUT_MARGIN_BYTES: usize = 128;
/// In between, it is torn at this interval.
const CUT_STEP_BYTES: usize = 7;

/// At how many points a write is torn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cuts {
    /// The newest write after every byte near its ends, and at short intervals in between.
    Every,
    /// Only in the middle.
    Few,
}

/// A mutating operation, as far as it took effect.
#[derive(Clone, Debug)]
pub(super) enum Recorded {
    Create { name: String, inode: Inode },
    Rename { from: String, to: String, inode: Inode },
    Remove { name: String, inode: Inode },
    Write { inode: Inode, offset: usize, bytes: Vec<u8> },
    Sync { inode: Inode, succeeded: bool },
    SyncDirectory { succeeded: bool },
    NoEffect,
}

impl Recorded {
    /// Whether this is a sync that applies to `earlier`.
    fn covers(&self, earlier: &Recorded) -> bool {
        match (self, earlier) {
            (Recorded::Sync { inode, .. }, Recorded::Write { inode: written, .. }) => {
                inode == written
            }
            (Recorded::SyncDirectory { .. }, _) => !matches!(earlier, Recorded::Write { .. }),
            _ => false,
        }
    }

    fn written_bytes(&self) -> usize {
        if let Recorded::Write { bytes, .. } = self { bytes.len() } else { 0 }
    }
}

/// What a crash does to an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Kept,
    Lost,
    /// Only this many bytes were written.
    Torn(usize),
    /// The file has its new length, but the write holds zeros after this many bytes.
    Zeros(usize),
}

/// Visits the directory once for each combination of outcomes.
pub(super) fn enumerate(
    initial: &Files,
    operations: &[Recorded],
    cuts: Cuts,
    visit: &mut dyn FnMut(Files),
) {
    let unsynced = unsynced(operations);
    let newest_write = unsynced.iter().filter(|&&at| operations[at].written_bytes() > 0).max();
    let cuts_at = |at| if Some(at) == newest_write { cuts } else { Cuts::Few };
    let possible: Vec<Vec<Outcome>> =
        unsynced.iter().map(|at| outcomes(&operations[*at], cuts_at(at))).collect();
    // A mixed-radix counter with one digit for each unsynced operation.
    let mut digits = vec![0; unsynced.len()];
    loop {
        let mut chosen = vec![Outcome::Kept; operations.len()];
        for ((&at, possible), &digit) in unsynced.iter().zip(&possible).zip(&digits) {
            chosen[at] = possible[digit];
        }
        visit(replay(initial, operations, &chosen));
        let Some(next) = (0..digits.len()).find(|&at| digits[at] + 1 < possible[at].len()) else {
            return;
        };
        digits[next] += 1;
        digits[..next].fill(0);
    }
}

/// The indexes of the operations that no sync has made durable.
fn unsynced(operations: &[Recorded]) -> Vec<usize> {
    let mut pending: Vec<usize> = Vec::new();
    let mut dropped_by_failed_sync = Vec::new();
    for (at, operation) in operations.iter().enumerate() {
        match operation {
            Recorded::NoEffect => {}
            Recorded::Sync { succeeded, .. } | Recorded::SyncDirectory { succeeded } => {
                let is_covered = |earlier: &mut usize| operation.covers(&operations[*earlier]);
                let covered: Vec<usize> = pending.extract_if(.., is_covered).collect();
                if !succeeded {
                    dropped_by_failed_sync.extend(covered);
                }
            }
            _ => pending.push(at),
        }
    }
    pending.extend(dropped_by_failed_sync);
    pending
}

fn outcomes(operation: &Recorded, cuts: Cuts) -> Vec<Outcome> {
    let length = operation.written_bytes();
    let mut outcomes = vec![Outcome::Kept, Outcome::Lost];
    if length == 0 {
        return outcomes;
    }
    let is_near_an_end = |cut: usize| cut < CUT_MARGIN_BYTES || length - cut < CUT_MARGIN_BYTES;
    let is_tried = |cut: usize| match cuts {
        Cuts::Every => is_near_an_end(cut) || cut.is_multiple_of(CUT_STEP_BYTES),
        Cuts::Few => cut == length / 2,
    };
    for cut in (1..length).filter(|&cut| is_tried(cut)) {
        outcomes.extend([Outcome::Torn(cut), Outcome::Zeros(cut)]);
    }
    outcomes.push(Outcome::Zeros(0));
    outcomes
}

/// The directory after these operations, each with its outcome.
fn replay(initial: &Files, operations: &[Recorded], outcomes: &[Outcome]) -> Files {
    let mut contents: Vec<Vec<u8>> = initial.values().cloned().collect();
    let mut names: BTreeMap<&str, Inode> = initial.keys().map(String::as_str).zip(0..).collect();
    for (operation, &outcome) in operations.iter().zip(outcomes) {
        if let Recorded::Create { inode, .. } = operation {
            // Even if its name is lost, the file can be written and renamed.
            contents.resize(inode + 1, Vec::new());
        }
        match operation {
            _ if outcome == Outcome::Lost => {}
            Recorded::Create { name, inode } => {
                names.insert(name, *inode);
            }
            Recorded::Rename { from, to, inode } => {
                unlink(&mut names, from, *inode);
                names.insert(to, *inode);
            }
            Recorded::Remove { name, inode } => unlink(&mut names, name, *inode),
            Recorded::Write { inode, offset, bytes } => {
                write(&mut contents[*inode], *offset, bytes, outcome);
            }
            Recorded::Sync { .. } | Recorded::SyncDirectory { .. } | Recorded::NoEffect => {}
        }
    }
    names.into_iter().map(|(name, inode)| (name.to_owned(), contents[inode].clone())).collect()
}

/// Removes a name, unless it refers to another file because an earlier change was lost.
fn unlink(names: &mut BTreeMap<&str, Inode>, name: &str, inode: Inode) {
    if names.get(name) == Some(&inode) {
        names.remove(name);
    }
}

fn write(content: &mut Vec<u8>, offset: usize, bytes: &[u8], outcome: Outcome) {
    let (kept, length) = match outcome {
        Outcome::Lost => (0, 0),
        Outcome::Kept => (bytes.len(), bytes.len()),
        Outcome::Torn(cut) => (cut, cut),
        Outcome::Zeros(from) => (from, bytes.len()),
    };
    if content.len() < offset + length {
        content.resize(offset + length, 0);
    }
    content[offset..offset + kept].copy_from_slice(&bytes[..kept]);
    content[offset + kept..offset + length].fill(0);
}
