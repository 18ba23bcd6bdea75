//! Slows the writes while a snapshot is behind, by the [policy](super::policy::pacing).

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use super::policy::pacing::{FULL_PAUSE, Headroom};
use crate::config::limits::APPLY_BYTES_MAX;
use crate::locks::Mutex;
use crate::node::context::Node;
use crate::server::apply::Task;

#[derive(Default)]
pub struct Pacing {
    /// How much of the snapshot is written.
    pub percent: AtomicU64,
    pause_us: AtomicU64,
    snapshot: Mutex<Option<Headroom>>,
}

impl Pacing {
    pub fn is_slowing(&self) -> bool {
        self.pause_us.load(Relaxed) > 0
    }

    /// In proportion to the size of the entries, so that reads and single writes hardly wait.
    pub fn pause_before(&self, tasks: &[Task]) -> Duration {
        let bytes = |task: &Task| if let Task::Apply(it) = task { it.entry.bytes() } else { 0 };
        let bytes = tasks.iter().map(bytes).sum::<usize>() as u64;
        Duration::from_micros(self.pause_us.load(Relaxed) * bytes / APPLY_BYTES_MAX as u64)
            .min(FULL_PAUSE)
    }

    pub(super) fn is_log_too_long(&self, log_bytes: u64) -> bool {
        self.snapshot.lock().as_ref().is_some_and(|it| log_bytes > it.log_bytes_max)
    }

    pub fn finish_snapshot(&self) {
        *self.snapshot.lock() = None;
        self.percent.store(0, Relaxed);
    }
}

pub fn tick(node: &Node) {
    let (is_urgent, pause) = measure(node).unwrap_or_default();
    node.memory.snapshot_urgency.set_awaited(is_urgent);
    node.memory.pacing.pause_us.store(pause.as_micros() as u64, Relaxed);
}

/// Whether the snapshot is urgent, and the pause. `None` unless a snapshot is being written.
fn measure(node: &Node) -> Option<(bool, Duration)> {
    let mut snapshot = node.memory.pacing.snapshot.lock();
    let (store_bytes, log_bytes, is_awaited) = node.server.read(|server| {
        let is_writing = server.raft().snapshots().is_being_written();
        is_writing.then(|| {
            (server.store_memory_bytes(), server.reloaded_log_bytes(), server.is_snapshot_awaited())
        })
    })?;
    let memory = node.memory.gauge.measure();
    let headroom = snapshot.get_or_insert_with(|| Headroom::new(&memory, store_bytes, log_bytes));
    let pause = headroom.pause(&memory, log_bytes, node.memory.pacing.percent.load(Relaxed));
    headroom.is_urgent |= is_awaited;
    Some((headroom.is_urgent, pause))
}
