//! Passes state machines between the applier and the snapshotter.
//!
//! The applier leaves a copy-on-write view here to be written to disk. The snapshotter leaves the
//! state that it has built from a leader's snapshot here to be applied. The state that it replaces,
//! and other garbage, goes on to the reclaimer.

use std::sync::Arc;

use crate::kv::StateMachine;
use crate::kv::store::Garbage;
use crate::locks::Mutex;
use crate::node::notifier::Notifier;
use crate::node::services::memory::Memory;
use crate::node::services::memory::gauge::Gauge;
use crate::node::services::memory::loading::Loader;
use crate::node::services::memory::reclaimer::Reclaimer;
use crate::raft::types::SnapshotId;
use crate::server::{LocalHandoff, SnapshotHandoff};

/// A thread-safe [`LocalHandoff`].
pub struct SharedHandoff {
    states: Mutex<LocalHandoff>,
    /// Installed snapshots that the applier must load itself, oldest first.
    unloaded: Mutex<Vec<(SnapshotId, Loader)>>,
    snapshotter: Notifier,
    reclaimer: Reclaimer,
    gauge: Arc<Gauge>,
}

impl SharedHandoff {
    /// `snapshotter` is notified when there is a state to write.
    pub(crate) fn new(snapshotter: Notifier, memory: &Memory) -> SharedHandoff {
        let reclaimer = memory.reclaimer.clone();
        let gauge = Arc::clone(&memory.gauge);
        SharedHandoff {
            states: Mutex::default(),
            unloaded: Mutex::default(),
            snapshotter,
            reclaimer,
            gauge,
        }
    }

    pub fn take_to_write(&self) -> Option<(SnapshotId, StateMachine)> {
        self.states.lock().frozen.take()
    }

    /// Leaves a state for the applier. This must happen before the core learns of the snapshot.
    pub fn put_restored(&self, snapshot: SnapshotId, state: StateMachine) {
        self.states.lock().restored.push((snapshot, state));
    }

    /// Leaves a file in place of a state. This must happen before the applier gets its next batch.
    pub(crate) fn put_unloaded(&self, snapshot: SnapshotId, loader: Loader) {
        self.unloaded.lock().push((snapshot, loader));
    }

    /// Also drops the older files, which the applier has skipped.
    pub(crate) fn take_unloaded(&self, snapshot: SnapshotId) -> Option<(SnapshotId, Loader)> {
        let mut files = self.unloaded.lock();
        let due = files.extract_if(.., |(id, _)| id.last.index <= snapshot.last.index);
        due.last().filter(|(id, _)| *id == snapshot)
    }

    /// Drops the state of the last `put_restored`, because the core did not need the snapshot.
    pub fn discard_restored(&self, snapshot: SnapshotId) {
        self.states.lock().discard_unused(snapshot);
    }
}

impl SnapshotHandoff for &SharedHandoff {
    fn freeze(&mut self, snapshot: SnapshotId, state: StateMachine) {
        self.gauge.snapshots.begin(&self.gauge); // it ends when the snapshotter drops the view
        self.states.lock().freeze(snapshot, state);
        self.snapshotter.notify();
    }

    fn restored(&mut self, snapshot: SnapshotId) -> StateMachine {
        self.states.lock().restored(snapshot)
    }

    fn discard(&mut self, garbage: Garbage) {
        self.reclaimer.discard(garbage);
    }
}
