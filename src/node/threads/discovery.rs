//! The discovery thread: looks up a peer in `cluster.toml` when it connects, in case it has moved.
//!
//! The peer receiver does not read the file itself. If the file's disk hung, this server would stop
//! receiving messages although its data disk works.

use crossbeam_channel::Receiver;

use crate::node::context::Node;
use crate::raft::types::ServerId;

/// The body of the thread.
pub fn run(node: &Node, connected_peers: &Receiver<ServerId>) {
    for peer in connected_peers {
        let _keeps_its_old_address = node.discovery.look_up(peer);
    }
}
