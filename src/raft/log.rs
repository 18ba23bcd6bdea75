//! The log in memory (§5.3).
//!
//! The log starts after its *base*, the last entry that was compacted. Everything up to the base is
//! committed, so it matches the log of every current and future leader. The base has the type of a
//! snapshot id, but after early compaction there need not be such a snapshot.
//!
//! Invariants:
//!
//! - Indexes are consecutive.
//! - Terms never decrease from one entry to the next.
//! - Two logs that contain the same entry id are identical up to that entry (Log Matching).
//!
//! The log also determines the membership ([`super::membership`]).

use std::collections::VecDeque;

use super::quorum::Membership;
use super::types::{Entry, EntryId, Index, Payload, ServerId, SnapshotId, Term, Timestamp};

/// Compaction never shrinks the buffers below this many entries.
const CAPACITY_MIN: usize = 1000;

/// The entries after the base, with prefix sums of their sizes for checking byte limits.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Log {
    base: SnapshotId,
    entries: VecDeque<Entry>,
    /// For each entry, the total size of all entries up to and including it.
    bytes_through: VecDeque<u64>,
    /// The total size of all entries up to and including the base.
    bytes_through_base: u64,
    /// Each membership with the index at which it takes effect. The first is the one at the base.
    memberships: VecDeque<(Index, Membership)>,
}

impl Log {
    /// A log of consecutive entries after `base`. `membership` is the one in effect at `base`.
    pub fn new(base: SnapshotId, membership: Membership, entries: Vec<Entry>) -> Log {
        let mut log = Log {
            base,
            entries: VecDeque::with_capacity(entries.len()),
            bytes_through: VecDeque::with_capacity(entries.len()),
            bytes_through_base: 0,
            memberships: VecDeque::from([(base.last.index, membership)]),
        };
        for entry in entries {
            log.append(entry);
        }
        log
    }

    /// The last compacted entry; `EntryId::ZERO` if there is none.
    pub fn base(&self) -> EntryId {
        self.base.last
    }

    /// The id of the last entry, or `base` if there is none.
    pub fn last(&self) -> EntryId {
        self.entries.back().map_or(self.base.last, |entry| entry.id)
    }

    /// The timestamp of the last entry, or of `base` if there is none.
    pub fn last_timestamp(&self) -> Timestamp {
        self.entries.back().map_or(self.base.timestamp, |entry| entry.timestamp)
    }

    /// The index of the last entry.
    pub fn last_index(&self) -> Index {
        self.last().index
    }

    /// The term of the entry at `index`; `None` if it is beyond the end or before `base`.
    pub fn term_at(&self, index: Index) -> Option<Term> {
        if index == self.base().index {
            return Some(self.base().term);
        }
        self.entry_at(index).map(|entry| entry.id.term)
    }

    /// Whether the log matches a leader's log at `id`, and therefore at all earlier entries.
    /// Compacted entries are committed, so they always match.
    pub fn contains(&self, id: EntryId) -> bool {
        id.index < self.base().index || self.term_at(id.index) == Some(id.term)
    }

    /// The latest membership in the log, committed or not (§6).
    pub fn membership(&self) -> &Membership {
        &self.newest_membership().1
    }

    /// The index at which that membership took effect. It is inexact if that was before `base`.
    pub fn membership_index(&self) -> Index {
        self.newest_membership().0
    }

    /// The voters of all memberships since `base`, with repetitions.
    pub(crate) fn past_voters(&self) -> impl Iterator<Item = ServerId> {
        self.memberships.iter().flat_map(|(_, membership)| membership.servers())
    }

    fn newest_membership(&self) -> &(Index, Membership) {
        self.memberships.back().expect("the membership at the base is always present")
    }

    /// The membership in effect at `index`, which must be at or after `base`.
    pub fn membership_at(&self, index: Index) -> &Membership {
        let mut memberships = self.memberships.iter().rev();
        let found = memberships.find(|(from, _)| *from <= index);
        &found.expect("the membership at the base is always present").1
    }

    /// The id of the entry at `index`, which must be at or after `base` and not beyond the end.
    pub fn id_at(&self, index: Index) -> EntryId {
        EntryId::new(self.term_at(index).expect("the index is within the log"), index)
    }

    /// Appends an entry, which must directly follow the last one.
    pub fn append(&mut self, entry: Entry) {
        let last = self.last();
        assert_eq!(entry.id.index, last.index.next(), "log entries are consecutive");
        assert!(entry.id.term >= last.term, "terms never decrease along the log");
        let bytes = self.bytes_through(last.index) + entry.bytes() as u64;
        if let Payload::Membership(members) = &entry.payload {
            self.memberships.push_back((entry.id.index, members.clone()));
        }
        self.entries.push_back(entry);
        self.bytes_through.push_back(bytes);
    }

    /// Removes the entry at `from` and all after it. `from` must be after `base`.
    pub fn truncate(&mut self, from: Index) {
        assert!(from > self.base().index, "compacted entries are committed and never truncated");
        let keep = self.offset(from);
        self.entries.truncate(keep);
        self.bytes_through.truncate(keep);
        // Otherwise this server would count majorities among voters that were never agreed on.
        // Mutant: `members-outlive-truncation`
        // Mutant: `truncation-spares-members`
        self.memberships.retain(|(at, _)| *at < from);
    }

    /// Drops the entries up to and including `to`, which must not be beyond the end.
    pub fn compact(&mut self, to: Index) {
        assert!(to <= self.last_index(), "compaction ends within the log");
        if to <= self.base().index {
            return;
        }
        let base = self.snapshot_id_at(to);
        self.bytes_through_base = self.bytes_through(to);
        // The membership at the new base must stay. A later membership may be uncommitted, and
        // truncating it has to restore the previous voters.
        // Mutant: `compaction-commits-members`
        while self.memberships.get(1).is_some_and(|(at, _)| *at <= to) {
            self.memberships.pop_front();
        }
        let compacted = self.offset(to) + 1;
        self.entries.drain(..compacted);
        self.bytes_through.drain(..compacted);
        self.base = base;
        if self.entries.capacity() / 8 > self.entries.len().max(CAPACITY_MIN) {
            let capacity = 2 * self.entries.len().max(CAPACITY_MIN);
            self.entries.shrink_to(capacity);
            self.bytes_through.shrink_to(capacity);
        }
    }

    pub(super) fn count_bytes_before_base(&mut self, bytes: u64) {
        self.bytes_through_base += bytes;
        self.bytes_through.iter_mut().for_each(|total| *total += bytes);
    }

    /// Sets the membership at `base`. A server that joined by receiving the whole log may not know
    /// it, because no entry holds the cluster's initial membership.
    pub fn set_membership_at_base(&mut self, membership: Membership) {
        self.memberships[0].1 = membership;
    }

    /// The id of a snapshot that ends at `index`, which must be `base` or an entry of the log.
    pub fn snapshot_id_at(&self, index: Index) -> SnapshotId {
        if index == self.base().index {
            return self.base;
        }
        let entry = self.entry_at(index).expect("the index is within the log");
        SnapshotId { last: entry.id, timestamp: entry.timestamp }
    }

    /// The highest index that leaves at least `bytes` of entries between it and `end`; `base` if
    /// there is none. `end` can be before `base`, until an installed snapshot has been applied.
    pub fn index_before(&self, end: Index, bytes: u64) -> Index {
        let through_end = self.bytes_through(end);
        let within = self.offset(end.max(self.base().index).next());
        // The prefix sums are ascending, so a binary search applies.
        let far_enough = |through: &u64| through_end.saturating_sub(*through) >= bytes;
        let count = self.bytes_through.partition_point(far_enough).min(within);
        self.base().index.plus(count as u64)
    }

    /// The entries from `from` on that fit into `bytes_max`. The first is always included, so that
    /// an entry of any size makes progress. `from` must be after `base`.
    pub fn slice(&self, from: Index, bytes_max: usize) -> Vec<Entry> {
        self.slice_up_to(from, self.last_index(), bytes_max)
    }

    /// Like `slice`, but ends at `to` at the latest.
    pub fn slice_up_to(&self, from: Index, to: Index, bytes_max: usize) -> Vec<Entry> {
        assert!(from > self.base().index, "the slice starts after the compacted entries");
        assert!(to <= self.last_index(), "the slice ends within the log");
        if from > to {
            return Vec::new();
        }
        let before = self.bytes_through(from.previous());
        let first = self.offset(from);
        let end = self.offset(to) + 1;
        let fits = |&&bytes: &&u64| bytes - before <= bytes_max as u64;
        let count = self.bytes_through.range(first..end).take_while(fits).count().max(1);
        self.entries.range(first..first + count).cloned().collect()
    }

    /// The size of the entries in `(after, to]`.
    pub fn bytes_between(&self, after: Index, to: Index) -> u64 {
        self.bytes_through(to).saturating_sub(self.bytes_through(after))
    }

    /// The size of the entry at `index`, which must be in the log.
    pub fn bytes_at(&self, index: Index) -> usize {
        self.entry_at(index).expect("the index is within the log").bytes()
    }

    /// The payload of the entry at `index`, which must be in the log.
    pub fn payload_at(&self, index: Index) -> &Payload {
        &self.entry_at(index).expect("the index is within the log").payload
    }

    /// The last entry at or before `id.index` whose term is not above `id.term`. If the log holds
    /// no such entry, the result is the base, even if the base is after `id` or has a higher term.
    ///
    /// Both sides use this to back up quickly (§5.3). Suppose the follower's terms are 1 1 2 2, the
    /// leader's are 1 1 3 3, and `prev` is 4@T3. The follower's result is 4@T2. The leader's result
    /// for that is 2@T1, where the logs match. Each round trip skips a whole term on both sides.
    pub fn last_not_after(&self, id: EntryId) -> EntryId {
        let within = if id.index <= self.base().index {
            0
        } else {
            (self.offset(id.index) + 1).min(self.entries.len())
        };
        // Terms never decrease, so a binary search applies.
        let count = self.entries.partition_point(|entry| entry.id.term <= id.term).min(within);
        if count == 0 { self.base() } else { self.entries[count - 1].id }
    }

    pub(crate) fn entry_at(&self, index: Index) -> Option<&Entry> {
        if index <= self.base().index { None } else { self.entries.get(self.offset(index)) }
    }

    /// The total size of all entries up to and including `index`, counted since this `Log` was
    /// created. An index before `base` counts as `base`.
    pub fn bytes_through(&self, index: Index) -> u64 {
        if index <= self.base().index {
            return self.bytes_through_base;
        }
        self.bytes_through[self.offset(index)]
    }

    /// The position of `index` in `entries`. `index` must be after `base`.
    fn offset(&self, index: Index) -> usize {
        assert!(index > self.base().index, "compacted entries are never read");
        let offset = index.0 - self.base().index.0 - 1;
        usize::try_from(offset).expect("a log in memory is shorter than the address space")
    }
}
