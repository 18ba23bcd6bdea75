//! The memory service of a [`SimulatedNode`]. Its gauge reads a model instead of the process.

use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use super::{ApplyBatch, SimulatedNode};
use crate::config::memory::{MEMORY_BYTES_MIN, Pool};
use crate::node::clock;
use crate::node::services::memory::enforcer::Enforcer;
use crate::node::services::memory::policy::fragmentation::Fragmentation;
use crate::node::services::memory::socket_buffers::LastOutput;
use crate::node::services::memory::{pacing, pressure, slow_reads};
use crate::server::apply::Task;

pub const SMALL_MEMORY_BYTES: u64 = MEMORY_BYTES_MIN;

/// What the real threads keep on their stacks.
#[derive(Default)]
pub(super) struct Threads {
    enforcer: Enforcer,
    fragmentation: Fragmentation,
    applier_waits_since: Option<Instant>,
    reads_wait_since: Option<Instant>,
}

pub struct MemoryUse {
    pub resident_bytes: u64,
    /// What the connections hold or have reserved.
    pub client_bytes: u64,
    /// What the next part of the applier's batch may allocate.
    pub entry_bytes: u64,
    pub evictions: u64,
    pub has_view: bool,
    pub replaces_state: bool,
    /// A client waits for a reservation, or for a slow read.
    pub has_waiting_client: bool,
}

impl SimulatedNode {
    /// Sets what the process takes besides the memory of its connections.
    pub fn model_memory(&self, bytes: u64) {
        self.node.memory.gauge.modelled_bytes.get_or_init(Default::default).store(bytes, Relaxed);
    }

    pub fn memory_use(&self) -> MemoryUse {
        let memory = self.node.memory.gauge.measure();
        let budget = &self.node.memory.budget;
        let complex = self.execution.as_ref().filter(|it| !it.tasks.iter().all(Task::is_bounded));
        MemoryUse {
            resident_bytes: memory.used_bytes,
            client_bytes: memory.client_bytes,
            entry_bytes: complex.map_or(0, |_| memory.plan.bytes(Pool::Entry)),
            evictions: budget.evictions(),
            has_view: memory.has_snapshot,
            replaces_state: complex.is_some_and(|it| it.unloaded.is_some()),
            has_waiting_client: budget.waiting() > 0 || memory.has_slow_reads,
        }
    }

    pub fn has_memory_for_state(&self, bytes: u64) -> bool {
        self.node.memory.gauge.measure().may_fit_beside(bytes, 0)
    }

    /// The snapshotter has dropped its view.
    pub fn end_snapshot(&self) {
        self.node.memory.gauge.snapshots.end();
        self.node.memory.pacing.finish_snapshot();
    }

    pub fn pause_before(&self, batch: &ApplyBatch) -> Duration {
        self.node.memory.pacing.pause_before(&batch.tasks)
    }

    // ---- The methods below need a loan. ----

    pub fn must_applier_wait(&mut self) -> bool {
        let execution = self.execution.as_ref().expect("a batch has begun");
        let since = &mut self.memory.applier_waits_since;
        pressure::is_still_blocked(&self.node, since, || execution.must_wait(&self.node))
    }

    pub fn is_defragmentation_due(&self, uncounted_bytes: u64, store_bytes: u64) -> bool {
        let memory = self.node.memory.gauge.measure();
        self.memory.fragmentation.is_pass_due(&memory, uncounted_bytes, store_bytes, clock::now())
    }

    /// What a graceful stop does with the unread output.
    pub fn pass_on_last_output(&mut self) {
        let mut output = LastOutput::default();
        while output.pass_on(&self.node) {}
    }

    pub(super) fn run_memory_threads(&mut self) {
        let node = &self.node;
        let gauge = &self.node.memory.gauge;
        gauge.garbage_bytes.store(0, Relaxed);
        if gauge.modelled_bytes.get().is_some() {
            pacing::tick(node);
            self.memory.enforcer.step(node, clock::now());
        }
        // A slow read begins with this wait, which must not block the simulator's thread.
        let must_wait = || pressure::recall_from_clients(node, gauge.plan.bytes(Pool::Process));
        while gauge.has_slow_reads()
            && !pressure::is_still_blocked(node, &mut self.memory.reads_wait_since, must_wait)
            && slow_reads::run_next(node)
        {}
    }
}
