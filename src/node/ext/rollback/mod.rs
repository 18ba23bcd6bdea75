//! Notices that the cluster has lost committed entries. The thread `commit-recorder` stores how
//! much of the log is committed, and stops the server if the leader lacks some of that
//! (`server/ext/rollback.rs`). It also stores how much of the log is compacted.
//!
//! The ticker wakes it after each change. No request waits for it, so after `kill -9` the files
//! may be a tick behind.

use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use crate::config::limits::TICK_MS;
use crate::locks::Mutex;
use crate::node::context::{Node, Setup};
use crate::node::error::{RolledBack, ServeError, ShutdownReason};
use crate::node::notifier::{Notifier, notifier};
use crate::raft::types::{EntryId, Index};
use crate::server::Server;
use crate::storage::directory::{CommittedFile, read_rollback, write_rollback};

/// How long a server whose state has diverged waits for a leader to confirm its log.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(2);

/// After a power loss, the entries of this much time are read into memory without need.
const COMPACTION_SYNC_INTERVAL: Duration = Duration::from_secs(2);

pub fn start(setup: &Setup) -> Result<CommitRecord, ServeError> {
    let (recorder, wakeups) = notifier();
    setup.threads.spawn("commit-recorder", move |node| {
        let mut compacted = CommittedFile::of_compaction(&node.config.data);
        let mut synced_at = Instant::now();
        while wakeups.wait() {
            if let Err(error) = record(node) {
                return drop(node.server.channels.shutdown.send(ShutdownReason::RolledBack(error)));
            }
            if let Some(entry) = node.server.read(Server::last_compacted) {
                compacted.record(entry);
                if synced_at.elapsed() >= COMPACTION_SYNC_INTERVAL {
                    compacted.sync();
                    synced_at = Instant::now();
                }
            }
        }
    })?;
    let file = Mutex::new(CommittedFile::in_directory(&setup.config.data));
    Ok(CommitRecord { file, seen: Mutex::default(), recorder })
}

pub struct CommitRecord {
    /// What the next start will know to be committed.
    pub file: Mutex<CommittedFile>,
    /// At the last tick: the two entries to store, and whether the leader lacked entries.
    seen: Mutex<Option<(EntryId, Option<EntryId>, bool)>>,
    recorder: Notifier,
}

pub fn tick(node: &Node) {
    let state = node
        .server
        .read(|it| (it.last_durable_commit(), it.last_compacted(), it.lost_entries().is_some()));
    if node.rollback.seen.lock().replace(state) != Some(state) {
        node.rollback.recorder.notify();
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
    let mut committed = node.rollback.file.lock();
    committed.record(entry);
    lost.map_or(Ok(()), |lost| Err(keep_out(&node.config.data, lost.to_string())))
}

/// Records the evidence of a rollback, so that the server does not start again.
pub fn keep_out(data: &Path, evidence: String) -> RolledBack {
    let file = write_rollback(data, &evidence).unwrap_or_else(|error| {
        log::error!("{error}: do not start this server again");
        data.to_owned()
    });
    RolledBack { evidence, file }
}

/// Fails if [`keep_out`] has been called in an earlier run.
pub fn check_may_start(data: &Path) -> Result<(), ServeError> {
    read_rollback(data)?
        .map_or(Ok(()), |(file, evidence)| Err(RolledBack { evidence, file }.into()))
}
