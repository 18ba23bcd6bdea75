//! The applier's tasks, and how they run on the state machine. Nothing else in a server accesses
//! the state machine.

use std::cell::OnceCell;
use std::collections::VecDeque;
use std::{iter, mem};

use super::divergence::StateHash;
use super::executed::{Executed, Finished};
use super::{SnapshotHandoff, StoreStats};
use crate::config::limits::{self, STATE_HASH_EVERY_MS};
use crate::kv::machine::Applied;
use crate::kv::reply::ReadResult;
use crate::kv::request::encoding::{self, EntryBody};
use crate::kv::request::{Action, Query, Statement};
use crate::kv::store::Event;
use crate::kv::{ReadClock, StateMachine};
use crate::raft::types::{Entry, Index, Payload, SnapshotId};
use crate::server::gateway::{ClientId, PendingRead};

/// The number of tasks whose keys are prefetched into the CPU cache together.
const PREFETCH_TASKS: usize = 32;

/// A longer command never counts as [short](Task::is_short), so it need not be decoded early.
pub(crate) const SHORT_ENTRY_BYTES_MAX: usize = 4096;

/// The results so far are reported once their entries have taken this long. That also bounds what
/// the entries allocate before the driver can look at its memory again.
const REPORT_AFTER_US: u64 = 10_000;

/// Watches tasks run. `()` ignores them, and has no clock.
pub(crate) trait Observer {
    /// Called right before each task.
    fn before(&mut self, _machine: &mut StateMachine, _task: &Task) {}

    /// Called right after each task, with the results so far and the events of that task.
    fn after(&mut self, _machine: &mut StateMachine, _executed: &Executed, _events: &[Event]) {}

    /// The time since any fixed moment, with which entries are timed.
    fn now_us(&self) -> u64 {
        0
    }
}

impl Observer for () {}

/// A task for the state machine. Tasks must run in the order in which they were taken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Task {
    /// Replace the state with that of this installed snapshot.
    Restore(SnapshotId),
    /// Take a copy-on-write view of the current state, to be written as this snapshot.
    Freeze(SnapshotId),
    /// Apply this committed entry [ALL1].
    Apply(CommittedEntry),
    /// Execute this query on the current state.
    Query(PendingRead),
}

/// A committed entry on its way to the state machine. Its command is decoded once, by whoever first
/// needs to know what it does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CommittedEntry {
    pub(crate) entry: Entry,
    body: OnceCell<EntryBody>,
}

/// Limits on one batch of results. Small batches let clients proceed while later tasks execute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ApplyLimits {
    /// The size limit for the keys and values in the result of one query.
    pub reply_bytes_max: usize,
    /// The number of outcomes in a batch.
    pub outcomes_max: usize,
    /// The number of reading clients in a batch. A client's consecutive queries count once, because
    /// they are answered with one system call.
    pub readers_max: usize,
    /// The approximate size of the outcomes and changes in a batch.
    pub outcome_bytes_max: usize,
}

impl Default for ApplyLimits {
    fn default() -> ApplyLimits {
        ApplyLimits {
            reply_bytes_max: limits::REPLY_BYTES_MAX,
            outcomes_max: limits::OUTCOMES_MAX,
            readers_max: limits::READERS_MAX,
            outcome_bytes_max: limits::OUTCOME_BYTES_MAX,
        }
    }
}

/// Runs tasks in order until a limit is reached, but at least one, and leaves the rest in `tasks`.
/// Returns the results and the events. Only queries depend on `clock`, which is the server's
/// [`read_clock`](super::Server::read_clock).
///
/// A query of a few bytes can have a result of megabytes, so limiting the queries alone would not
/// limit memory.
pub(crate) fn run_tasks(
    machine: &mut StateMachine,
    tasks: &mut VecDeque<Task>,
    clock: ReadClock,
    limits: ApplyLimits,
    handoff: &mut impl SnapshotHandoff,
    mut observer: impl Observer,
) -> (Executed, Vec<Event>) {
    let outcomes = tasks.len().min(limits.outcomes_max);
    let writes = tasks.iter().take(outcomes).filter(|task| matches!(task, Task::Apply(_))).count();
    let finished = Vec::with_capacity(outcomes);
    let mut executed = Executed { finished, ..Executed::default() };
    let index_before = machine.applied_index();
    let mut events = Vec::with_capacity(writes);
    let mut answers = 0;
    let mut bytes = 0;
    let mut events_counted = 0;
    let mut readers = 0;
    let mut last_reader = None;
    let mut prefetched = 0_usize;
    let mut spent_us = 0;
    while answers < limits.outcomes_max
        && spent_us < REPORT_AFTER_US
        && bytes <= limits.outcome_bytes_max
        && let Some(task) = tasks.pop_front_if(|task| {
            let is_next_reader = task.reader().is_some_and(|reader| last_reader != Some(reader));
            readers < limits.readers_max || !is_next_reader
        })
    {
        if prefetched == 0 && !tasks.is_empty() {
            prefetched = PREFETCH_TASKS;
            let next = || iter::once(&task).chain(tasks.iter()).take(PREFETCH_TASKS);
            machine.prefetch_set_keys(next().filter_map(Task::key_to_set));
            machine.prefetch_gets(next().filter_map(Task::key_to_get));
        }
        prefetched = prefetched.saturating_sub(1);
        observer.before(machine, &task);
        let done = match task {
            Task::Restore(snapshot) => {
                let replaced = mem::replace(machine, handoff.restored(snapshot));
                handoff.discard(replaced.into_garbage());
                executed.restored_at = Some(machine.applied_index());
                executed.cluster = Some(machine.cluster().clone());
                events.retain(Event::is_message); // a subscriber may wait for its confirmation
                events_counted = events.len();
                Some(Finished::Restored { sessions: machine.sessions().clone() })
            }
            Task::Freeze(snapshot) => {
                handoff.freeze(snapshot, machine.clone());
                None
            }
            Task::Apply(entry) => {
                let started_us = observer.now_us();
                let done = apply(machine, entry, &mut executed, &mut events);
                let elapsed_us = observer.now_us() - started_us;
                spent_us += elapsed_us;
                if machine.has_garbage() {
                    handoff.discard(machine.take_garbage());
                }
                done.map(|Applied { request, reply }| Finished::Applied {
                    request,
                    reply,
                    elapsed_us,
                })
            }
            Task::Query(PendingRead { client, slot, statement }) => {
                readers += usize::from(last_reader.replace(client) != Some(client));
                answers += statement.requests() - 1;
                let result = machine.read(statement, clock, limits.reply_bytes_max);
                Some(Finished::Answered { client, slot, result })
            }
        };
        if let Some(done) = done {
            answers += 1;
            bytes += done.bytes();
            executed.finished.push(done);
        }
        observer.after(machine, &executed, &events[events_counted..]);
        bytes += events[events_counted..].iter().map(Event::new_bytes).sum::<usize>();
        events_counted = events.len();
    }
    if machine.applied_index() != index_before || executed.restored_at.is_some() {
        executed.applied = Some((Index(machine.applied_index()), StoreStats::of(machine)));
        executed.next_lease_tick_ms = machine.next_lease_tick_ms(); // ext::lease_time
    }
    (executed, events)
}

pub(super) fn apply(
    machine: &mut StateMachine,
    committed: CommittedEntry,
    executed: &mut Executed,
    events: &mut Vec<Event>,
) -> Option<Applied> {
    // Use the entry's timestamp and never the local clock, so that all servers expire the same
    // keys.
    let index = committed.entry.id.index.0;
    let timestamp_ms = committed.entry.timestamp.0;
    let period = machine.clock_ms() / STATE_HASH_EVERY_MS;
    let body = committed.into_body();
    let is_user_change = matches!(body, Some(EntryBody::UserChange(..)));
    let is_control = matches!(body, Some(EntryBody::Control(_)));
    let done = match body {
        Some(body) => machine.apply_body(index, timestamp_ms, body, events),
        None => {
            machine.apply_leader_entry(index, timestamp_ms, None, events);
            None
        }
    };
    if machine.uses_leases() {
        executed.lock_results.extend(machine.lock_results());
    }
    if is_control {
        executed.cluster = Some(machine.cluster().clone());
    }
    if is_user_change {
        executed.users_changed_at = Some(Index(index));
    }
    // ext::divergence: periods are in log time, so all servers hash their state at the same
    // indexes. The hash after a change to the users also tells the peers that it is in force here.
    if machine.clock_ms() / STATE_HASH_EVERY_MS > period || is_user_change {
        let index = Index(machine.applied_index());
        let hash = machine.state_hash();
        executed.hash = Some(StateHash { index, hash });
    }
    done
}

/// Removes and returns the tasks after the first entry whose state is hashed. Peers use the hashes
/// to find out whether they are behind, so a server must report that entry before it begins a slow
/// one.
pub(crate) fn split_after_hash(
    machine: &StateMachine,
    tasks: &mut VecDeque<Task>,
) -> VecDeque<Task> {
    let period = machine.clock_ms() / STATE_HASH_EVERY_MS;
    let is_hashed = |task: &Task| match task {
        Task::Apply(committed) => committed.entry.timestamp.0 / STATE_HASH_EVERY_MS > period,
        _ => false,
    };
    tasks.iter().position(is_hashed).map_or_else(VecDeque::new, |at| tasks.split_off(at + 1))
}

impl Task {
    /// The client, if the task is a query.
    pub(crate) fn reader(&self) -> Option<ClientId> {
        match self {
            Task::Query(read) => Some(read.client),
            _ => None,
        }
    }

    /// What the task executes for a client. This decodes an entry, however long.
    pub(crate) fn statements(&self) -> &[Statement] {
        match self {
            Task::Query(read) => std::slice::from_ref(&read.statement),
            Task::Apply(committed) => match committed.body_within(usize::MAX) {
                Some(EntryBody::Proposal(_, proposal)) => proposal.statements(),
                Some(EntryBody::Annotated(_, annotated)) => annotated.proposal.statements(),
                Some(EntryBody::UserChange(..) | EntryBody::Control(_)) | None => &[],
            },
            Task::Restore(_) | Task::Freeze(_) => &[],
        }
    }

    /// The key, if the task is a GET.
    pub(crate) fn key_to_get(&self) -> Option<&[u8]> {
        match self {
            Task::Query(read) if let Action::Query(Query::Get { key }) = &read.statement.action => {
                Some(key)
            }
            _ => None,
        }
    }

    /// The key, if the task applies a short write to a single key.
    fn key_to_set(&self) -> Option<&[u8]> {
        let Task::Apply(committed) = self else { return None };
        committed.short_body()?.key_to_set()
    }

    /// Whether the task costs about as little as a key lookup: see [`Statement::is_short`].
    pub(crate) fn is_short(&self) -> bool {
        match self {
            Task::Restore(_) | Task::Freeze(_) => false,
            Task::Apply(committed) => match committed.short_body() {
                Some(EntryBody::Proposal(_, proposal)) => proposal.is_short(),
                Some(EntryBody::Annotated(_, annotated)) => annotated.proposal.is_short(),
                _ => !matches!(committed.entry.payload, Payload::Command(_)),
            },
            Task::Query(read) => read.statement.is_short(),
        }
    }

    /// Whether the task cannot need the memory of an entry's budget. This decodes a long command.
    pub(crate) fn is_bounded(&self) -> bool {
        let Task::Apply(committed) = self else { return !matches!(self, Task::Restore(_)) };
        match committed.body_within(limits::USUAL_REQUEST_BYTES_MAX) {
            Some(EntryBody::Proposal(_, proposal)) => proposal.is_bounded(),
            Some(EntryBody::Annotated(_, annotated)) => annotated.proposal.is_bounded(),
            _ => self.is_short(),
        }
    }
}

impl From<Entry> for CommittedEntry {
    fn from(entry: Entry) -> CommittedEntry {
        CommittedEntry { entry, body: OnceCell::new() }
    }
}

impl CommittedEntry {
    /// The decoded command, unless the entry has none.
    fn into_body(self) -> Option<EntryBody> {
        let Payload::Command(command) = &self.entry.payload else { return None };
        let decode = || encoding::decode_committed(self.entry.id.index.0, &command.0);
        Some(self.body.into_inner().unwrap_or_else(decode))
    }

    /// A long command is decoded only when its turn has come, because that takes time and memory.
    fn short_body(&self) -> Option<&EntryBody> {
        self.body_within(SHORT_ENTRY_BYTES_MAX)
    }

    fn body_within(&self, bytes_max: usize) -> Option<&EntryBody> {
        let Payload::Command(command) = &self.entry.payload else { return None };
        let decode = || encoding::decode_committed(self.entry.id.index.0, &command.0);
        (command.len() <= bytes_max).then(|| self.body.get_or_init(decode))
    }
}

impl Finished {
    /// The approximate memory of the reply.
    fn bytes(&self) -> usize {
        match self {
            Finished::Applied { reply: Some(reply), .. }
            | Finished::Answered { result: ReadResult::Reply(reply), .. } => reply.heap_bytes(),
            _ => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::types::{EntryId, Term, Timestamp};
    use crate::server::LocalHandoff;

    /// The indexes do not depend on how entries are batched, so servers can compare their hashes.
    #[test]
    fn a_state_is_hashed_once_in_each_period_of_log_time() {
        let mut machine = StateMachine::default();
        let mut hashed_after = |index, timestamp| {
            let id = EntryId::new(Term(1), Index(index));
            let timestamp = Timestamp(timestamp);
            let tasks =
                &mut [Task::Apply(Entry { id, timestamp, payload: Payload::Noop }.into())].into();
            let clock = Default::default();
            let limits = Default::default();
            let handoff = &mut LocalHandoff::default();
            let (executed, _) = run_tasks(&mut machine, tasks, clock, limits, handoff, ());
            executed.hash.map(|it| it.index)
        };
        let begin = 7 * STATE_HASH_EVERY_MS;
        assert_eq!(hashed_after(1, begin + 1), Some(Index(1)));
        assert_eq!(hashed_after(2, begin + STATE_HASH_EVERY_MS - 1), None);
        assert_eq!(hashed_after(3, begin + STATE_HASH_EVERY_MS), Some(Index(3)));
        assert_eq!(hashed_after(4, begin + STATE_HASH_EVERY_MS), None);
    }
}
