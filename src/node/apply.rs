//! Executes one [`ApplyBatch`]: applies committed entries [ALL1], runs confirmed reads, and gives
//! the answers to their connections.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use super::client::Client;
use super::context::Node;
use super::shared::ApplyBatch;
use super::{blocking, users};
use crate::raft::types::Index;
use crate::server::{self, ApplyLimits, Server};

/// Executes `batch` outside the server mutex. `wake` is called with the clients that then have
/// something to send.
///
/// A large batch is executed in parts. That bounds the memory of the answers, and lets the first
/// clients continue while the rest is executed.
pub fn execute(node: &Node, batch: ApplyBatch, wake: impl Fn(&[Arc<Client>])) {
    let ApplyBatch { tasks, answers, mut clock, compacted_index } = batch;
    let reply_bytes_max = node.config.limits.reply_bytes;
    let bounds = ApplyLimits { reply_bytes_max, ..ApplyLimits::default() };
    let slow_since = node.replay_time.start(&tasks);
    let mut tasks = VecDeque::from(tasks);
    wake(&blocking::complete(node, answers));
    loop {
        let (mut machine, mut handoff) = (node.state_machine.lock(), &node.snapshot_handoff);
        let earlier_expirations = machine.expirations();
        let (executed, mut events) =
            server::apply::run_tasks(&mut machine, &mut tasks, clock, bounds, &mut handoff);
        let cluster = machine.cluster().clone();
        let (applied_index, memory_bytes) = (machine.applied_index(), machine.memory_bytes());
        let (users, channels) = (machine.users().clone(), machine.channels().clone());
        let earlier = if executed.restored_at.is_some() { 0 } else { earlier_expirations };
        node.expired_keys.fetch_add(machine.expirations() - earlier, Relaxed);
        node.key_counts.update(&machine);
        node.clients.settings.scripts.follow(&mut machine);
        node.clients.settings.observe_notifications(machine.notifications());
        let is_restored = executed.restored_at.is_some();
        node.waiters.update_if_any(|waiters| waiters.observe(&machine, &events, is_restored));
        drop(machine);
        node.clients.settings.store_bytes.store(executed.store.memory_bytes(), Relaxed);
        node.clients.version().raise(cluster.version());
        users::publish(node, users, Index(applied_index));
        // After the users, so that nobody gets a message or a change that follows a revocation.
        node.pubsub.append(&mut events, channels, executed.restored_at);
        let mut subscribers = executed.restored_at.map_or(Vec::new(), |at| node.changes.reset(at));
        subscribers.extend(node.changes.append(events, applied_index, compacted_index.0));

        let answers;
        let applied = (&cluster, Index(applied_index), memory_bytes);
        (answers, clock) = node.server.report_executed(executed, applied, tasks.is_empty());
        let mut clients = blocking::complete(node, answers);
        clients.extend(node.clients.announce_changes(subscribers));
        wake(&clients);
        if tasks.is_empty() {
            if slow_since.is_some_and(|it| node.replay_time.add(it.elapsed(), memory_bytes)) {
                node.server.update(Server::request_snapshot);
            }
            return;
        }
    }
}
