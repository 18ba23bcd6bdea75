//! The decisions about memory, as plain functions of what was [`Measured`].
//!
//! Nothing here reads a clock or measures the process, so `tests.rs` can check each decision with a
//! table of situations.

pub mod borrowing;
pub mod eviction;
pub mod fragmentation;
pub mod pacing;
#[cfg(test)]
mod tests;

use crate::config::memory::{MemoryPlan, Pool};

/// What an idle connection takes, including the kernel's record of its socket.
pub const CONNECTION_BYTES: u64 = 8 * 1024;

/// A request that has been received is copied into its log entry, the journal's buffer and the
/// store.
const REQUEST_COPIES: u64 = 3;

/// A request is large if it exceeds this fraction of the clients' share.
const LARGE_REQUEST_DIVISOR: usize = 4;

/// Borrowers leave this fraction of the process's share free, in addition to what they must keep
/// free. Otherwise a pool that had borrowed all it may would make memory short at once.
const SPARE_MARGIN_DIVISOR: u64 = 4;

/// Even if nothing is free, the views of slow reads may be charged this fraction of the process's
/// share. Their charge is an estimate, and less than this may be noise.
const VIEW_NOISE_DIVISOR: u64 = 4;

/// An estimate of the memory of a state with short keys, as a multiple of its snapshot's size.
const MEMORY_PER_FILE_BYTE: u64 = 4;

/// What a key takes in memory beyond its size in a snapshot, at least.
const EXTRA_BYTES_PER_KEY: u64 = 48;

/// A server's memory at one moment.
#[derive(Clone, Copy)]
pub struct Measured<'a> {
    pub plan: &'a MemoryPlan,
    pub limit_bytes: u64,
    /// The resident memory, plus `thread_bytes`.
    pub used_bytes: u64,
    /// What the kernel holds for the threads of connections.
    pub thread_bytes: u64,
    /// What slow reads are about to allocate.
    pub reserved_bytes: u64,
    /// This flag and the next three say which work is in progress that will free memory at its end.
    pub has_snapshot: bool,
    pub has_entry: bool,
    pub has_slow_reads: bool,
    pub has_garbage: bool,
    /// What the connections hold or have reserved.
    pub client_bytes: u64,
    /// The part of that memory which only the clients can free, by reading or by sending.
    pub unread_bytes: u64,
    /// The slow memory of the connections that have stalled for long enough to be evicted.
    pub stalled_bytes: u64,
}

/// What the applier is about to execute, and what has grown beside it.
#[derive(Clone, Copy, Default)]
pub struct NextBatch {
    /// It has only reads and short commands.
    pub is_simple: bool,
    /// Its commands may be long, but take little more memory than their entries have already.
    pub is_bounded: bool,
    pub have_reads_borrowed: bool,
    /// The growth of the process that only the views of slow reads explain.
    pub view_bytes: u64,
    pub is_log_too_long: bool,
}

/// What the applier waits for. All of this is freed without its help.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    /// Slow clients must read, or be evicted.
    Clients,
    /// Large slow reads must start again.
    Reads,
    /// All slow reads must fail. A read cannot move to a newer view, because later writes of its
    /// pipeline may have been applied.
    Views,
    Snapshot,
    Garbage,
}

/// What must be free for the copies of a large request. `None` for any other request, whose copies
/// fit in the pool of the log.
pub fn copies_bytes(budget_bytes: usize, request_bytes: usize) -> Option<u64> {
    (request_bytes > budget_bytes / LARGE_REQUEST_DIVISOR)
        .then_some(REQUEST_COPIES * request_bytes as u64)
}

impl NextBatch {
    /// The pool whose share slow clients must leave free.
    pub fn recalls(&self) -> Pool {
        if self.is_simple || self.is_bounded { Pool::Process } else { Pool::Entry }
    }
}

impl Measured<'_> {
    fn share(&self, pool: Pool) -> u64 {
        self.plan.bytes(pool)
    }

    /// What the process may still allocate. Its own share is left as a margin, of which the
    /// kernel's memory for the connections' threads may take half.
    fn unused_bytes(&self) -> u64 {
        let share_bytes = self.share(Pool::Process);
        let margin_bytes = share_bytes - self.thread_bytes.min(share_bytes / 2);
        self.limit_bytes.saturating_sub(self.used_bytes + margin_bytes)
    }

    pub fn free_bytes(&self) -> u64 {
        self.unused_bytes().saturating_sub(self.reserved_bytes)
    }

    pub fn is_short_for(&self, pool: Pool) -> bool {
        self.free_bytes() < self.share(pool)
    }

    /// What is free beyond `kept_bytes` and a margin. It is negative if borrowers must give memory
    /// back.
    pub fn spare_bytes(&self, kept_bytes: u64) -> isize {
        let signed = |bytes: u64| isize::try_from(bytes).unwrap_or(isize::MAX);
        signed(self.free_bytes())
            - signed(kept_bytes + self.share(Pool::Process) / SPARE_MARGIN_DIVISOR)
    }

    /// What must be free before a large request takes `bytes`. A snapshot that is being written may
    /// need as much again at any moment, to copy a long value.
    pub fn needed_for_large(&self, bytes: u64) -> u64 {
        self.margin_for_large() + if self.has_snapshot { 2 * bytes } else { bytes }
    }

    /// A large request and a script can run at once, and both count on the memory for an entry. So
    /// if the connections exceed their share, and stalled connections hold more than half a share,
    /// the request needs an entry's share in addition to its own memory. If less is free, those
    /// clients are evicted first.
    fn margin_for_large(&self) -> u64 {
        let share_bytes = self.share(Pool::Clients);
        let have_borrowed = self.client_bytes > share_bytes && self.stalled_bytes > share_bytes / 2;
        if have_borrowed { self.share(Pool::Entry) } else { 0 }
    }

    /// What slow clients must leave free for a large request that waits for `bytes`. The margin
    /// counts twice, because clients that borrow only a little too much are not evicted.
    pub fn recalled_for_large(&self, bytes: u64) -> u64 {
        bytes + 2 * self.margin_for_large()
    }

    /// Whether work is in progress whose end will free memory.
    pub fn will_free_memory(&self) -> bool {
        self.has_slow_reads || self.has_snapshot || self.has_entry || self.has_garbage
    }

    /// Whether to accept a connection while `open` others exist. Beyond their share, connections
    /// must leave the memory for an entry free. A shortage that will pass by itself is no reason to
    /// refuse a connection, unless nothing is left. It will pass if work is in progress, or if
    /// requests and replies hold more than half of the clients' share.
    pub fn admits_connection(&self, open: u64) -> bool {
        let is_passing =
            self.will_free_memory() || self.client_bytes > self.share(Pool::Clients) / 2;
        // Few entries need their whole share, so the threads may take a part of it.
        let entry_bytes = self.share(Pool::Entry).saturating_sub(self.thread_bytes);
        open * CONNECTION_BYTES <= self.share(Pool::Connections)
            || self.unused_bytes() > if is_passing { 0 } else { entry_bytes }
    }

    /// Whether less than `wanted_bytes` is free because of slow clients. The connections must hold
    /// more than a tolerated amount. More than half of that amount must be unread, because the
    /// memory of requests in progress is not freed while the applier waits.
    ///
    /// Replies are charged only when they exist, and the overdraft exceeds the share anyway. So the
    /// connections are usually tolerated up to twice their share. But a fragmented heap may not
    /// leave that much, so the tolerated amount falls with the free memory, down to half the share.
    pub fn must_clients_free(&self, wanted_bytes: u64) -> bool {
        let share_bytes = self.share(Pool::Clients);
        let tolerated_bytes =
            (share_bytes / 2 + self.unused_bytes()).min(share_bytes.saturating_mul(2));
        self.free_bytes() < wanted_bytes
            && self.client_bytes > tolerated_bytes
            && self.unread_bytes > tolerated_bytes / 2
    }

    pub fn applier_waits_for(&self, batch: NextBatch) -> Option<Wait> {
        let is_short = self.is_short_for(if batch.is_simple { Pool::Process } else { Pool::Entry });
        let margin_bytes = self.share(Pool::Process);
        let view_bytes_max =
            margin_bytes.min(margin_bytes / VIEW_NOISE_DIVISOR + self.free_bytes());
        if self.must_clients_free(self.share(batch.recalls())) {
            Some(Wait::Clients)
        } else if is_short && batch.have_reads_borrowed {
            Some(Wait::Reads)
        } else if is_short && batch.view_bytes > view_bytes_max {
            Some(Wait::Views)
        } else if self.has_snapshot && (is_short || batch.is_log_too_long) {
            Some(Wait::Snapshot)
        } else {
            (is_short && self.has_garbage).then_some(Wait::Garbage)
        }
    }

    /// Whether the leader's snapshot could fit beside the old state, and so is worth an attempt.
    pub fn may_fit_beside(&self, file_bytes: u64, keys: u64) -> bool {
        file_bytes + keys * EXTRA_BYTES_PER_KEY + self.share(Pool::Entry) <= self.free_bytes()
    }

    /// Whether loading the snapshot beside the old state is sure to leave the memory for an entry.
    pub fn surely_fits_beside(&self, file_bytes: u64) -> bool {
        self.may_fit_beside(MEMORY_PER_FILE_BYTE * file_bytes, 0)
    }
}
