//! The released functions that execute tasks, and their results.

use std::collections::VecDeque;

use super::Task;
use crate::compat::convert_all;
use crate::compat::gateway::{Answered, ClientId, Slot};
use crate::compat::kv::command::Outcome;
use crate::kv::dedup::Sessions;
use crate::kv::reply::Reply;
use crate::kv::request::RequestId;
use crate::kv::store::{Change, Event};
use crate::kv::{ReadClock, StateMachine};
use crate::raft::types::Timestamp;
use crate::server::apply::run_tasks;
use crate::server::divergence::StateHash;
use crate::server::executed::{self, Finished as NewFinished};
use crate::server::{ApplyLimits, Server, SnapshotHandoff, StoreStats};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Executed {
    /// The results for the gateway, in order.
    pub finished: Vec<Finished>,
    /// The log index of the snapshot that replaced the state, if one did. The changes up to that
    /// index are unknown.
    pub restored_at: Option<u64>,
    /// The changes to the strings of database 0, in order. After a restore, only those since the
    /// snapshot.
    pub changes: Vec<Change>,
    pub store: StoreStats,
    /// The latest state hash to compare with peers, if these tasks produced one.
    pub hash: Option<StateHash>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Finished {
    /// The state was replaced by a snapshot's, which includes entries that were never applied here.
    Restored {
        /// The requests that the snapshot covers.
        sessions: Sessions,
    },
    Applied {
        request: RequestId,
        /// Its outcome, or `None` if it was ignored as a duplicate.
        outcome: Option<Outcome>,
    },
    Answered {
        client: ClientId,
        slot: Slot,
        outcome: Outcome,
    },
}

/// Runs all tasks in order. `now` is the server's [`read_time`](Server::read_time), which
/// only queries depend on. Unlike in [`execute_at`], they never wait for a correction of the time
/// of day.
pub fn execute(
    machine: &mut StateMachine,
    tasks: Vec<Task>,
    now: Timestamp,
    handoff: &mut impl SnapshotHandoff,
) -> Executed {
    execute_at(machine, tasks, ReadClock { now_ms: now.0, correction_index: 0 }, handoff)
}

/// Like [`execute`], with the server's [`read_clock`](Server::read_clock).
pub fn execute_at(
    machine: &mut StateMachine,
    tasks: Vec<Task>,
    clock: ReadClock,
    handoff: &mut impl SnapshotHandoff,
) -> Executed {
    execute_bounded_at(machine, &mut tasks.into(), clock, ApplyLimits::whole_batch(), handoff)
}

/// Runs tasks in order until a limit is reached, but at least one, and leaves the rest in `tasks`.
///
/// A query of a few bytes can have a result of megabytes, so limiting the queries alone would not
/// limit memory.
pub fn execute_bounded(
    machine: &mut StateMachine,
    tasks: &mut VecDeque<Task>,
    now: Timestamp,
    limits: ApplyLimits,
    handoff: &mut impl SnapshotHandoff,
) -> Executed {
    let clock = ReadClock { now_ms: now.0, correction_index: 0 };
    execute_bounded_at(machine, tasks, clock, limits, handoff)
}

/// Like [`execute_bounded`], with the server's [`read_clock`](Server::read_clock).
pub fn execute_bounded_at(
    machine: &mut StateMachine,
    tasks: &mut VecDeque<Task>,
    clock: ReadClock,
    limits: ApplyLimits,
    handoff: &mut impl SnapshotHandoff,
) -> Executed {
    let (mut executed, events) = execute_with_events(machine, tasks, clock, limits, handoff);
    executed.changes.extend(events.into_iter().filter_map(Event::into_change));
    executed
}

/// Like [`execute_bounded_at`], but returns the events of all types and databases, for FEED, in
/// place of [`Executed::changes`].
pub fn execute_with_events(
    machine: &mut StateMachine,
    tasks: &mut VecDeque<Task>,
    clock: ReadClock,
    limits: ApplyLimits,
    handoff: &mut impl SnapshotHandoff,
) -> (Executed, Vec<Event>) {
    let mut current = tasks.iter().cloned().map(Into::into).collect();
    let (executed, mut events) = run_tasks(machine, &mut current, clock, limits, handoff, ());
    events.iter_mut().for_each(Event::join_string);
    tasks.drain(..tasks.len() - current.len());
    let executed::Executed { finished, restored_at, hash, .. } = executed;
    let (finished, store) = (convert_all(finished), StoreStats::of(machine));
    (Executed { finished, restored_at, changes: Vec::new(), store, hash }, events)
}

convert! {
    shared { Restored { sessions }, }
    from Finished {
        Finished::Applied { request, outcome } => {
            Self::Applied { request, reply: outcome.map(Reply::from), elapsed_us: 0 }
        }
        Finished::Answered { client, slot, outcome } => {
            Self::Answered { client, slot, result: outcome.into() }
        }
    }
    from NewFinished {
        NewFinished::Applied { request, reply, .. } => {
            Self::Applied { request, outcome: reply.map(Outcome::from) }
        }
        NewFinished::Answered { client, slot, result } => {
            Self::Answered { client, slot, outcome: result.into() }
        }
    }
}

#[doc(hidden)]
impl Server {
    /// Reports the results of tasks from `take_tasks`, in order. The arguments are the fields of
    /// [`Executed`].
    pub fn finished(
        &mut self,
        finished: Vec<Finished>,
        store: StoreStats,
        hash: Option<StateHash>,
    ) {
        let finished = finished.into_iter().map(Into::into).collect();
        let applied = Some((self.executed_index(), store));
        self.report_executed(executed::Executed { finished, applied, hash, ..Default::default() });
    }

    /// Answers for clients, in order of completion. A client's answers need not be in slot order.
    pub fn take_answers(&mut self) -> Vec<Answered> {
        self.drain_answers().into_iter().map(Answered::from).collect()
    }
}
