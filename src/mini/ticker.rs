//! The ticker: the core's only source of time.
//!
//! The core counts ticks. With the default `Options`, a leader sends a heartbeat every 5 to 9
//! ticks, and a follower that has received none for 30 to 50 ticks starts an election (§5.2). Late
//! ticks can delay an election or cause a needless one, but safety never depends on them.

use std::time::Duration;

use crate::machine::StateMachine;
use crate::node::Node;

const TICK: Duration = Duration::from_millis(10);

pub fn run<M: StateMachine>(node: &Node<M>) {
    for _ in crossbeam_channel::tick(TICK) {
        node.update(|state| state.raft.tick());
    }
}
