//! Executes one [`ApplyBatch`]: applies committed entries [ALL1], runs confirmed reads, and gives
//! the answers to their connections.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use super::client::Client;
use super::client::settings::RuntimeSettings;
use super::context::Node;
use super::ext::memory::pressure;
use super::ext::{self, Applied, feed};
use super::shared_server::ApplyBatch;
use crate::kv::StateMachine;
use crate::server::ApplyLimits;
use crate::server::apply::split_after_hash;
use crate::server::executed::Executed;

/// Executes `batch` outside the server mutex. `wake` is called with the clients that then have
/// something to send.
///
/// A large batch is executed in parts. That bounds the memory of the answers, and lets the first
/// clients continue while the rest is executed. Only a caller that `may_wait` is held up between
/// the parts while memory is short.
pub fn execute(node: &Node, batch: ApplyBatch, may_wait: bool, wake: &dyn Fn(&[Arc<Client>])) {
    let ApplyBatch { tasks, answers, mut clock, compacted_index } = batch;
    if !answers.is_empty() {
        wake(&ext::answers_ready(node, answers));
    }
    let reply_bytes_max = node.config.limits.reply_bytes;
    let limits = ApplyLimits { reply_bytes_max, ..ApplyLimits::default() };
    let is_simple = tasks.iter().all(|task| task.reader().is_some() || task.is_short());
    let timer = (!is_simple).then(|| node.replay.time_batch(&tasks)); // ext::replay
    let mut tasks = VecDeque::from(tasks);
    loop {
        if may_wait {
            pressure::wait_while(node, || ext::must_wait(node, is_simple)); // ext::memory
        }
        let mut machine = node.state_machine.lock();
        let later =
            if is_simple { VecDeque::new() } else { split_after_hash(&machine, &mut tasks) };
        let (executed, events) =
            ext::run_tasks(node, &mut machine, &mut tasks, (clock, limits), timer, wake);
        let memory_bytes = executed.applied.map(|_| machine.memory_bytes());
        let skipped_indexes = update_settings(&node.settings, &machine, &executed);
        let applied = Applied { executed: &executed, is_simple, compacted_index, skipped_indexes };
        let feeds = ext::batch_applied(node, &mut machine, &applied, events);
        drop(machine);

        tasks.extend(later);
        let answers;
        (answers, clock) = node.server.report_executed(executed, memory_bytes, tasks.is_empty());
        let mut clients = ext::answers_ready(node, answers);
        if !feeds.is_empty() {
            clients.extend(feed::announce(node, feeds)); // ext::feed
        }
        wake(&clients);
        if tasks.is_empty() {
            break;
        }
    }
    timer.into_iter().for_each(|timer| timer.finish(node)); // ext::replay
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
