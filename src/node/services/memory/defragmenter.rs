//! Copies the store's values out of sparse pages, on the reclaimer's thread, when the
//! [policy](super::policy::fragmentation) says so.

use std::cell::Cell;
use std::sync::OnceLock;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use super::ServerBytes;
use super::gauge::Gauge;
use super::policy::fragmentation::{BACKOFF_FACTOR, Fragmentation, PoolCounts, least_gain_bytes};
use crate::config::memory::Pool;
use crate::kv::StateMachine;
use crate::kv::store::DefragmentCursor;
use crate::locks::MutexGuard;
use crate::node::context::Node;

/// A fast writer must not fill a small server between two checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Unless the resident memory changes by this much, the pools are counted only at this interval.
const CHANGE_BYTES: u64 = 1 << 20;
const QUIET_INTERVAL: Duration = Duration::from_secs(1);

/// While the server starts, it also checks after this many entries, because overwrites fragment the
/// heap without changing the store's size.
const CHECK_ENTRIES: u64 = 32;

/// What is copied at a time under the state machine's lock.
const STEP_BYTES: usize = 256 * 1024;
const STEP_PAUSE: Duration = Duration::from_micros(500);

/// While the server starts, it frees the empty pages after copying this much.
const START_STEP_BYTES: usize = 4 << 20;

/// What other threads share with the defragmenter.
#[derive(Default)]
pub struct Defragmenter {
    is_requested: AtomicBool,
    pub applier: OnceLock<Thread>,
    /// How often the threads have been asked to free their empty pages.
    collections: AtomicU64,
}

impl Defragmenter {
    /// Frees this thread's empty pages, if it has been asked to since its last call.
    ///
    /// Only the thread that owns an empty page can free it. The applier owns most pages. But the
    /// pollers, the peer receivers, the log writer and the threads for slow reads each keep a few
    /// MiB, which together can fill a small server. So all of them call this in their loops.
    #[inline]
    pub fn collect_if_due(&self) {
        thread_local!(static DONE: Cell<u64> = const { Cell::new(0) });
        let collections = self.collections.load(Relaxed);
        if DONE.replace(collections) != collections {
            // Returning all freed pages to the system can take long, and must delay no heartbeat.
            let is_applier = self.applier.get().is_some_and(|it| it.id() == thread::current().id());
            mimalloc::collect(is_applier);
        }
    }

    /// Requests a pass, for MEMORY PURGE.
    pub fn request(&self) {
        self.is_requested.store(true, Relaxed);
    }
}

/// Never returns. `pause` does the thread's other work for the given time.
pub(super) fn run(node: &Node, pause: &dyn Fn(Duration)) {
    let shared = &node.memory.defragmenter;
    let gauge = &node.memory.gauge;
    let mut state = Fragmentation::default();
    loop {
        pause(CHECK_INTERVAL);
        mimalloc::collect(false); // an idle allocator returns no pages by itself
        let server = node.server.read(ServerBytes::of);
        let count = || {
            let pools = (node.memory.count_pools)(node, server);
            PoolCounts {
                uncounted_bytes: pools[Pool::Process as usize].used_bytes,
                slow_read_bytes: pools[Pool::SlowReads as usize].used_bytes,
            }
        };
        let counts = count();
        let memory = gauge.measure();
        let now = Instant::now();
        let uncounted_bytes = counts.uncounted_bytes;
        node.conditions.is_fragmented.store(state.observe(&memory, counts, now), Relaxed);

        let is_due = |bytes| state.is_pass_due(&memory, bytes, server.store_bytes, now);
        // Pages that have just been freed need no pass.
        let stays_due = || {
            mimalloc::collect(true);
            is_due(count().uncounted_bytes)
        };
        if shared.is_requested.swap(false, Relaxed) || is_due(uncounted_bytes) && stays_due() {
            let collect_bytes = least_gain_bytes(&memory, server.store_bytes) / 2;
            let (copying_time, met_slow_read) = run_pass(node, collect_bytes, pause);
            state.end_pass(now..Instant::now(), copying_time);
            if met_slow_read {
                // The pass has skipped what the read shares, so it will be repeated.
                pause(copying_time * BACKOFF_FACTOR);
            } else {
                state.baseline_bytes = uncounted_bytes; // the next check deducts what was freed
            }
        } else if !memory.is_short_for(Pool::Entry) {
            wait_for_change(node, pause);
        }
    }
}

/// Defragments during a start, which applies the journal before the reclaimer exists. Call the
/// result after each entry.
pub fn during_start(gauge: Gauge) -> impl FnMut(&mut StateMachine) {
    let mut baseline_bytes = u64::MAX;
    let mut checked_bytes = 0;
    let mut checked_index = 0;
    move |machine| {
        let store_bytes = machine.memory_bytes();
        let index = machine.applied_index();
        if store_bytes.abs_diff(checked_bytes) < CHANGE_BYTES
            && index < checked_index + CHECK_ENTRIES
        {
            return;
        }
        checked_bytes = store_bytes;
        checked_index = index;
        let uncounted_bytes = || gauge.used_bytes().saturating_sub(store_bytes);
        let after_collecting = || {
            mimalloc::collect(true);
            uncounted_bytes()
        };
        let bytes = uncounted_bytes();
        let gain_bytes = least_gain_bytes(&gauge.measure(), store_bytes);
        baseline_bytes = baseline_bytes.min(bytes);
        if bytes > baseline_bytes + gain_bytes && after_collecting() > baseline_bytes + gain_bytes {
            let mut cursor = DefragmentCursor::default();
            while !machine.defragment(&mut cursor, START_STEP_BYTES) {
                mimalloc::collect(true);
            }
            baseline_bytes = after_collecting();
        }
    }
}

fn wait_for_change(node: &Node, pause: &dyn Fn(Duration)) {
    let gauge = &node.memory.gauge;
    let start = Instant::now();
    let bytes = gauge.used_bytes();
    while start.elapsed() < QUIET_INTERVAL && gauge.used_bytes().abs_diff(bytes) < CHANGE_BYTES {
        pause(CHECK_INTERVAL);
    }
}

/// Frees empty pages after every `collect_bytes`. Returns the time spent copying, and whether a
/// slow read ran meanwhile.
fn run_pass(node: &Node, collect_bytes: u64, pause: &dyn Fn(Duration)) -> (Duration, bool) {
    let gauge = &node.memory.gauge;
    // Copies take memory before their old pages are empty. They may use half of the margin.
    let used_bytes_max =
        gauge.used_bytes() + gauge.measure().free_bytes() + gauge.plan.bytes(Pool::Process) / 2;
    let mut cursor = DefragmentCursor::default();
    let mut copying_time = Duration::ZERO;
    let mut is_complete = false;
    let mut met_slow_read = false;
    gauge.is_defragmenting.store(true, Relaxed);
    while !is_complete {
        if gauge.snapshots.is_running() {
            pause(CHECK_INTERVAL / 10); // the snapshot shares the whole store
            continue;
        }
        let mut machine = node.state_machine.lock();
        let start = Instant::now();
        met_slow_read |= gauge.has_slow_reads();
        is_complete = machine.defragment(&mut cursor, STEP_BYTES);
        copying_time += start.elapsed();
        MutexGuard::unlock_fair(machine);
        is_complete |= gauge.used_bytes() > used_bytes_max;
        if is_complete || cursor.work_bytes as u64 >= collect_bytes {
            cursor.work_bytes = 0;
            collect_everywhere(node);
        }
        pause(if gauge.measure().is_short_for(Pool::Entry) { Duration::ZERO } else { STEP_PAUSE });
    }
    gauge.is_defragmenting.store(false, Relaxed);
    (copying_time, met_slow_read)
}

/// Asks the threads to free their empty pages, and wakes those that could sleep indefinitely.
fn collect_everywhere(node: &Node) {
    let shared = &node.memory.defragmenter;
    shared.collections.fetch_add(1, Relaxed);
    shared.applier.get().into_iter().for_each(Thread::unpark);
    node.pollers.running().for_each(|poller| poller.wake());
    node.memory.slow_reads.wake_threads();
    mimalloc::collect(true);
}
