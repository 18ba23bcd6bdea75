//! How the applier executes its tasks. The state machine is touched nowhere else.

use std::collections::VecDeque;
use std::iter;

use super::divergence::StateHash;
use crate::gateway::{ClientId, PendingRead, Slot};
use crate::kv::command::{Change, Outcome, Query, RequestId};
use crate::kv::session::Sessions;
use crate::kv::{StateMachine, encoding};
use crate::lab::{Rule, removed};
use crate::limits::{self, STATE_HASH_EVERY_MS};
use crate::raft::types::{Entry, Index, Payload, SnapshotId, Stamp};

/// An entry of up to so many bytes is short.
const SHORT_ENTRY_BYTES_MAX: usize = 4096;

/// Tasks whose keys are looked for in memory together, before the first of them is executed.
const FETCHED_TASKS: usize = 32;

/// A task for the state machine. Tasks are done in the order in which they were handed out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Task {
    /// Go on from this snapshot, which has been installed.
    Restore(SnapshotId),
    /// Freeze the state as it is now, for this snapshot to be written.
    Freeze(SnapshotId),
    /// Apply this committed entry [ALL1].
    Apply(Entry),
    /// Execute this query on the store as it is now.
    Query(PendingRead),
}

impl Task {
    /// The client that asks, if the task is a query.
    fn reader(&self) -> Option<ClientId> {
        match self {
            Task::Query(read) => Some(read.client),
            _ => None,
        }
    }

    /// The key of a GET.
    pub fn key_to_get(&self) -> Option<&[u8]> {
        match self {
            Task::Query(PendingRead { query: Query::Get { key }, .. }) => Some(key),
            _ => None,
        }
    }

    /// The command of an entry.
    fn command(&self) -> Option<&[u8]> {
        match self {
            Task::Apply(Entry { payload: Payload::Command(command), .. }) => Some(&command.0),
            _ => None,
        }
    }

    /// Whether the task is certain to cost only about as much as looking up a key.
    pub fn is_short(&self) -> bool {
        match self {
            Task::Restore(_) | Task::Freeze(_) => false,
            Task::Apply(Entry { payload: Payload::Command(command), .. }) => {
                command.len() <= SHORT_ENTRY_BYTES_MAX && encoding::is_narrow(&command.0)
            }
            Task::Apply(_) => true,
            Task::Query(read) => {
                matches!(
                    read.query,
                    Query::Get { .. }
                        | Query::GetEach { .. }
                        | Query::Type { .. }
                        | Query::AppliedIndex
                )
            }
        }
    }
}

/// The result of a task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Finished {
    /// The state was replaced by a snapshot's, which holds the effects of entries that were not
    /// applied here.
    Restored {
        /// The requests that are among them.
        sessions: Sessions,
    },
    /// A command was applied.
    Applied {
        /// Its request id.
        request: RequestId,
        /// Its outcome; `None` if it was a duplicate and was ignored.
        outcome: Option<Outcome>,
    },
    /// A query was executed.
    Answered {
        /// The client that asked.
        client: ClientId,
        /// Which of its requests.
        slot: Slot,
        /// The answer.
        outcome: Outcome,
    },
}

/// The results of executing tasks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Executed {
    /// For the gateway, in order.
    pub finished: Vec<Finished>,
    /// The log index of the snapshot whose state has replaced ours, if one has. The changes up to
    /// there are not known.
    pub restored_at: Option<u64>,
    /// The changes of the store, in order, for feeds; only those since the snapshot, if there was
    /// one.
    pub changes: Vec<Change>,
    /// The store after them.
    pub store: StoreFacts,
    /// The state's hash at the last index among these that servers compare.
    pub hash: Option<StateHash>,
}

/// Bytes that a snapshot holds for a key, at most, beside the key and its value.
const SNAPSHOT_KEY_BYTES: u64 = 40;

/// Bytes of memory that a key takes, about, beside the key and its value: its row, its places in
/// the table and in two orders, and what allocations are larger than asked for.
const MEMORY_KEY_BYTES: u64 = 300;

/// What the server knows of its store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoreFacts {
    /// When the next key expires.
    pub next_deadline: Option<Stamp>,
    /// How many keys exist.
    pub keys: u64,
    /// How many keys are in memory: also those that have expired and are not removed yet.
    pub held: u64,
    /// How many keys have a deadline.
    pub expiring: u64,
    /// How many bytes the keys and their values have.
    pub bytes: u64,
}

impl StoreFacts {
    /// The facts about this state machine's store.
    pub fn of(machine: &StateMachine) -> StoreFacts {
        let next_deadline = machine.next_deadline_ms().map(Stamp);
        let store = machine.store();
        let [keys, held, expiring] =
            [store.len(), store.held(), store.expiring()].map(|it| it as u64);
        StoreFacts { next_deadline, keys, held, expiring, bytes: store.bytes() }
    }

    /// How many bytes a snapshot of the store takes, about.
    pub fn snapshot_bytes(&self) -> u64 {
        self.bytes + self.held * SNAPSHOT_KEY_BYTES
    }

    /// How many bytes of memory the store takes, about.
    pub fn memory_bytes(&self) -> u64 {
        self.bytes + self.held * MEMORY_KEY_BYTES
    }
}

/// Where states wait on their way between the applier and the worker that writes and reads
/// snapshots.
pub trait SnapshotShelf {
    /// Leaves the state at `snapshot` here, to be written.
    fn freeze(&mut self, snapshot: SnapshotId, state: StateMachine);
    /// Takes the state that was built from this snapshot when it was installed.
    fn restored(&mut self, snapshot: SnapshotId) -> StateMachine;
}

/// A shelf for a single thread that does everything.
#[derive(Clone, Debug, Default)]
pub struct Shelf {
    /// Frozen and not yet written.
    pub frozen: Option<(SnapshotId, StateMachine)>,
    /// Built from snapshots and not yet taken by the applier. Usually one: the next snapshot may be
    /// installed before the applier comes to its predecessor.
    pub restored: Vec<(SnapshotId, StateMachine)>,
}

impl Shelf {
    /// Drops the state that was built last, from this snapshot: the snapshot was no news.
    ///
    /// An older state of the same snapshot may still wait for its turn. (A leader sends a snapshot,
    /// loses its term, wins another and sends the same one again: when the second copy is complete,
    /// the first has been installed, and the applier may not have come to it.)
    pub fn take_back(&mut self, snapshot: SnapshotId) {
        self.restored.pop_if(|(last, _)| *last == snapshot);
    }
}

impl SnapshotShelf for Shelf {
    fn freeze(&mut self, snapshot: SnapshotId, state: StateMachine) {
        self.frozen = Some((snapshot, state));
    }

    fn restored(&mut self, snapshot: SnapshotId) -> StateMachine {
        let found = self.restored.iter().position(|(id, _)| *id == snapshot);
        let found = found.expect("a state is put here before its snapshot is installed");
        self.restored.drain(..=found).next_back().expect("it was found").1
    }
}

/// How much the applier builds at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AnswerBounds {
    /// The largest answer to one query, in bytes of keys and values.
    pub reply_bytes_max: usize,
    /// Outcomes that are gathered before they are handed on: clients go on while the next ones are
    /// being executed.
    pub outcomes_max: usize,
    /// The same, in readers: a client's consecutive queries count once, as they are answered with
    /// one system call.
    pub readers_max: usize,
    /// The same for outcomes and changes, in bytes, about.
    pub outcome_bytes_max: usize,
}

impl Default for AnswerBounds {
    fn default() -> AnswerBounds {
        AnswerBounds {
            reply_bytes_max: limits::REPLY_BYTES_MAX,
            outcomes_max: limits::OUTCOMES_MAX,
            readers_max: limits::READERS_MAX,
            outcome_bytes_max: limits::OUTCOME_BYTES_MAX,
        }
    }
}

/// Does the tasks in order. `now` is the server's estimate of the log time, which TTL counts from.
pub fn execute(
    machine: &mut StateMachine,
    tasks: Vec<Task>,
    now: Stamp,
    shelf: &mut impl SnapshotShelf,
) -> Executed {
    let bounds = AnswerBounds {
        outcomes_max: usize::MAX,
        readers_max: usize::MAX,
        outcome_bytes_max: usize::MAX,
        ..AnswerBounds::default()
    };
    execute_some(machine, &mut VecDeque::from(tasks), now, bounds, shelf)
}

/// Does the tasks in order until their outcomes and changes reach a bound, but at least one, and
/// leaves the rest. A query of a few bytes can have an answer of megabytes, so a bound on the
/// queries does not bound the memory that their answers take.
pub fn execute_some(
    machine: &mut StateMachine,
    tasks: &mut VecDeque<Task>,
    now: Stamp,
    bounds: AnswerBounds,
    shelf: &mut impl SnapshotShelf,
) -> Executed {
    let outcomes = tasks.len().min(bounds.outcomes_max);
    let writes = tasks.iter().take(outcomes).filter(|task| task.command().is_some()).count();
    let mut executed = Executed {
        finished: Vec::with_capacity(outcomes),
        changes: Vec::with_capacity(writes),
        ..Executed::default()
    };
    let (mut answers, mut bytes, mut counted) = (0, 0, 0);
    let (mut readers, mut last_reader) = (0, None);
    let mut fetched_left = 0;
    while answers < bounds.outcomes_max
        && bytes <= bounds.outcome_bytes_max
        && let Some(task) = tasks.pop_front_if(|task| {
            let is_next_reader = task.reader().is_some_and(|reader| last_reader != Some(reader));
            readers < bounds.readers_max || !is_next_reader
        })
    {
        if fetched_left == 0 {
            fetched_left = FETCHED_TASKS;
            let next = || iter::once(&task).chain(tasks.iter()).take(FETCHED_TASKS);
            machine.fetch_to_set(next().filter_map(Task::command));
            machine.fetch_to_get(next().filter_map(Task::key_to_get));
        }
        fetched_left -= 1;
        let done = match task {
            Task::Restore(snapshot) => {
                *machine = shelf.restored(snapshot);
                executed.restored_at = Some(machine.applied_index());
                executed.changes.clear();
                counted = 0;
                Some(Finished::Restored { sessions: machine.sessions().clone() })
            }
            Task::Freeze(snapshot) => {
                shelf.freeze(snapshot, machine.clone());
                None
            }
            Task::Apply(entry) => {
                let period = machine.clock_ms() / STATE_HASH_EVERY_MS;
                let done = apply(machine, entry, now, &mut executed.changes);
                if machine.clock_ms() / STATE_HASH_EVERY_MS > period {
                    let (index, hash) = (Index(machine.applied_index()), machine.state_hash());
                    executed.hash = Some(StateHash { index, hash });
                }
                done
            }
            Task::Query(PendingRead { client, slot, query }) => {
                readers += usize::from(last_reader.replace(client) != Some(client));
                answers += query.requests() - 1;
                let outcome = machine.query(&query, now.0, bounds.reply_bytes_max);
                Some(Finished::Answered { client, slot, outcome })
            }
        };
        if let Some(done) = done {
            answers += 1;
            bytes += done.bytes();
            executed.finished.push(done);
        }
        bytes += executed.changes[counted..].iter().map(Change::bytes).sum::<usize>();
        counted = executed.changes.len();
    }
    executed.store = StoreFacts::of(machine);
    executed
}

impl Finished {
    /// Bytes of keys and values in the outcome.
    fn bytes(&self) -> usize {
        match self {
            Finished::Applied { outcome, .. } => outcome.as_ref().map_or(0, Outcome::bytes),
            Finished::Answered { outcome, .. } => outcome.bytes(),
            Finished::Restored { .. } => 0,
        }
    }
}

fn apply(
    machine: &mut StateMachine,
    entry: Entry,
    now: Stamp,
    changes: &mut Vec<Change>,
) -> Option<Finished> {
    let Entry { id, stamp, payload } = entry;
    let stamp = if removed(Rule::StampsTellTheTime) { now } else { stamp };
    match payload {
        Payload::Noop | Payload::Membership(_) => {
            machine.apply_nothing(id.index.0, stamp.0, changes);
            None
        }
        Payload::Command(command) => {
            let applied = machine.apply(id.index.0, stamp.0, &command.0, changes);
            Some(Finished::Applied { request: applied.request, outcome: applied.outcome })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::command::{Bytes, Command, Condition, Deadline, Expiry, SetAnswer};
    use crate::raft::types::{EntryId, Term};

    /// The failing schedule: a full store of small keys expires, and clients fill it again before
    /// the old keys are removed. Both take memory.
    #[test]
    fn expired_keys_take_memory_until_they_are_removed() {
        let mut machine = StateMachine::default();
        let set = |serial: u64| {
            let set = Command::Set {
                key: Bytes::from(serial.to_string()),
                value: Bytes::default(),
                condition: Condition::Always,
                expiry: Expiry::Set(Deadline::In(10)),
                answer: SetAnswer::Done,
            };
            let mut command = encoding::encode(&set.into());
            let request = RequestId { server: 1, incarnation: 1, serial };
            encoding::tag(&mut command, request, 1);
            command
        };
        for index in 1..=1000 {
            machine.apply(index, 1, &set(index), &mut Vec::new());
        }
        let full = StoreFacts::of(&machine).memory_bytes();
        machine.apply(1001, 100, &set(1001), &mut Vec::new());
        let facts = StoreFacts::of(&machine);
        assert_eq!(facts.keys, 1);
        assert!(facts.held > 500 && facts.memory_bytes() > full / 2, "{facts:?}");
    }

    /// However many entries a server applies at once, it hashes its state where the others do.
    #[test]
    fn a_state_is_hashed_once_in_each_period_of_log_time() {
        let mut machine = StateMachine::default();
        let mut hashed_after = |index, stamp| {
            let (id, stamp) = (EntryId::new(Term(1), Index(index)), Stamp(stamp));
            let tasks = vec![Task::Apply(Entry { id, stamp, payload: Payload::Noop })];
            execute(&mut machine, tasks, stamp, &mut Shelf::default()).hash.map(|it| it.index)
        };
        let begin = 7 * STATE_HASH_EVERY_MS;
        assert_eq!(hashed_after(1, begin + 1), Some(Index(1)));
        assert_eq!(hashed_after(2, begin + STATE_HASH_EVERY_MS - 1), None);
        assert_eq!(hashed_after(3, begin + STATE_HASH_EVERY_MS), Some(Index(3)));
        assert_eq!(hashed_after(4, begin + STATE_HASH_EVERY_MS), None);
    }

    /// S82: a snapshot that comes twice is installed once, and the applier finds its state.
    #[test]
    fn a_state_that_is_no_news_leaves_the_one_that_was() {
        let snapshot = SnapshotId { last: EntryId::new(Term(1), Index(5)), stamp: Stamp(7) };
        let mut shelf = Shelf::default();
        shelf.restored.push((snapshot, StateMachine::default()));
        shelf.restored.push((snapshot, StateMachine::default()));
        shelf.take_back(snapshot);
        assert_eq!(shelf.restored.len(), 1);
        let mut machine = StateMachine::default();
        let now = Stamp::default();
        let executed = execute(&mut machine, vec![Task::Restore(snapshot)], now, &mut shelf);
        assert!(executed.restored_at.is_some());
        // The applier was faster, and the copy that is left is the second.
        shelf.restored.push((snapshot, StateMachine::default()));
        shelf.take_back(snapshot);
        assert!(shelf.restored.is_empty());
    }
}
