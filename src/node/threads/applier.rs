//! The applier: applies committed entries to the state machine and runs confirmed reads.
//!
//! It works outside the server mutex, so a slow command delays no heartbeat. Entries that commit
//! in the meantime arrive together as its next batch.

use crate::node::context::Node;
use crate::node::notifier::Wakeups;
use crate::node::shared_server::ApplyBatch;
use crate::node::{apply, fast_path};

/// Holds the deepest recursion that a script is allowed.
pub const STACK_BYTES: usize = 2 << 20;

pub fn run(node: &Node, batches: &Wakeups<ApplyBatch>) {
    let defragmenter = &node.memory.defragmenter;
    defragmenter.applier.get_or_init(std::thread::current);
    while let Some(batch) = batches.receive_with(None, || defragmenter.collect_if_due()) {
        apply::execute(node, batch, true, &|clients| fast_path::send_replies(node, clients));
    }
}
