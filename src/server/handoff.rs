//! Passes whole states between the applier and the worker that writes and loads snapshots.

use crate::kv::StateMachine;
use crate::kv::store::Garbage;
use crate::raft::types::SnapshotId;

/// The applier's side of the exchange of states with the snapshot worker.
pub trait SnapshotHandoff {
    /// Hands off the state at `snapshot`, to be written to disk.
    fn freeze(&mut self, snapshot: SnapshotId, state: StateMachine);
    /// Takes the state that was loaded when this snapshot was installed.
    fn restored(&mut self, snapshot: SnapshotId) -> StateMachine;
    /// Hands off memory that would take long to free. By default it is freed at once.
    fn discard(&mut self, garbage: Garbage) {
        drop(garbage);
    }
}

/// A [`SnapshotHandoff`] without synchronization.
#[derive(Clone, Debug, Default)]
pub struct LocalHandoff {
    /// The state that is waiting to be written.
    pub frozen: Option<(SnapshotId, StateMachine)>,
    /// States loaded from snapshots that the applier has not taken yet. There can be several if
    /// another snapshot is installed before the applier reaches the first.
    pub restored: Vec<(SnapshotId, StateMachine)>,
}

impl LocalHandoff {
    /// Drops the most recently loaded state if it belongs to this snapshot, which the core did not
    /// need.
    ///
    /// An earlier copy of the same snapshot must stay. A leader that is re-elected can send a
    /// snapshot twice, and the second copy can arrive before the applier has taken the first.
    pub fn discard_unused(&mut self, snapshot: SnapshotId) {
        self.restored.pop_if(|(last, _)| *last == snapshot);
    }
}

impl SnapshotHandoff for LocalHandoff {
    fn freeze(&mut self, snapshot: SnapshotId, state: StateMachine) {
        self.frozen = Some((snapshot, state));
    }

    fn restored(&mut self, snapshot: SnapshotId) -> StateMachine {
        let found = self.restored.iter().position(|(id, _)| *id == snapshot);
        let found = found.expect("a state is handed off before its snapshot is installed");
        self.restored.drain(..=found).next_back().expect("it was found").1
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::types::{EntryId, Index, Term, Timestamp};
    use crate::server::apply::{Task, run_tasks};

    /// S82: a snapshot that arrives twice is installed once, and the applier finds its state.
    #[test]
    fn discarding_a_duplicate_state_keeps_the_first_copy() {
        let snapshot =
            SnapshotId { last: EntryId::new(Term(1), Index(5)), timestamp: Timestamp(7) };
        let mut handoff = LocalHandoff::default();
        handoff.restored.push((snapshot, StateMachine::default()));
        handoff.restored.push((snapshot, StateMachine::default()));
        handoff.discard_unused(snapshot);
        assert_eq!(handoff.restored.len(), 1);
        let mut machine = StateMachine::default();
        let tasks = &mut [Task::Restore(snapshot)].into();
        let clock = Default::default();
        let limits = Default::default();
        let (executed, _) = run_tasks(&mut machine, tasks, clock, limits, &mut handoff, ());
        assert!(executed.restored_at.is_some());
        // This time the applier has already taken the first copy.
        handoff.restored.push((snapshot, StateMachine::default()));
        handoff.discard_unused(snapshot);
        assert!(handoff.restored.is_empty());
    }
}
