//! Loads a snapshot, unless it would kill the server.
//!
//! The leader's snapshot is loaded beside the old state if both fit. Otherwise it is only verified
//! before it is installed, and the applier then [replaces](replace_state) the state. From the
//! installation on, a restart would load the same file.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use std::{mem, thread};

use thiserror::Error;

use super::gauge::Gauge;
use super::{ServerBytes, available, pressure};
use crate::config::memory::Pool;
use crate::kv::StateMachine;
use crate::locks::MutexGuard;
use crate::node::context::Node;
use crate::node::error::{ServeError, ShutdownReason};
use crate::raft::types::SnapshotId;
use crate::server::Server;
use crate::storage::disk::RealDisk;
use crate::storage::snapshot::{SnapshotError, SnapshotFile};
use crate::storage::state_file::{self, StateFileError};

/// What each key takes after the last has been read, when the ordered indexes are built.
const INDEX_BYTES_PER_KEY: u64 = 32;

const RETRY_DELAY: Duration = Duration::from_secs(2);

#[derive(Debug, Error)]
pub enum LoadError {
    #[error(transparent)]
    File(#[from] StateFileError),
    #[error(
        "snapshot {id} needs about {} MiB of memory, and this server has {} MiB. Give the server \
         more memory; its data is intact",
        needed_bytes.div_ceil(1 << 20),
        limit_bytes >> 20
    )]
    TooLarge { id: SnapshotId, needed_bytes: u64, limit_bytes: u64 },
}

impl From<SnapshotError> for LoadError {
    fn from(error: SnapshotError) -> LoadError {
        LoadError::File(error.into())
    }
}

impl From<LoadError> for ServeError {
    fn from(error: LoadError) -> ServeError {
        match error {
            LoadError::File(error) => error.into(),
            error => ServeError::other("loading the data", error),
        }
    }
}

/// Whether the leader's snapshot must not be loaded yet. A second state may take the memory that is
/// kept free for an entry, and the applier drops the first state only after its current entries.
pub fn must_await_applier(node: &Node, file_bytes: u64) -> bool {
    let has_older_entries = |server: &Server| {
        let raft = server.raft();
        let is_behind = server.executed_index() < raft.commit_index();
        is_behind && raft.snapshots().incoming().is_some()
    };
    !node.memory.gauge.measure().surely_fits_beside(file_bytes)
        && node.server.read(has_older_entries)
}

/// Returns `None` for a valid snapshot that fits only in place of the old state.
pub fn load_or_verify(
    node: &Node,
    file: &SnapshotFile<RealDisk>,
) -> Result<Option<StateMachine>, LoadError> {
    let gauge = &node.memory.gauge;
    let ServerBytes { store_bytes, log_bytes } = node.server.read(ServerBytes::of);
    let client_bytes = node.memory.budget.used_bytes() as u64;
    let fits_beside = gauge.measure().may_fit_beside(file.length_bytes(), file.header().keys);
    if fits_beside || !is_store_within_plan(node) {
        // The attempt shows how much memory the state needs. If it would not fit even in place of
        // the old state, the error is returned and the old state is kept.
        match load(gauge, file) {
            Err(LoadError::TooLarge { needed_bytes, limit_bytes, .. })
                if needed_bytes <= limit_bytes + store_bytes + log_bytes + client_bytes =>
            {
                mimalloc::collect(true)
            }
            result => return result.map(Some),
        }
    }
    state_file::verify(file.read()?)?;
    Ok(None)
}

/// Whether a voter's limit has kept the store within this server's own limit. A read replica may be
/// smaller than the voters, and a server may have returned with less memory.
fn is_store_within_plan(node: &Node) -> bool {
    let plan = &node.memory.gauge.plan;
    let own_bytes = plan.bytes(Pool::Store).min(plan.memory_bytes / 3 * 2);
    node.server.read(|server| {
        let voters = server.raft().membership();
        let records = server.cluster().member_budgets();
        voters.servers().filter_map(|it| records.store_bytes(it.0)).any(|it| it <= own_bytes)
    })
}

/// Builds the state of an installed snapshot.
pub type Loader = Box<dyn Fn(&Gauge) -> Result<StateMachine, LoadError> + Send>;

/// Ends the views that would keep the old state in memory. Returns whether any remain.
pub fn must_await_views(node: &Node) -> bool {
    let gauge = &node.memory.gauge;
    node.memory.slow_reads.must_drop_views.store(true, Relaxed);
    gauge.has_slow_reads() || gauge.snapshots.is_running() || gauge.garbage_bytes.load(Relaxed) > 0
}

/// Frees the old state, and leaves the new one in the handoff. The caller must restore that state
/// before it gives up the lock, so that nobody sees the empty store. The users in force are a
/// separate copy.
pub fn replace_state(node: &Node, id: SnapshotId, load: Loader) -> MutexGuard<'_, StateMachine> {
    let gauge = &node.memory.gauge;
    log::info!("freeing the old state to load snapshot={id}");
    let mut machine = node.state_machine.lock();
    drop(mem::take(&mut *machine));
    mimalloc::collect(true);
    gauge.snapshots.begin(gauge);
    // The first attempt makes memory short, so that feeds and other pools give theirs back.
    let again = |_| {
        pressure::wait_while(node, || pressure::recall_from_clients(node, gauge.limit_bytes));
        thread::sleep(RETRY_DELAY);
        load(gauge)
    };
    let state = load(gauge).or_else(again).unwrap_or_else(|error| {
        drop(node.server.channels.shutdown.send(ShutdownReason::NoState(error.into())));
        loop {
            thread::park();
        }
    });
    gauge.snapshots.end();
    node.snapshot_handoff.put_restored(id, state);
    machine
}

/// Only what the system enforces stops the load, and not the plan: whatever a server has stored
/// must open again, also after another server has been configured for its host.
pub fn load(gauge: &Gauge, file: &SnapshotFile<RealDisk>) -> Result<StateMachine, LoadError> {
    let limit_bytes = available::hard_limit_bytes();
    let start_bytes = gauge.used_bytes();
    let later_bytes = file.header().keys * INDEX_BYTES_PER_KEY + gauge.plan.bytes(Pool::Process);
    let fits = || gauge.used_bytes() + later_bytes <= limit_bytes;
    state_file::build_while(file.read()?, &mut |read_bytes| {
        if !fits() {
            mimalloc::collect(true);
        }
        if fits() {
            return Ok(());
        }
        let read_share = read_bytes as f64 / file.length_bytes() as f64;
        let state_bytes = gauge.used_bytes().saturating_sub(start_bytes) as f64 / read_share;
        let needed_bytes = start_bytes + state_bytes as u64 + later_bytes;
        Err(LoadError::TooLarge { id: file.id(), needed_bytes, limit_bytes })
    })
}
