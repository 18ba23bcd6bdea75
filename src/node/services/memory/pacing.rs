//! Lets a snapshot finish before the writes beside it have used up the memory.
//!
//! While a snapshot is written, the log grows and overwritten values stay alive. The *headroom* is
//! how much more of that fits before the applier [must wait](super::pressure). It may fall in step
//! with the snapshot's progress. If it falls faster, the snapshot first loses its throttle. After
//! that the applier pauses before each batch, the longer the more headroom is missing.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use parking_lot::Mutex;

use crate::config::limits::APPLY_BYTES_MAX;
use crate::config::memory::Pool;
use crate::node::context::Node;
use crate::server::apply::Task;

/// Below these fractions of its largest headroom, a new snapshot is urgent and writes are slowed.
const URGENT_BELOW: f64 = 0.95;
const SLOWED_BELOW: f64 = 0.9;

/// Both fractions fall by this much until the snapshot is written. The remaining headroom is for
/// the next snapshot, which follows at once if a voter is down.
const USED_BY_END: f64 = 0.35;

/// The pause for each `APPLY_BYTES_MAX` of entries when no headroom is left, and the longest pause.
const FULL_PAUSE: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_millis(500);

#[derive(Default)]
pub struct Pacing {
    /// How much of the snapshot is written.
    pub percent: AtomicU64,
    pause_us: AtomicU64,
    snapshot: Mutex<Option<Snapshot>>,
}

struct Snapshot {
    /// Where memory cannot be measured, only this limits the headroom.
    log_bytes_max: u64,
    /// The free memory that is no headroom: the share of an entry, if the store leaves enough.
    kept_bytes: u64,
    most_headroom_bytes: u64,
    is_urgent: bool,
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
            .min(PAUSE_MAX)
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
    let (pacing, gauge) = (&node.memory.pacing, &node.memory.gauge);
    let mut snapshot = pacing.snapshot.lock();
    let (log_bytes, is_awaited) = node.server.read(|server| {
        let is_writing = server.raft().snapshots().is_being_written();
        is_writing.then(|| (server.reloaded_log_bytes(), server.is_snapshot_awaited()))
    })?;
    let (entry_bytes, growth_bytes) =
        (gauge.plan.bytes(Pool::Entry), gauge.plan.replay_bytes_max());
    let snapshot = snapshot.get_or_insert_with(|| {
        let store_bytes = node.server.read(|server| server.store_memory_bytes());
        let rest_bytes = gauge.limit_bytes.saturating_sub(store_bytes);
        let kept_bytes = entry_bytes.min(rest_bytes / 2);
        Snapshot {
            log_bytes_max: log_bytes.saturating_add(growth_bytes),
            kept_bytes,
            // The copies of earlier snapshots leave gaps that stay resident. Without this floor,
            // each snapshot would use up a part of the rest, until no headroom is left.
            most_headroom_bytes: ((rest_bytes - kept_bytes) / 4).max(1),
            is_urgent: false,
        }
    });

    let headroom_bytes = gauge.free_bytes().saturating_sub(snapshot.kept_bytes);
    snapshot.most_headroom_bytes = snapshot.most_headroom_bytes.max(headroom_bytes);
    let left_of_log = snapshot.log_bytes_max.saturating_sub(log_bytes) as f64 / growth_bytes as f64;
    let left = left_of_log.min(headroom_bytes as f64 / snapshot.most_headroom_bytes as f64);
    let planned = USED_BY_END * pacing.percent.load(Relaxed).min(100) as f64 / 100.0;
    snapshot.is_urgent |=
        is_awaited || snapshot.kept_bytes < entry_bytes || left < URGENT_BELOW - planned;
    let missing = (1.0 - left / (SLOWED_BELOW - planned)).max(0.0);
    // The curve is steep, because a short write can copy twenty times its size.
    Some((snapshot.is_urgent, FULL_PAUSE.mul_f64(missing.powi(4))))
}
