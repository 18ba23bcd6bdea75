//! The names of the files in `snapshots/`.
//!
//! `00000000000000001234-0000000000000007.snap` covers the log up to entry 1234 of term 7. The
//! index comes first because the newest snapshot is the one with the highest index, whatever its
//! term (S39). Unfinished files are named `written-3.new` or `received-4.new`.

use crate::raft::types::{EntryId, Index, Term};

/// The prefix of a snapshot that this server is writing.
pub(super) const WRITTEN: &str = "written";
/// The prefix of a snapshot that is being received from the leader.
pub(super) const RECEIVED: &str = "received";

/// The file name of the snapshot that ends with this entry.
pub fn file_name(last: EntryId) -> String {
    format!("{:020}-{:016}.snap", last.index.0, last.term.0)
}

/// The inverse of [`file_name`]; `None` for any other name.
pub fn entry_of_name(name: &str) -> Option<EntryId> {
    let (index, term) = name.strip_suffix(".snap")?.split_once('-')?;
    let last = EntryId::new(Term(term.parse().ok()?), Index(index.parse().ok()?));
    (last.index > Index::ZERO && file_name(last) == name).then_some(last)
}

/// Whether this is the name of an unfinished snapshot.
pub fn is_temporary(name: &str) -> bool {
    is_temporary_with(name, WRITTEN) || is_temporary_with(name, RECEIVED)
}

/// Whether this is the name of an unfinished snapshot of the server's own state.
pub fn is_being_written(name: &str) -> bool {
    is_temporary_with(name, WRITTEN)
}

pub(super) fn temporary_name(prefix: &str, number: u64) -> String {
    format!("{prefix}-{number}.new")
}

pub(super) fn is_temporary_with(name: &str, prefix: &str) -> bool {
    let number = || name.strip_prefix(prefix)?.strip_prefix('-')?.strip_suffix(".new");
    number().is_some_and(|number| number.parse::<u64>().is_ok())
}
