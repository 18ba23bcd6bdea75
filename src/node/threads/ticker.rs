//! The ticker: the core's only source of time for heartbeats and timeouts.
//!
//! Missed ticks are not made up. A process that was paused (SIGSTOP, a sleeping laptop) would
//! otherwise start an election on waking, before it has read its leader's heartbeats.

use std::time::{Duration, Instant};

use super::client_timer::ClientTimer;
use crate::config::limits::TICK_MS;
use crate::node::context::Node;
use crate::node::error::ServeError;
use crate::node::events;
use crate::node::ext::faults::Pace;
use crate::node::spawner::Spawner;
use crate::server::Server;

pub fn start(threads: &Spawner<Node>) -> Result<(), ServeError> {
    let client_timer = ClientTimer::new(threads);
    threads.spawn("ticker", move |node| run(node, &client_timer))
}

fn run(node: &Node, client_timer: &ClientTimer) {
    let mut pace = Pace::default();
    for now in crossbeam_channel::tick(Duration::from_millis(TICK_MS)) {
        let is_due = pace.wait_for_tick(node, |paused| node.dashboard.remember_state(paused));
        let answers = if is_due { node.server.tick() } else { Vec::new() };
        client_timer.hand_off(node, answers, after_tick(node, now, is_due));
    }
}

/// Lets the features follow the timer. The server `has_ticked` too, unless it runs in slow motion.
pub fn after_tick(node: &Node, now: Instant, has_ticked: bool) -> events::Due {
    let health = node.server.read(Server::health);
    *node.health.lock() = health;
    events::tick(node, now, has_ticked)
}
