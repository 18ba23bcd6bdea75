//! Executes one [`ApplyBatch`]: applies committed entries [ALL1], runs confirmed reads, and gives
//! the answers to their connections.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering::{Acquire, Relaxed};
use std::time::Instant;

use super::client::Client;
use super::context::{AppliedState, Node};
use super::ext::blocking;
use super::ext::replay::watch::ReplayWatch;
use super::ext::tracking::{Invalidator, TrackingObserver};
use super::own_requests;
use super::shared_server::ApplyBatch;
use crate::kv::StateMachine;
use crate::kv::store::Event;
use crate::raft::types::Index;
use crate::server::apply::{Observer, Task, run_tasks, split_after_hash};
use crate::server::executed::Executed;
use crate::server::gateway::ClientId;
use crate::server::gateway::answer::Answered;
use crate::server::{ApplyLimits, Server, StoreStats};

/// Executes `batch` outside the server mutex. `wake` is called with the clients that then have
/// something to send.
///
/// A large batch is executed in parts. That bounds the memory of the answers, and lets the first
/// clients continue while the rest is executed.
pub fn execute(node: &Node, batch: ApplyBatch, wake: &dyn Fn(&[Arc<Client>])) {
    let ApplyBatch { tasks, answers, mut clock, compacted_index } = batch;
    if !answers.is_empty() {
        wake(&answer(node, answers));
    }
    let reply_bytes_max = node.config.limits.reply_bytes;
    let limits = ApplyLimits { reply_bytes_max, ..ApplyLimits::default() };
    let is_simple = tasks.iter().all(|task| task.reader().is_some() || task.is_short());
    let slow_since = if is_simple { None } else { node.replay_time.start(&tasks) }; // ext::replay
    let since = (!is_simple).then(Instant::now);
    let mut tasks = VecDeque::from(tasks);
    loop {
        let (mut state, mut handoff) = (node.applied.lock(), &node.snapshot_handoff);
        let later =
            if is_simple { VecDeque::new() } else { split_after_hash(&state.machine, &mut tasks) };
        let AppliedState { machine, replay_watch, .. } = &mut *state;
        let observer = Timing { replay_watch, since };
        let (executed, events) = if node.tracking.is_idle.load(Acquire) {
            run_tasks(machine, &mut tasks, clock, limits, &mut handoff, observer)
        } else {
            // ext::tracking: the invalidations are on their way before any write is acknowledged.
            let mut invalidator = Invalidator::new(node);
            let observer = TrackingObserver::new(observer, &mut invalidator, &tasks);
            let results = run_tasks(machine, &mut tasks, clock, limits, &mut handoff, observer);
            wake(&invalidator.into_receivers());
            results
        };
        replay_watch.take_if(|it| it.pause(Index(machine.applied_index()))); // ext::replay
        let memory_bytes = executed.applied.map(|_| state.machine.memory_bytes());
        let changes = Changes { executed: &executed, events, is_simple, compacted_index };
        let feeds = publish(node, &mut state, changes);
        drop(state);
        tasks.extend(later);

        let answers;
        (answers, clock) = node.server.report_executed(executed, memory_bytes, tasks.is_empty());
        let mut clients = answer(node, answers);
        if !feeds.is_empty() {
            clients.extend(node.clients.announce_changes(feeds)); // ext::feed
        }
        wake(&clients);
        if tasks.is_empty() {
            break;
        }
    }
    // ext::replay
    if let Some(since) = slow_since
        && node.replay_time.add(since.elapsed(), node.server.read(Server::store_memory_bytes))
    {
        node.server.update(Server::request_snapshot);
    }
}

/// Times the entries of a batch that may be slow, and records the progress of a replay.
struct Timing<'a> {
    replay_watch: &'a mut Option<ReplayWatch>,
    since: Option<Instant>,
}

impl Observer for Timing<'_> {
    fn before(&mut self, _: &mut StateMachine, task: &Task) {
        if let Some(watch) = self.replay_watch {
            watch.before(task); // ext::replay
        }
    }

    fn now_us(&self) -> u64 {
        self.since.map_or(0, |since| since.elapsed().as_micros() as u64)
    }
}

/// Gives each answer to its connection. Returns the clients whose drivers must be woken.
fn answer(node: &Node, answers: Vec<Answered>) -> Vec<Arc<Client>> {
    match node.waiters.is_empty.load(Acquire) {
        true => node.clients.route_answers(answers),
        false => blocking::intercept_answers(node, answers), // ext::blocking
    }
}

/// What some tasks have done to the state machine.
struct Changes<'a> {
    executed: &'a Executed,
    events: Vec<Event>,
    /// The batch has only reads and short commands, so it has run and loaded no script.
    is_simple: bool,
    /// The log has been compacted up to this index.
    compacted_index: Index,
}

/// Passes the changes to everything that follows the state machine, before any client is answered.
/// Returns the feeds that have something to read.
fn publish(node: &Node, state: &mut AppliedState, changes: Changes<'_>) -> Vec<ClientId> {
    let Changes { executed, mut events, is_simple, compacted_index } = changes;
    let (machine, index_offset) = (&mut state.machine, &node.clients.settings.index_offset);
    let offset = machine.cluster().index_offset();
    let restored_at = executed.restored_at.map(|index| index + offset);
    let mut skipped_to = restored_at;
    // The state is hashed after every change to the users.
    let is_unusual = restored_at.is_some() || executed.hash.is_some();
    if !node.waiters.is_empty.load(Acquire) {
        // ext::blocking
        node.waiters.update(|waiters| waiters.observe(machine, &events, restored_at.is_some()));
    }
    if let Some(cluster) = &executed.cluster {
        node.clients.version().raise(cluster.version()); // ext::upgrade
        // ext::restore: the indexes that are left out may be those of an earlier restore.
        let step = offset - index_offset.swap(offset, Relaxed);
        skipped_to = skipped_to.or((step > 0).then(|| node.changes.applied_index() + step));
    }
    if is_unusual || state.has_recovered_users {
        state.has_recovered_users = !own_requests::publish(node, machine); // ext::users
    }
    let Some((applied_index, store)) = executed.applied else { return Vec::new() };

    let earlier = std::mem::replace(&mut state.expirations, machine.expirations());
    node.expired_keys.fetch_add(state.expirations - restored_at.map_or(earlier, |_| 0), Relaxed);
    publish_gauges(node, machine, &store);
    if is_unusual || !is_simple {
        node.clients.settings.scripts.follow(machine); // ext::scripts
    }
    // After the users, so that nobody gets a message or a change that follows a revocation.
    if restored_at.is_some() || events.iter().any(Event::is_message) {
        node.pubsub.append(&mut events, machine.channels(), restored_at); // ext::pubsub
    }
    // ext::feed: a client may ask for these changes later, so they are kept in any case.
    let mut feeds = skipped_to.map_or(Vec::new(), |at| {
        events.retain(|event| event.index > at);
        node.changes.reset(at)
    });
    feeds.extend(node.changes.append(events, applied_index.0 + offset, compacted_index.0 + offset));
    feeds
}

/// Publishes the state that the server has recovered.
pub fn publish_initial_state(node: &Node) {
    let machine = &mut node.applied.lock().machine;
    node.clients.settings.index_offset.store(machine.cluster().index_offset(), Relaxed);
    publish_gauges(node, machine, &StoreStats::of(machine));
    node.clients.settings.scripts.follow(machine);
}

/// Copies the numbers that INFO and the connections read, since they may not access the store.
fn publish_gauges(node: &Node, machine: &StateMachine, store: &StoreStats) {
    // A database stays in use once it is, also in a later snapshot, so no count is left behind.
    for (database, store) in machine.databases() {
        let (keys, expiring) = &node.key_counts[usize::from(database.number())];
        keys.store(store.len(), Relaxed);
        expiring.store(store.expiring() - (store.len_with_expired() - store.len()), Relaxed);
    }
    let settings = &node.clients.settings;
    settings.store_bytes.store(store.memory_bytes(), Relaxed);
    settings.observe_notifications(machine.notifications());
    let excess_bytes = machine.nominal_bytes().wrapping_sub(machine.memory_bytes());
    settings.scripts.nominal_excess_bytes.store(excess_bytes.cast_signed(), Relaxed);
}
