//! The ticker: the core's only source of time.
//!
//! The core counts ticks. With the default `Options`, a leader sends a heartbeat every 5 ticks, and
//! a follower that has received none for 30 to 50 ticks starts an election (§5.2). Safety never
//! depends on this thread: late ticks only delay an election.

use std::time::Duration;

use crate::machine::StateMachine;
use crate::node::Node;

const TICK: Duration = Duration::from_millis(10);

pub fn run<M: StateMachine>(node: &Node<M>) {
    for _ in crossbeam_channel::tick(TICK) {
        node.update(|state| state.raft.tick());
    }
}
