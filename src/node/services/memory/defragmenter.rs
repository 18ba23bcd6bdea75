//! Decides when the store is defragmented, and refuses growth if that does not help.
//!
//! A page of the allocator holds values of one size, and stays resident while any of them lives.
//! When sizes drift, a few survivors keep many pages, which no pool counts. A *pass* copies all
//! values in small steps, on the reclaimer's thread. What is still uncounted afterwards is the
//! *baseline*. Only growth beyond it starts another pass, unless a slow read has shared the values.

use std::sync::OnceLock;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::thread::Thread;
use std::time::{Duration, Instant};

use parking_lot::MutexGuard;

use super::ServerBytes;
use super::gauge::Gauge;
use crate::config::memory::Pool;
use crate::kv::StateMachine;
use crate::kv::store::DefragmentCursor;
use crate::node::context::Node;
use crate::node::services::problems::Problem;

/// A fast writer must not fill a small server between two checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Unless the resident memory changes by this much, the pools are counted only at this interval.
const CHANGE_BYTES: u64 = 1 << 20;
const QUIET_INTERVAL: Duration = Duration::from_secs(1);

/// A start also checks after this many entries, because overwrites keep the store's size.
const CHECK_ENTRIES: u64 = 32;

/// What is copied at a time under the state machine's lock.
const STEP_BYTES: usize = 256 * 1024;
const STEP_PAUSE: Duration = Duration::from_micros(500);

/// A pass must stand to gain this fraction of the store or of the memory, and at least the minimum.
const GAIN_DIVISOR: u64 = 4;
const GAIN_MEMORY_DIVISOR: u64 = 12;
const GAIN_BYTES_MIN: u64 = 8 << 20;

/// Unless memory is short, a pass is followed by a pause of this many times its copying time.
const BACKOFF_FACTOR: u32 = 10;

/// Growth is refused once memory has been short for this long, with this fraction of it uncounted.
const REFUSAL_DELAY: Duration = Duration::from_secs(2);
const REFUSAL_DIVISOR: u64 = 4;

/// What other threads share with the defragmenter.
#[derive(Default)]
pub struct Defragmenter {
    is_requested: AtomicBool,
    pub applier: OnceLock<Thread>,
    applier_must_collect: AtomicBool,
    refuses_growth: AtomicBool,
}

impl Defragmenter {
    /// Only the thread that owns an empty page can free it, and the applier owns most pages.
    fn collect(&self) {
        self.applier_must_collect.store(true, Relaxed);
        self.applier.get().into_iter().for_each(Thread::unpark);
        mimalloc::collect(true);
    }

    /// Runs on the applier, before it sleeps.
    pub fn collect_if_due(&self) {
        if self.applier_must_collect.load(Relaxed) {
            self.applier_must_collect.store(false, Relaxed);
            mimalloc::collect(true);
        }
    }

    pub fn problem(&self) -> Option<Problem> {
        let what = "memory is fragmented and nearly used up, so writes that need more are refused";
        let advice = "delete keys, add memory or restart this server";
        let problem = || Problem::error("memory-fragmented", what, advice);
        self.refuses_growth.load(Relaxed).then(problem)
    }

    /// MEMORY PURGE
    pub fn request(&self) {
        self.is_requested.store(true, Relaxed);
    }
}

/// Never returns. `pause` does the thread's other work for the given time.
pub(super) fn run(node: &Node, pause: &dyn Fn(Duration)) {
    let (shared, gauge) = (&node.memory.defragmenter, &node.memory.gauge);
    let (mut baseline_bytes, mut next_pass, mut healthy_at) = (0, Instant::now(), Instant::now());
    loop {
        pause(CHECK_INTERVAL);
        mimalloc::collect(false); // an idle allocator returns no pages by itself
        let server = node.server.read(ServerBytes::of);
        let count = || {
            let pools = (node.memory.count_pools)(node, server);
            [Pool::Process, Pool::SlowReads].map(|pool| pools[pool as usize].used_bytes)
        };
        let [uncounted_bytes, read_bytes] = count();
        // A snapshot is charged with all growth, and a slow read in advance. Both hide
        // fragmentation.
        if !gauge.snapshots.is_running() {
            baseline_bytes = (uncounted_bytes + read_bytes).min(baseline_bytes);
        }

        let is_fragmented = baseline_bytes > gauge.plan.memory_bytes / REFUSAL_DIVISOR;
        let now = Instant::now();
        if !is_fragmented || !gauge.is_short_for(Pool::Process) {
            healthy_at = now;
        }
        let refuses = now - healthy_at > REFUSAL_DELAY;
        shared.refuses_growth.store(refuses, Relaxed);
        node.overload.own.lock().is_out_of_memory = refuses;

        let gain_bytes = least_gain_bytes(gauge, server.store_bytes);
        // Pages that have just been freed need no pass.
        let stays_uncounted = || {
            mimalloc::collect(true);
            let [bytes, _] = count();
            bytes > baseline_bytes + gain_bytes
        };
        let is_due = uncounted_bytes > baseline_bytes + gain_bytes
            && (now >= next_pass || gauge.is_short_for(Pool::Entry))
            && stays_uncounted();
        if shared.is_requested.swap(false, Relaxed) || is_due {
            let (copying_time, met_slow_read) = run_pass(node, gain_bytes / 2, pause);
            next_pass = Instant::now() + copying_time * BACKOFF_FACTOR;
            healthy_at += now.elapsed();
            if met_slow_read {
                // The pass has skipped what the read shares, so it will be repeated.
                pause(copying_time * BACKOFF_FACTOR);
            } else {
                baseline_bytes = uncounted_bytes; // the next check lowers it by what was freed
            }
        } else if !gauge.is_short_for(Pool::Entry) {
            wait_for_change(node, pause);
        }
    }
}

fn least_gain_bytes(gauge: &Gauge, store_bytes: u64) -> u64 {
    let of_memory = gauge.plan.memory_bytes / GAIN_MEMORY_DIVISOR;
    (store_bytes / GAIN_DIVISOR).min(of_memory).max(GAIN_BYTES_MIN)
}

/// Defragments during a start, which applies the journal before the reclaimer exists. Call the
/// result after each entry.
pub fn during_start(gauge: Gauge) -> impl FnMut(&mut StateMachine) {
    let (mut baseline_bytes, mut checked_bytes, mut checked_index) = (u64::MAX, 0, 0);
    move |machine| {
        let (store_bytes, index) = (machine.memory_bytes(), machine.applied_index());
        if store_bytes.abs_diff(checked_bytes) < CHANGE_BYTES
            && index < checked_index + CHECK_ENTRIES
        {
            return;
        }
        (checked_bytes, checked_index) = (store_bytes, index);
        let uncounted_bytes = || gauge.used_bytes().saturating_sub(store_bytes);
        let after_collecting = || {
            mimalloc::collect(true);
            uncounted_bytes()
        };
        let (bytes, gain_bytes) = (uncounted_bytes(), least_gain_bytes(&gauge, store_bytes));
        baseline_bytes = baseline_bytes.min(bytes);
        if bytes > baseline_bytes + gain_bytes && after_collecting() > baseline_bytes + gain_bytes {
            let mut cursor = DefragmentCursor::default();
            while !machine.defragment(&mut cursor, GAIN_BYTES_MIN as usize / 2) {
                mimalloc::collect(true);
            }
            baseline_bytes = after_collecting();
        }
    }
}

fn wait_for_change(node: &Node, pause: &dyn Fn(Duration)) {
    let (gauge, start) = (&node.memory.gauge, Instant::now());
    let bytes = gauge.used_bytes();
    while start.elapsed() < QUIET_INTERVAL && gauge.used_bytes().abs_diff(bytes) < CHANGE_BYTES {
        pause(CHECK_INTERVAL);
    }
}

/// Frees empty pages after every `collect_bytes`. Returns the time spent copying, and whether a
/// slow read ran meanwhile.
fn run_pass(node: &Node, collect_bytes: u64, pause: &dyn Fn(Duration)) -> (Duration, bool) {
    let (memory, gauge) = (&node.memory, &node.memory.gauge);
    // Copies take memory before their old pages are empty. They may use half of the margin.
    let used_bytes_max =
        gauge.used_bytes() + gauge.free_bytes() + gauge.plan.bytes(Pool::Process) / 2;
    let (mut cursor, mut copying_time) = (DefragmentCursor::default(), Duration::ZERO);
    let (mut is_complete, mut met_slow_read) = (false, false);
    gauge.is_defragmenting.store(true, Relaxed);
    while !is_complete {
        if gauge.snapshots.is_running() {
            pause(CHECK_INTERVAL / 10); // the snapshot shares the whole store
            continue;
        }
        let (mut machine, start) = (node.state_machine.lock(), Instant::now());
        met_slow_read |= memory.slow_reads.has_work();
        is_complete = machine.defragment(&mut cursor, STEP_BYTES);
        copying_time += start.elapsed();
        MutexGuard::unlock_fair(machine);
        is_complete |= gauge.used_bytes() > used_bytes_max;
        if is_complete || cursor.work_bytes as u64 >= collect_bytes {
            cursor.work_bytes = 0;
            memory.defragmenter.collect();
        }
        pause(if gauge.is_short_for(Pool::Entry) { Duration::ZERO } else { STEP_PAUSE });
    }
    gauge.is_defragmenting.store(false, Relaxed);
    (copying_time, met_slow_read)
}
