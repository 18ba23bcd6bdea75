//! Applying: the work of the thread that has the state machine.
//!
//! There is one state machine, and only the thread that has it may apply. It rests behind the
//! monitor's mutex. A thread that leaves the mutex takes it out if there are tasks, and executes a
//! few small ones itself, which saves a hand-over; the rest is for the thread `applier` (see
//! `monitor`), or for `client-read` (see `tray`). The machine is put back only when nothing more is
//! due: no other thread need look.
//!
//! To send an answer takes longer than to find it. So the thread `applier` leaves that to the
//! thread `replier` while there is more to apply. (It does not leave the machine to another thread
//! instead: if several allocate and free the store's values, these take half as much memory again.)

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::{Condvar, Mutex};

use crate::kv::StateMachine;
use crate::limits;
use crate::raft::types::{Index, Stamp};
use crate::server::divergence::StateHash;
use crate::server::{self, AnswerBounds, Finished, Server, StoreFacts, Task};

use super::history::History;
use super::snapshotter::SharedShelf;

/// Entries that a passing thread applies itself. Measured: with more, a hand-over costs less than
/// to keep the thread that learns of commits from the next commit (256 writers: 9 %).
const PASSING_ENTRIES_MAX: usize = 4;

/// A passing thread begins with the tasks only if they are no more than this. (256 readers are 18 %
/// slower if all is handed over at once.)
const PASSING_TASKS_MAX: usize = 256;

/// A passing thread executes the queries of so many readers and hands over the others: most of the
/// time of a read is the system call that sends the answer. (With 8 or 32, 64 readers get 0.93 to
/// 0.98 times as much.)
const PASSING_READERS_MAX: usize = 16;

/// Fewer GETs than this are not worth waking `client-read` (see `tray`).
const MANY_GETS_MIN: usize = 5;

/// More are left to the thread `applier`: while `client-read` answers, nobody is read from.
const MANY_GETS_MAX: usize = 1024;

/// An applier that is further behind does not step aside. So many entries, with up to 32 keys each,
/// are some tens of milliseconds of work, and less than what keeps a new leader from taking writes.
const BEHIND_ENTRIES_MAX: u64 = 1024;

/// The state machine with its tasks and their outcomes.
pub struct Applier {
    machine: StateMachine,
    /// Where feeds find the changes of the store.
    history: Arc<History>,
    /// Where states wait on their way from and to snapshots.
    shelf: SharedShelf,
    bounds: AnswerBounds,
    tasks: VecDeque<Task>,
    /// The log comes before the tasks: no client here waits for them, and they are few.
    can_wait: bool,
    /// The log time when the tasks were taken.
    now: Stamp,
    /// The last index that the log had forgotten then.
    forgotten: Index,
    /// Tasks that are done, and not yet reported to the server.
    finished: Vec<Finished>,
    store: StoreFacts,
    hash: Option<StateHash>,
}

impl Applier {
    /// Applies to `machine`. No answer to a query is longer than `reply_bytes_max`.
    pub fn new(
        machine: StateMachine,
        history: Arc<History>,
        reply_bytes_max: usize,
        shelf: SharedShelf,
    ) -> Applier {
        Applier {
            history,
            shelf,
            bounds: AnswerBounds { reply_bytes_max, ..AnswerBounds::default() },
            tasks: VecDeque::new(),
            can_wait: false,
            now: Stamp::default(),
            forgotten: Index::ZERO,
            finished: Vec::new(),
            store: StoreFacts::of(&machine),
            hash: None,
            machine,
        }
    }

    /// Under the lock: takes tasks. Returns whether there are any.
    pub fn take_tasks(&mut self, server: &mut Server) -> bool {
        self.now = server.log_time();
        self.forgotten = server.raft().log().base().index;
        if self.tasks.is_empty() && server.has_tasks() {
            self.tasks.extend(server.take_tasks(limits::APPLY_BYTES_MAX));
        }
        let raft = server.raft();
        let is_asked = raft.is_leader() || server.gateway().pending_requests() > 0;
        let behind_entries = raft.commit_index().0 - raft.last_applied().0;
        self.can_wait = !is_asked && behind_entries <= BEHIND_ENTRIES_MAX;
        !self.tasks.is_empty()
    }

    /// Under the lock: reports finished tasks.
    pub fn tell(&mut self, server: &mut Server) {
        let finished = std::mem::take(&mut self.finished);
        server.finished(finished, self.store, self.hash.take());
    }

    /// Outside the lock: executes tasks, all unless their outcomes are too many or too large.
    pub fn execute(&mut self) {
        self.execute_within(self.bounds);
    }

    /// The same for a passing thread: leaves tasks that another thread can do meanwhile.
    pub fn execute_passing(&mut self) {
        self.execute_within(AnswerBounds { readers_max: PASSING_READERS_MAX, ..self.bounds });
    }

    /// The same for `client-read`, which answers all its readers, unless their values are large.
    pub fn execute_gets(&mut self) {
        let (outcomes_max, readers_max) = (MANY_GETS_MAX, MANY_GETS_MAX);
        self.execute_within(AnswerBounds { outcomes_max, readers_max, ..self.bounds });
    }

    fn execute_within(&mut self, bounds: AnswerBounds) {
        let executed = server::execute_some(
            &mut self.machine,
            &mut self.tasks,
            self.now,
            bounds,
            &mut self.shelf,
        );
        if let Some(index) = executed.restored_at {
            self.history.begin_anew(index);
        }
        self.history.add(executed.changes, self.forgotten.0);
        self.finished = executed.finished;
        (self.store, self.hash) = (executed.store, executed.hash);
    }

    /// Whether the log comes before the tasks: see "Stepping aside" in `node`.
    pub fn can_wait(&self) -> bool {
        self.can_wait
    }

    /// Whether the tasks are so few and short that a passing thread begins with them.
    pub fn is_quickly_done(&self) -> bool {
        let entries = self.tasks.iter().filter(|task| matches!(task, Task::Apply(_))).count();
        entries <= PASSING_ENTRIES_MAX
            && self.tasks.len() <= PASSING_TASKS_MAX
            && self.tasks.iter().all(Task::is_short)
    }

    /// Whether the tasks are many single GETs and nothing else. (Runs of GETs take longer to find
    /// than to send. If `client-read` did that, too, pipelines would get 0.9 of the reads.)
    pub fn has_many_gets(&self) -> bool {
        (MANY_GETS_MIN..=MANY_GETS_MAX).contains(&self.tasks.len())
            && self.tasks.iter().all(|task| task.key_to_get().is_some())
    }
}

/// Where a passing thread leaves the state machine for the thread `applier`.
///
/// A channel would do, but a thread that waits at one first spins for a while, and other threads
/// may need that processor. (With this 64 readers got 1.04 times the reads for 0.97 of the
/// processor time, which is hardly more than two runs of one build differ by.)
#[derive(Default)]
pub struct Mailbox {
    /// There is one `Applier`, so there is always room for it.
    pub(super) left: Mutex<Option<Box<Applier>>>,
    is_left: Condvar,
}

impl Mailbox {
    /// Puts the state machine here. Never blocks.
    pub fn put(&self, applier: Box<Applier>) {
        *self.left.lock() = Some(applier);
        self.is_left.notify_one();
    }

    /// Waits for the state machine, and takes it.
    pub fn take(&self) -> Box<Applier> {
        let mut left = self.left.lock();
        loop {
            match left.take() {
                Some(applier) => return applier,
                None => self.is_left.wait(&mut left),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    use crate::gateway::{ClientId, Request, Slot};
    use crate::node::doorbell::doorbell;
    use crate::node::monitor::testing::server;
    use crate::raft::Recovered;
    use crate::raft::message::{AppendEntries, Message, Round};
    use crate::raft::types::{Entry, EntryId, Payload, ServerId, Term};
    use crate::server::Messages;

    /// Takes the server's tasks, and returns whether they can wait.
    fn can_wait(server: &mut Server) -> bool {
        let (history, shelf) = (Arc::new(History::new(0, 1000)), SharedShelf::new(doorbell().0));
        let mut applier = Applier::new(StateMachine::default(), history, 1000, shelf);
        assert!(applier.take_tasks(server), "there is something");
        applier.can_wait()
    }

    /// A follower that has stored so many entries, all of them committed.
    fn follower(entries: u64) -> Server {
        let (term, leader_commit) = (Term(1), Index(entries));
        let entry = |index| Entry {
            id: EntryId::new(term, Index(index)),
            stamp: Stamp(1),
            payload: Payload::Noop,
        };
        let entries = (1..=entries).map(entry).collect();
        let (prev, round) = (EntryId::ZERO, Round(0));
        let append = AppendEntries { term, prev, entries, leader_commit, round };
        let mut follower = server(2, 3, Recovered::default());
        let raft = vec![Message::AppendEntries(append)];
        follower.step(ServerId(1), Messages { raft, ..Messages::default() });
        while let Some(write) = follower.take_write(usize::MAX) {
            follower.persisted(write.ticket);
        }
        follower
    }

    /// The failing schedule: other threads always want the processor, an applier that lets all of
    /// them go first falls further and further behind, and then its server is elected: it takes no
    /// writes before it has caught up.
    #[test]
    fn only_an_applier_that_keeps_up_lets_others_go_first() {
        assert!(can_wait(&mut follower(10)));
        assert!(!can_wait(&mut follower(40_000)), "it takes some 26,000 at once");
    }

    #[test]
    fn what_a_client_may_wait_for_cannot_wait() {
        let mut asked = follower(10);
        asked.submit([(ClientId(1), Slot(0), Request::Wait { index: Index(9), ticks: 100 })]);
        assert!(!can_wait(&mut asked));

        let mut leader = server(1, 1, Recovered::default());
        for now_ms in 1..1000 {
            leader.tick(now_ms);
            while let Some(write) = leader.take_write(usize::MAX) {
                leader.persisted(write.ticket);
            }
        }
        assert!(!can_wait(&mut leader));
    }
}
