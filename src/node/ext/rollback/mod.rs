//! The commit recorder: stores how much of the log is committed, and stops the server if the
//! leader lacks some of that (`server/ext/rollback.rs`).
//!
//! The ticker wakes it when either has changed. No request waits for it, so after `kill -9` the
//! file may be a tick behind.

use std::thread;
use std::time::{Duration, Instant};

use crossbeam_channel::Sender;

use crate::config::limits::TICK_MS;
use crate::node::context::Node;
use crate::node::error::{RolledBack, ShutdownReason};
use crate::node::notifier::Wakeups;
use crate::raft::types::Index;
use crate::storage::directory::write_rollback;

/// How long a server whose state has diverged waits for a leader to confirm its log.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(2);

/// The body of the thread.
pub fn run(node: &Node, wakeups: &Wakeups, shutdown: &Sender<ShutdownReason>) {
    while wakeups.wait() {
        if let Err(error) = record(node) {
            return drop(shutdown.send(ShutdownReason::RolledBack(error)));
        }
    }
}

/// The state at `index` differs from a majority's. That is also the first sign of a rollback, after
/// which this server holds the better copy and must not be replaced. So it waits until a leader has
/// confirmed or contradicted its log. It answers no client meanwhile.
pub fn rule_out_rollback(node: &Node, index: Index) -> Result<(), RolledBack> {
    let deadline = Instant::now() + CONFIRMATION_TIMEOUT;
    loop {
        let is_confirmed = node.server.update(|server| {
            let _unless_follower = server.request_step_down();
            server.raft().verified_index() >= index
        });
        record(node)?;
        if is_confirmed || Instant::now() >= deadline {
            return Ok(());
        }
        thread::sleep(Duration::from_millis(TICK_MS));
    }
}

/// Brings the files up to date. Fails if the server must stop.
pub fn record(node: &Node) -> Result<(), RolledBack> {
    let (entry, lost) = node.server.read(|it| (it.last_durable_commit(), it.lost_entries()));
    let mut committed = node.committed.lock();
    committed.record(entry);
    let Some(evidence) = lost.map(|lost| lost.to_string()) else { return Ok(()) };
    let file = write_rollback(&node.config.data, &evidence).unwrap_or_else(|error| {
        log::error!("{error}: do not start this server again");
        node.config.data.clone()
    });
    Err(RolledBack { evidence, file })
}
