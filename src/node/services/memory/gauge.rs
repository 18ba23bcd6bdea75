//! Measures the memory of the process, and knows which of it will soon be freed.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::OnceLock;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};

use super::available;
use super::policy::{CONNECTION_BYTES, Measured};
use crate::config::memory::MemoryPlan;
use crate::kv::bytes::parse_integer;

/// What the kernel holds for a thread: its kernel stack, its task and its page tables. A cgroup
/// counts this memory, but the resident size of the process does not.
const THREAD_KERNEL_BYTES: u64 = 26 * 1024;

/// The resident stack and heap pages of a connection's thread. If no pool counted them, they would
/// look like fragmentation.
const THREAD_RESIDENT_BYTES: u64 = 60 * 1024;

#[derive(Default)]
pub struct Gauge {
    pub plan: MemoryPlan,
    /// What the process may use: the memory of the plan, or the sum of the shares if settings have
    /// raised that higher, but never more than the system allows.
    pub(super) limit_bytes: u64,
    /// `None` on a system without `/proc`. Memory then never counts as short.
    statm: Option<File>,
    /// In the simulator: what the process takes besides the memory of its connections.
    pub modelled_bytes: OnceLock<AtomicU64>,
    /// What the connections hold or have reserved.
    pub(super) client_bytes: AtomicUsize,
    /// The part of `client_bytes` that is only reserved.
    pub(super) unallocated_bytes: AtomicUsize,
    /// See [`Measured::unread_bytes`].
    pub(super) unread_bytes: AtomicUsize,
    /// See [`Measured::stalled_bytes`]. It is as old as the last sample of the connections.
    pub(super) stalled_bytes: AtomicUsize,
    /// The connections that have a slow read, and with it a view of the store.
    pub(super) slow_reads: AtomicUsize,
    /// The snapshots that are being written or loaded.
    pub snapshots: Activity,
    /// The batch that is being applied, unless it has only short commands.
    pub entry: Activity,
    /// What the running slow reads are about to allocate.
    pub reserved_bytes: AtomicU64,
    /// The most that a large request has waited for since the last tick.
    pub(super) wanted_bytes: AtomicU64,
    /// What the reclaimer has yet to free.
    pub garbage_bytes: AtomicU64,
    pub is_defragmenting: AtomicBool,
    /// The threads that each serve one connection.
    pub client_threads: AtomicU64,
}

/// Work whose memory cannot be counted. It is charged with the growth of the process since the work
/// began.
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
        Gauge { limit_bytes: plan.memory_bytes, plan, ..Gauge::default() }
    }

    /// Measures the memory now, at the cost of one system call.
    pub fn measure(&self) -> Measured<'_> {
        Measured {
            plan: &self.plan,
            limit_bytes: self.limit_bytes,
            used_bytes: self.used_bytes(),
            thread_bytes: self.client_threads.load(Relaxed) * THREAD_KERNEL_BYTES,
            reserved_bytes: self.reserved_bytes.load(SeqCst),
            has_snapshot: self.snapshots.is_running(),
            has_entry: self.entry.is_running(),
            has_slow_reads: self.has_slow_reads(),
            has_garbage: self.has_garbage(),
            client_bytes: self.client_bytes.load(Relaxed) as u64,
            unread_bytes: self.unread_bytes.load(Relaxed) as u64,
            stalled_bytes: self.stalled_bytes.load(Relaxed) as u64,
        }
    }

    /// The [`resident_bytes`], and what the kernel holds for the connections' threads.
    pub fn used_bytes(&self) -> u64 {
        if let Some(bytes) = self.modelled_bytes.get() {
            let client_bytes =
                self.client_bytes.load(Relaxed) - self.unallocated_bytes.load(Relaxed);
            return bytes.load(Relaxed) + client_bytes as u64;
        }
        resident_bytes(self.statm.as_ref())
            + self.client_threads.load(Relaxed) * THREAD_KERNEL_BYTES
    }

    /// What this many connections would take if they were idle.
    pub fn connection_bytes(&self, count: usize) -> u64 {
        let thread_bytes = THREAD_RESIDENT_BYTES + THREAD_KERNEL_BYTES;
        count as u64 * CONNECTION_BYTES + self.client_threads.load(Relaxed) * thread_bytes
    }

    pub fn has_slow_reads(&self) -> bool {
        self.slow_reads.load(Relaxed) > 0
    }

    /// Whether the reclaimer or the defragmenter is about to free memory.
    pub fn has_garbage(&self) -> bool {
        self.garbage_bytes.load(Relaxed) > 0 || self.is_defragmenting.load(Relaxed)
    }

    /// Whether a large request may take this much now.
    pub fn admits_large(&self, bytes: u64) -> bool {
        let memory = self.measure();
        self.demand(memory.needed_for_large(bytes));
        memory.free_bytes() >= memory.needed_for_large(bytes)
    }

    /// Asks the pools to give back what they have borrowed until `bytes` are free. The request
    /// holds for the next tick only.
    pub fn demand(&self, bytes: u64) {
        self.wanted_bytes.fetch_max(bytes, Relaxed);
    }

    pub(super) fn is_measuring(&self) -> bool {
        self.statm.is_some() || self.modelled_bytes.get().is_some()
    }
}

/// The resident memory, without the mapped files, which the system can take back. It takes one
/// system call.
pub fn resident_bytes(statm: Option<&File>) -> u64 {
    let mut text = [0; 160];
    let length = statm.and_then(|file| file.read_at(&mut text, 0).ok());
    let mut fields = text[..length.unwrap_or(0)].split(|byte| *byte == b' ').skip(1);
    let mut pages = || fields.next().and_then(parse_integer).unwrap_or(0).unsigned_abs();
    let resident = pages();
    let of_files = pages();
    resident.saturating_sub(of_files) * rustix::param::page_size() as u64
}

/// The memory that this thread has ever made resident, judging by its page faults.
pub fn touched_bytes() -> u64 {
    let stat = std::fs::read_to_string("/proc/thread-self/stat").unwrap_or_default();
    let faults = stat.rsplit(')').next().and_then(|it| it.split(' ').nth(8)?.parse().ok());
    faults.unwrap_or(0) * rustix::param::page_size() as u64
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
