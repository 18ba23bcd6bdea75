//! Persistence: tracking how much of the state is on disk (diss. §3.8, §10.2.1).
//!
//! If a server grants a vote and loses it in a crash, a term can have two leaders. If it
//! acknowledges an entry and loses it, the leader has counted a majority that does not exist. The
//! core does no I/O itself, so it hands out writes (`take_write`), learns when they are synced
//! (`persisted`), and holds back whatever depends on them:
//!
//! | action | waits for | where |
//! |---|---|---|
//! | granting a vote | term and vote | `replies` |
//! | requesting votes | term and vote | `request_vote` |
//! | acknowledging entries | term and entries | `replies` |
//! | counting the leader's own copy | entries | `commit` |
//!
//! One write is in flight at a time. Everything that accumulates meanwhile becomes the next write
//! (group commit). The log can change while a write is in flight, so truncation *clamps* it: if
//! entries 5 to 9 are being written and a new leader overwrites the log from 7, the completed write
//! proves only that 5 and 6 are on disk.

use std::hash::Hash;

use super::Raft;
use super::types::{Entry, HardState, Index, SnapshotId, Term};

/// An upper bound on the framing around one entry and its batch on disk. Space is reserved for all
/// of it with every entry, because an entry may be written in a batch of its own.
pub const WRITE_OVERHEAD_BYTES: u64 = 256;

/// Identifies a write, so that its completion can be reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WriteTicket(pub u64);

/// One batch for the log writer, to be written in the order of its fields and synced once.
///
/// On disk an entry replaces the one at its index and all after it, so truncation needs no record
/// of its own.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Write {
    /// Pass this to `Raft::persisted` after the sync.
    pub ticket: WriteTicket,
    /// The term and vote, if they have changed.
    pub hard_state: Option<HardState>,
    /// The log restarts after this snapshot, which is already on disk. All entries written earlier
    /// are discarded.
    pub base: Option<SnapshotId>,
    /// Consecutive entries.
    pub entries: Vec<Entry>,
}

/// How much of the persistent state is on disk.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Durable {
    hard_state: HardState,
    /// The log on disk matches the log in memory up to here.
    index: Index,
    /// The log restarts after this snapshot, but no write has recorded that yet. A crash is safe:
    /// recovery finds the snapshot and builds the same log.
    pending_base: Option<SnapshotId>,
    in_flight: Option<InFlight>,
    last_ticket: WriteTicket,
    /// See `ext::stalled_disk`.
    pub(super) behind_ticks: u32,
}

/// What will be durable when the current write completes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct InFlight {
    ticket: WriteTicket,
    hard_state: HardState,
    index: Index,
}

impl Durable {
    /// The state after recovery, which has synced everything that it returns.
    pub fn recovered(hard_state: HardState, index: Index) -> Durable {
        Durable {
            hard_state,
            index,
            pending_base: None,
            in_flight: None,
            last_ticket: WriteTicket(0),
            behind_ticks: 0,
        }
    }

    /// The last log index that is on disk.
    pub fn index(&self) -> Index {
        self.index
    }

    /// The term and vote that are on disk.
    pub fn hard_state(&self) -> HardState {
        self.hard_state
    }

    /// On a leader, for how many ticks its disk has been behind those of a majority.
    pub fn behind_ticks(&self) -> u32 {
        self.behind_ticks
    }

    /// The index that the disk will reach next: the last entry in flight, or else the next entry.
    pub fn awaited_index(&self) -> Index {
        let in_flight = self.in_flight.as_ref().map(|write| write.index);
        in_flight.unwrap_or_default().max(self.index.next())
    }

    /// The number of completed writes.
    pub fn writes_done(&self) -> u64 {
        self.last_ticket.0 - u64::from(self.in_flight.is_some())
    }

    /// The part that affects the protocol, which excludes tickets and timing.
    pub(super) fn protocol_state(&self) -> impl Hash {
        let in_flight = self.in_flight.as_ref().map(|write| (write.hard_state, write.index));
        (self.hard_state, self.index, self.pending_base, in_flight)
    }

    /// Accounts for a truncation at `from`. The entries on disk or in flight from there on are no
    /// longer the ones in the log.
    ///
    /// If they still counted, their replacements would be acknowledged without ever being written,
    /// and a restart would bring the old entries back.
    pub fn clamp(&mut self, from: Index) {
        let last_kept = from.previous();
        // Mutant: `no-clamp-durable`
        self.index = self.index.min(last_kept);
        // Mutant: `no-clamp-in-flight`
        self.clamp_in_flight(last_kept);
    }

    /// Accounts for an installed snapshot. If the log on disk matches the snapshot and reaches its
    /// end, it continues unchanged. Otherwise it must restart after the snapshot, and the entries
    /// on disk or in flight no longer count.
    pub fn begin_after(&mut self, snapshot: SnapshotId, log_matches: bool) {
        if log_matches && self.index >= snapshot.last.index {
            return;
        }
        self.index = snapshot.last.index;
        self.pending_base = Some(snapshot);
        // Otherwise a write to the old log would mark entries of the new log as durable.
        // Mutant: `install-ignores-write`
        self.clamp_in_flight(snapshot.last.index);
    }

    fn clamp_in_flight(&mut self, index_max: Index) {
        if let Some(write) = &mut self.in_flight {
            write.index = write.index.min(index_max);
        }
    }

    /// Panics if the fields contradict each other, or the term and the log in memory.
    pub(crate) fn check_fields(&self, current_term: Term, last_index: Index) {
        let mut written_term = self.hard_state.current_term;
        if let Some(write) = &self.in_flight {
            assert_eq!(write.ticket, self.last_ticket, "only the latest write is in flight");
            assert!(write.index <= last_index, "truncation clamps the write in flight");
            assert!(write.hard_state.current_term >= written_term, "no write lowers the term");
            written_term = write.hard_state.current_term;
        }
        assert!(written_term <= current_term, "the disk is never ahead of the current term");
        if let Some(base) = self.pending_base {
            assert_eq!(self.index, base.last.index, "no entry is durable before the log's restart");
        }
    }
}

impl Raft {
    /// Whether `take_write` would return anything.
    pub fn has_write(&self) -> bool {
        if self.durable.in_flight.is_some() {
            return false;
        }
        let has_entries = self.durable.index < self.log.last_index();
        !self.hard_state_is_durable()
            || (has_entries && !self.is_blocked_on_space()) // ext::disk_full
            || self.durable.pending_base.is_some()
    }

    /// Whether a write has been taken and is not yet durable.
    pub(super) fn is_writing(&self) -> bool {
        self.durable.in_flight.is_some()
    }

    /// Whether a write is in flight or waiting to be taken.
    pub fn waits_for_disk(&self) -> bool {
        self.durable.in_flight.is_some() || self.has_write()
    }

    /// Takes what is not on disk yet, unless a write is in flight. The entries total at most
    /// `bytes_max`, except that a single entry can be of any size.
    ///
    /// The term and the entries go into the same write, so they cannot be reordered.
    pub fn take_write(&mut self, bytes_max: usize) -> Option<Write> {
        if !self.has_write() {
            return None;
        }
        let from = self.durable.index.next();
        let to = self.last_writable_index(); // ext::disk_full
        let entries = self.log.slice_up_to(from, to, bytes_max);
        let index = entries.last().map_or(self.durable.index, |entry| entry.id.index);
        let hard_state = self.hard_state();
        let ticket = WriteTicket(self.durable.last_ticket.0 + 1);
        self.durable.last_ticket = ticket;
        self.durable.in_flight = Some(InFlight { ticket, hard_state, index });
        Some(Write {
            ticket,
            // A vote usually comes without entries. If it were left out, `persisted` would release
            // a vote that a crash can erase.
            // Mutant: `hard-state-only-with-entries`
            hard_state: (hard_state != self.durable.hard_state).then_some(hard_state),
            // Without the base, recovery would find a gap between the old entries and the new ones.
            // Mutant: `no-base-record`
            base: self.durable.pending_base.take(),
            entries,
        })
    }

    /// Reports that a write is synced. Votes and acknowledgements that waited for it can be sent.
    pub fn persisted(&mut self, ticket: WriteTicket) {
        let write = self.durable.in_flight.take().expect("a write is in flight");
        assert_eq!(write.ticket, ticket, "writes are synced in the order they were taken");
        assert!(write.index <= self.log.last_index(), "truncation clamps the write in flight");
        self.durable.hard_state = write.hard_state;
        self.durable.index = self.durable.index.max(write.index);
        self.durable.behind_ticks = 0;
        self.count_own_vote(); // [C1] [C2]
        self.advance_commit_index(); // [L4] The leader's own disk can complete a majority.
        self.confirm_reads();
        self.check_invariants();
    }

    /// Whether the current term and vote are on disk.
    ///
    /// The term alone is not enough, because a server can vote long after it has stored the term.
    pub(super) fn hard_state_is_durable(&self) -> bool {
        self.durable.hard_state == self.hard_state()
    }
}
