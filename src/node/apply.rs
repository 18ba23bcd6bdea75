//! Executes one [`ApplyBatch`]: applies committed entries [ALL1], runs confirmed reads, and gives
//! the answers to their connections.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use super::client::Client;
use super::client::settings::RuntimeSettings;
use super::context::Node;
use super::events;
use super::events::Applied;
use super::ext::feed;
use super::ext::replay::BatchTimer;
use super::probe::Observation;
use super::services::memory::loading::Loader;
use super::services::memory::{loading, pressure};
use super::shared_server::ApplyBatch;
use crate::kv::{ReadClock, StateMachine};
use crate::locks::MutexGuard;
use crate::raft::types::{Index, SnapshotId};
use crate::server::ApplyLimits;
use crate::server::apply::{Task, split_after_hash};
use crate::server::executed::Executed;

/// Executes `batch` outside the server mutex. `wake` is called with the clients that then have
/// something to send.
///
/// A large batch is executed in parts. That bounds the memory of the answers, and lets the first
/// clients continue while the rest is executed. Only a caller that `may_wait` is held up between
/// the parts while memory is short.
pub fn execute(node: &Node, batch: ApplyBatch, may_wait: bool, wake: &dyn Fn(&[Arc<Client>])) {
    if may_wait && node.memory.pacing.is_slowing() {
        std::thread::sleep(node.memory.pacing.pause_before(&batch.tasks));
    }
    let mut execution = Execution::begin(node, batch, wake);
    loop {
        if may_wait {
            execution.untimed(|it| pressure::wait_while(node, || it.must_wait(node)));
        }
        if execution.run_part(node, wake) {
            break;
        }
    }
}

/// What is left of a batch.
pub struct Execution {
    pub tasks: VecDeque<Task>,
    clock: ReadClock,
    compacted_index: Index,
    /// The batch has only reads and short commands.
    is_simple: bool,
    /// The batch begins with this snapshot, which must be loaded in place of the old state.
    pub unloaded: Option<(SnapshotId, Loader)>,
    timer: Option<BatchTimer>,
}

impl Execution {
    /// Passes on the answers that need no execution.
    pub fn begin(node: &Node, batch: ApplyBatch, wake: &dyn Fn(&[Arc<Client>])) -> Execution {
        let ApplyBatch { tasks, answers, clock, compacted_index } = batch;
        if !answers.is_empty() {
            wake(&events::answers_ready(node, answers));
        }
        let is_simple = tasks.iter().all(|task| task.reader().is_some() || task.is_short());
        let timer = (!is_simple).then(|| node.replay.time_batch(&tasks));
        let unloaded = match tasks.first() {
            Some(&Task::Restore(snapshot)) => node.snapshot_handoff.take_unloaded(snapshot),
            _ => None,
        };
        Execution { tasks: tasks.into(), clock, compacted_index, is_simple, unloaded, timer }
    }

    pub fn must_wait(&self, node: &Node) -> bool {
        events::must_wait(node, self.is_simple, &self.tasks)
            || self.unloaded.is_some() && loading::must_await_views(node)
    }

    /// A snapshot is always the first task of its batch, so it is restored under the same lock.
    fn lock_machine<'a>(&mut self, node: &'a Node) -> MutexGuard<'a, StateMachine> {
        match self.unloaded.take() {
            Some((id, loader)) => self.untimed(|_| loading::replace_state(node, id, loader)),
            None => node.state_machine.lock(),
        }
    }

    /// Does something that must not make the batch's commands look slow.
    fn untimed<T>(&mut self, work: impl FnOnce(&Execution) -> T) -> T {
        let Some(mut timer) = self.timer else { return work(self) };
        let result = timer.exclude(|| work(self));
        self.timer = Some(timer);
        result
    }

    /// Executes the next tasks, and passes on their answers. Returns whether they were the last.
    pub fn run_part(&mut self, node: &Node, wake: &dyn Fn(&[Arc<Client>])) -> bool {
        let mut machine = self.lock_machine(node);
        let Execution { ref mut tasks, clock, compacted_index, is_simple, timer, .. } = *self;
        let reply_bytes_max = node.config.limits.reply_bytes;
        let limits = ApplyLimits { reply_bytes_max, ..ApplyLimits::default() };

        let later = if is_simple { VecDeque::new() } else { split_after_hash(&machine, tasks) };
        let (executed, events) =
            events::run_tasks(node, &mut machine, tasks, (clock, limits), timer, wake);
        node.server.probe.note(|| Observation::Executed(executed.clone().into(), events.clone()));
        let memory_bytes = executed.applied.map(|_| machine.memory_bytes());
        let skipped_indexes = update_settings(&node.settings, &machine, &executed);
        let applied = Applied { executed: &executed, is_simple, compacted_index, skipped_indexes };
        let feeds = events::batch_applied(node, &mut machine, &applied, events);
        drop(machine);

        tasks.extend(later);
        let is_last = tasks.is_empty();
        let (answers, clock) = node.server.report_executed(executed, memory_bytes, is_last);
        self.clock = clock;
        let mut clients = events::answers_ready(node, answers);
        if !feeds.is_empty() {
            clients.extend(feed::announce(node, feeds));
        }
        wake(&clients);
        if is_last && let Some(timer) = timer {
            timer.finish(node); // ext::replay
        }
        is_last
    }
}

/// Copies the numbers that connections read. Returns by how much the index offset has grown.
fn update_settings(settings: &RuntimeSettings, machine: &StateMachine, executed: &Executed) -> u64 {
    if let Some((_, store)) = &executed.applied {
        settings.store_bytes.store(store.memory_bytes(), Relaxed);
    }
    let Some(cluster) = executed.cluster.as_ref().map(|_| machine.cluster()) else { return 0 };
    settings.raise_version(cluster.version());
    cluster.index_offset() - settings.index_offset.swap(cluster.index_offset(), Relaxed)
}
