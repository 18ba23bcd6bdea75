//! The basic types: server ids, terms, indexes, log entries and the persistent state.
//!
//! Each number has its own type, so that a term cannot be passed where an index is expected.

use std::fmt;

use byteview::ByteView;
use serde::{Deserialize, Serialize};

use super::quorum::Membership;

/// Identifies a server. A server that has lost its disk must not simply restart under its old id,
/// because it has forgotten its votes and acknowledgements.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ServerId(pub u32);

/// Raft's logical clock (§5.1). Each term starts with an election and has at most one leader.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Term(pub u64);

/// A position in the log. The first entry has index 1.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Index(pub u64);

/// The highest term or index accepted from a peer. A counter that grew by one every nanosecond
/// would take over a century to reach it.
pub const NUMBER_MAX: u64 = 1 << 62;

impl Term {
    /// The term before the first election.
    pub const ZERO: Term = Term(0);

    /// The next term. It cannot overflow, because `Message::check_shape` enforces `NUMBER_MAX`.
    pub fn next(self) -> Term {
        Term(self.0.checked_add(1).expect("terms are bounded by Message::check_shape"))
    }
}

impl Index {
    /// The position before the first entry.
    pub const ZERO: Index = Index(0);

    /// The next position.
    pub fn next(self) -> Index {
        self.plus(1)
    }

    /// The position `count` entries later.
    pub fn plus(self, count: u64) -> Index {
        Index(self.0.checked_add(count).expect("indexes are bounded by Message::check_shape"))
    }

    /// The previous position. Panics at index 0.
    pub fn previous(self) -> Index {
        Index(self.0.checked_sub(1).expect("no position precedes index 0"))
    }
}

/// Identifies an entry. Two entries with the same term and index are equal (Log Matching, §5.3).
///
/// Ids are ordered by term first, then by index. Comparing the last ids of two logs with `>=` is
/// therefore exactly the "at least as up-to-date" of §5.4.1.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct EntryId {
    /// The term of the leader that created the entry.
    pub term: Term,
    /// The entry's position in the log.
    pub index: Index,
}

impl EntryId {
    /// The position before the first entry, at which all logs match.
    pub const ZERO: EntryId = EntryId { term: Term::ZERO, index: Index::ZERO };

    /// The id of the entry at `index` created in `term`.
    pub fn new(term: Term, index: Index) -> EntryId {
        EntryId { term, index }
    }
}

/// A command for the state machine, opaque to Raft. Clones share the bytes, so the log, the
/// messages and the disk writes need no copies.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Command(pub ByteView);

impl Command {
    /// The command's length in bytes.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether the command has no bytes.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl From<&[u8]> for Command {
    fn from(bytes: &[u8]) -> Command {
        Command(ByteView::new(bytes))
    }
}

/// Opaque bytes. Clones share them.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Bytes(pub ByteView);

/// Log time in milliseconds: when an entry was appended, according to its leader. The core only
/// keeps timestamps from decreasing. The `server` module chooses them.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Timestamp(pub u64);

/// Identifies a snapshot by the last entry that it covers. All those entries are committed, so two
/// snapshots with the same id hold the same state.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct SnapshotId {
    /// lastIncludedTerm and lastIncludedIndex (Figure 13).
    pub last: EntryId,
    /// The timestamp of that entry.
    #[serde(rename = "stamp")] // its key in `identity.json`
    pub timestamp: Timestamp,
}

impl SnapshotId {
    /// The empty state before the first entry.
    pub const NONE: SnapshotId = SnapshotId { last: EntryId::ZERO, timestamp: Timestamp(0) };
}

/// The content of an entry.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Payload {
    /// No command. It is a new leader's first entry, which commits the entries of earlier terms
    /// (§5.4.2, §8), or an entry that only advances log time.
    Noop,
    /// A command for the state machine.
    Command(Command),
    /// The voters from this entry on (§6).
    Membership(Membership),
}

impl Payload {
    /// The length in bytes.
    // `is_empty` would have no caller.
    #[allow(clippy::len_without_is_empty)]
    pub fn len(&self) -> usize {
        match self {
            Payload::Noop => 0,
            Payload::Command(command) => command.len(),
            Payload::Membership(members) => size_of::<ServerId>() * members.servers().count(),
        }
    }
}

/// A log entry (Figure 2).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Entry {
    /// The entry's term and index.
    pub id: EntryId,
    /// When the leader appended it.
    pub timestamp: Timestamp,
    /// A command takes effect when the entry is applied. A membership takes effect as soon as the
    /// entry is in a server's log (§6).
    pub payload: Payload,
}

impl Entry {
    /// The allowance for an entry's headers in memory, on the wire and on disk.
    pub const OVERHEAD_BYTES: usize = 40;

    /// The size that counts towards byte limits.
    pub fn bytes(&self) -> usize {
        Entry::OVERHEAD_BYTES + self.payload.len()
    }
}

/// The part of Figure 2's persistent state that is not the log.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct HardState {
    /// The latest term this server has seen. Never decreases.
    pub current_term: Term,
    /// The candidate that received this server's vote in `current_term`, if any.
    pub voted_for: Option<ServerId>,
}

impl fmt::Display for ServerId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "n{}", self.0)
    }
}

impl fmt::Display for Term {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "T{}", self.0)
    }
}

impl fmt::Display for Index {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}", self.0)
    }
}

/// `index@term`, for example `7@T3`.
impl fmt::Display for EntryId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}@{}", self.index, self.term)
    }
}

impl fmt::Display for SnapshotId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.last.fmt(formatter)
    }
}

impl fmt::Debug for Command {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "\"{}\"", self.0.escape_ascii())
    }
}

impl fmt::Debug for Bytes {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} bytes", self.0.len())
    }
}
