//! The ticker: the core's only source of time for heartbeats and timeouts.
//!
//! Missed ticks are not made up. A process that was paused (SIGSTOP, a sleeping laptop) would
//! otherwise start an election on waking, before it has read its leader's heartbeats.
//!
//! In slow motion (FAULT SLOW) the timer keeps its pace, and the server gets only every nth tick.

use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use crossbeam_channel::Sender;

use super::client_timer::Due;
use crate::config::limits::TICK_MS;
use crate::node::context::Node;
use crate::node::ext::readiness::Observation;
use crate::node::ext::sentinel::{cut_off, topology};
use crate::node::notifier::Notifier;
use crate::raft::types::Index;
use crate::server::Server;
use crate::server::divergence::StateHash;

/// The state machine counts as idle after this many ticks without an entry.
const IDLE_TICKS: u32 = 25;

/// The body of the thread.
pub fn run(node: &Node, client_timer: &Sender<Due>, commit_recorder: &Notifier) {
    let mut recorded = None;
    let (mut pace, mut idle) = (Pace::default(), IdleWatch::default());
    for now in crossbeam_channel::tick(Duration::from_millis(TICK_MS)) {
        if node.faults.is_paused() {
            pause(node);
        }
        let mut answers = Vec::new();
        if pace.is_tick_due(node) {
            answers = node.server.tick();
            let seen = node.server.read(Observation::of);
            let keeps_pace = node.readiness.tick(&seen, Instant::now());
            node.server.take(|server| server.set_keeps_pace(keeps_pace));
            idle.tick(node, seen.applied);
            topology::tick(node);
            cut_off::tick(node);
            let is_replica =
                node.config.redis.cluster_mode && !node.server.read(|it| it.raft().is_leader());
            node.pubsub.status.is_cluster_replica.store(is_replica, Relaxed);
        } else {
            node.readiness.skip_tick(Instant::now());
        }
        node.clients.sample_rates(now);
        node.server.read(|server| node.clients.settings.scripts.follow_limits(server.gateway()));
        let (health, committed, compacted) = node.server.read(|it| {
            (
                it.health(),
                (it.last_durable_commit(), it.lost_entries()),
                it.raft().log().base().index,
            )
        });
        if recorded.replace(committed) != Some(committed) {
            commit_recorder.notify(); // ext::rollback
        }
        node.changes.drop_compacted(compacted.0 + node.clients.settings.index_offset.load(Relaxed));
        let subscribers = node.changes.tick(health);
        if node.waiters.tick(health) || !answers.is_empty() || !subscribers.is_empty() {
            client_timer.send(Due { answers, subscribers }).expect("the thread never ends");
        }
    }
}

/// FAULT PAUSE: holding the mutex stops all threads.
fn pause(node: &Node) {
    node.faults.hold(|wait| {
        node.server.update(|server| {
            node.dashboard.remember_state(server);
            wait();
        });
    });
}

/// Shows the peers where the state machine has stopped. The regular hashes cover only the first
/// entry of each period, so a peer that is stuck at a later one would not know that it is behind.
#[derive(Default)]
struct IdleWatch {
    applied: Index,
    ticks: u32,
}

impl IdleWatch {
    fn tick(&mut self, node: &Node, applied: Index) {
        self.ticks = if applied == self.applied { self.ticks.saturating_add(1) } else { 0 };
        self.applied = applied;
        if self.ticks != IDLE_TICKS || node.server.read(Server::last_hashed_index) >= applied {
            return;
        }
        // The ticker never waits for the applier.
        let Some(state) = node.applied.try_lock() else { return self.ticks = 0 };
        let (index, hash) = (Index(state.machine.applied_index()), state.machine.state_hash());
        drop(state);
        node.server.update(|server| server.announce_state(StateHash { index, hash }));
    }
}

/// Which ticks of the timer reach the server.
#[derive(Default)]
struct Pace {
    is_slow: bool,
    skipped_ticks: u32,
}

impl Pace {
    fn is_tick_due(&mut self, node: &Node) -> bool {
        let factor = node.faults.slow_factor();
        if self.is_slow != (factor > 1) {
            self.is_slow = factor > 1;
            node.server.update(|server| server.allow_fast_retries(!self.is_slow));
        }
        self.skipped_ticks = (self.skipped_ticks + 1) % factor;
        self.skipped_ticks == 0
    }
}
