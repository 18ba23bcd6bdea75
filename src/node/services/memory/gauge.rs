//! Measures the memory of the process, and knows which of it will soon be freed.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};

use super::available;
use crate::config::memory::{MemoryPlan, Pool};
use crate::kv::bytes::parse_integer;

/// What the kernel holds for a thread: its kernel stack, its task and its page tables. A cgroup
/// counts this memory, but the resident size of the process does not.
const THREAD_KERNEL_BYTES: u64 = 26 * 1024;

pub struct Gauge {
    pub plan: MemoryPlan,
    /// What the process may use: its memory, or as much more as its settings ask for and the system
    /// has.
    pub(super) limit_bytes: u64,
    /// `None` on a system without `/proc`. Memory then never counts as short.
    statm: Option<File>,
    /// The snapshots that are being written or loaded.
    pub snapshots: Activity,
    /// The batch that is being applied, unless it has only short commands.
    pub entry: Activity,
    /// What the running slow reads are about to allocate.
    pub reserved_bytes: AtomicU64,
    /// The most that a large request has waited for since the last tick.
    wanted_bytes: AtomicU64,
    /// What the reclaimer has yet to free.
    pub garbage_bytes: AtomicU64,
    pub is_defragmenting: AtomicBool,
    /// The threads that each serve one connection.
    pub client_threads: AtomicU64,
}

/// Work whose memory cannot be counted. It is charged with what the process has grown by since.
#[derive(Default)]
pub struct Activity {
    running: AtomicUsize,
    start_bytes: AtomicU64,
}

impl Gauge {
    pub fn new(plan: MemoryPlan) -> Gauge {
        let wanted_bytes = plan.memory_bytes.max(plan.total_bytes());
        Gauge {
            limit_bytes: wanted_bytes.min(available::hard_limit_bytes()),
            statm: File::open("/proc/self/statm").ok(),
            ..Gauge::unmeasured(plan)
        }
    }

    /// A gauge for which memory is never short.
    pub fn unmeasured(plan: MemoryPlan) -> Gauge {
        Gauge {
            limit_bytes: plan.memory_bytes,
            plan,
            statm: None,
            snapshots: Activity::default(),
            entry: Activity::default(),
            reserved_bytes: AtomicU64::new(0),
            wanted_bytes: AtomicU64::new(0),
            garbage_bytes: AtomicU64::new(0),
            is_defragmenting: AtomicBool::new(false),
            client_threads: AtomicU64::new(0),
        }
    }

    /// The [`resident_bytes`], and what the kernel holds for the connections' threads.
    pub fn used_bytes(&self) -> u64 {
        resident_bytes(self.statm.as_ref()) + self.client_thread_bytes()
    }

    pub fn client_thread_bytes(&self) -> u64 {
        self.client_threads.load(Relaxed) * THREAD_KERNEL_BYTES
    }

    /// What the process may still allocate. Its own share is left as a margin, of which the
    /// kernel's memory for the connections' threads may take half.
    pub fn free_or_reserved_bytes(&self) -> u64 {
        let share_bytes = self.plan.bytes(Pool::Process);
        let margin_bytes = share_bytes - self.client_thread_bytes().min(share_bytes / 2);
        self.limit_bytes.saturating_sub(self.used_bytes() + margin_bytes)
    }

    /// What is neither used nor reserved.
    pub fn free_bytes(&self) -> u64 {
        self.free_or_reserved_bytes().saturating_sub(self.reserved_bytes.load(SeqCst))
    }

    /// Whether the reclaimer or the defragmenter is about to free memory.
    pub fn has_garbage(&self) -> bool {
        self.garbage_bytes.load(Relaxed) > 0 || self.is_defragmenting.load(Relaxed)
    }

    /// Whether less is free than the share of `pool`.
    pub fn is_short_for(&self, pool: Pool) -> bool {
        self.free_bytes() < self.plan.bytes(pool)
    }

    /// Whether a large request may take this much. A snapshot that is being written may need as
    /// much again at any moment, to copy a long value.
    pub fn admits_large(&self, bytes: u64) -> bool {
        let bytes = if self.snapshots.is_running() { 2 * bytes } else { bytes };
        self.demand(bytes);
        self.free_bytes() >= bytes
    }

    /// Has the pools give back what they have borrowed, until this much is free.
    pub fn demand(&self, bytes: u64) {
        self.wanted_bytes.fetch_max(bytes, Relaxed);
    }

    /// What the pools may borrow until the next tick.
    pub(super) fn take_spare_bytes(&self) -> isize {
        self.spare_bytes(self.wanted_bytes.swap(0, Relaxed).max(self.plan.bytes(Pool::Entry)))
    }

    /// What is free beyond `kept_bytes`. The margin keeps a borrower from making memory short.
    pub(super) fn spare_bytes(&self, kept_bytes: u64) -> isize {
        let signed = |bytes: u64| isize::try_from(bytes).unwrap_or(isize::MAX);
        signed(self.free_bytes()) - signed(kept_bytes + self.plan.bytes(Pool::Process) / 4)
    }

    pub(super) fn is_measuring(&self) -> bool {
        self.statm.is_some()
    }
}

/// The resident memory, without the mapped files, which the system can take back. It takes one
/// system call.
pub fn resident_bytes(statm: Option<&File>) -> u64 {
    let mut text = [0; 160];
    let length = statm.and_then(|file| file.read_at(&mut text, 0).ok());
    let mut fields = text[..length.unwrap_or(0)].split(|byte| *byte == b' ').skip(1);
    let mut pages = || fields.next().and_then(parse_integer).unwrap_or(0).unsigned_abs();
    let (resident, of_files) = (pages(), pages());
    resident.saturating_sub(of_files) * rustix::param::page_size() as u64
}

impl Activity {
    pub fn begin(&self, gauge: &Gauge) {
        if self.running.fetch_add(1, Relaxed) == 0 {
            self.start_bytes.store(gauge.used_bytes(), Relaxed);
        }
    }

    pub fn end(&self) {
        self.running.fetch_sub(1, Relaxed);
    }

    pub fn is_running(&self) -> bool {
        self.running.load(Relaxed) > 0
    }

    pub fn grown_bytes(&self, gauge: &Gauge) -> u64 {
        let grown_bytes = || gauge.used_bytes().saturating_sub(self.start_bytes.load(Relaxed));
        if self.is_running() { grown_bytes() } else { 0 }
    }
}
