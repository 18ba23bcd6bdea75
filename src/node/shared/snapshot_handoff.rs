//! Passes state machines between the applier and the snapshotter.
//!
//! The applier leaves a copy-on-write view here to be written to disk. The snapshotter leaves the
//! state that it has built from a leader's snapshot here to be applied.

use parking_lot::Mutex;

use super::notifier::Notifier;
use crate::kv::StateMachine;
use crate::raft::types::SnapshotId;
use crate::server::{LocalHandoff, SnapshotHandoff};

/// A thread-safe [`LocalHandoff`].
#[derive(Debug)]
pub struct SharedHandoff {
    states: Mutex<LocalHandoff>,
    snapshotter: Notifier,
}

impl SharedHandoff {
    /// `snapshotter` is notified when there is a state to write.
    pub fn new(snapshotter: Notifier) -> SharedHandoff {
        SharedHandoff { states: Mutex::default(), snapshotter }
    }

    /// Takes the state that waits to be written.
    pub fn take_to_write(&self) -> Option<(SnapshotId, StateMachine)> {
        self.states.lock().frozen.take()
    }

    /// Leaves a state for the applier. This must happen before the core learns of the snapshot.
    pub fn put_restored(&self, snapshot: SnapshotId, state: StateMachine) {
        self.states.lock().restored.push((snapshot, state));
    }

    /// Drops the state of the last `put_restored`, because the core did not need the snapshot.
    pub fn discard_restored(&self, snapshot: SnapshotId) {
        self.states.lock().discard_unused(snapshot);
    }
}

impl SnapshotHandoff for &SharedHandoff {
    fn freeze(&mut self, snapshot: SnapshotId, state: StateMachine) {
        self.states.lock().freeze(snapshot, state);
        self.snapshotter.notify();
    }

    fn restored(&mut self, snapshot: SnapshotId) -> StateMachine {
        self.states.lock().restored(snapshot)
    }
}
