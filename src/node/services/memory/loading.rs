//! Loads a snapshot, unless it would kill the server.

use thiserror::Error;

use super::available;
use super::gauge::Gauge;
use crate::config::memory::Pool;
use crate::kv::StateMachine;
use crate::node::context::Node;
use crate::node::error::ServeError;
use crate::raft::types::SnapshotId;
use crate::server::Server;
use crate::storage::disk::RealDisk;
use crate::storage::snapshot::{SnapshotError, SnapshotFile};
use crate::storage::state_file::{self, StateFileError};

/// What each key takes after the last has been read, when the ordered indexes are built.
const INDEX_BYTES_PER_KEY: u64 = 32;

/// An estimate of the memory of a state with short keys, as a multiple of its snapshot's size.
const MEMORY_PER_FILE_BYTE: u64 = 4;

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
    let gauge = &node.memory.gauge;
    let needed_bytes = MEMORY_PER_FILE_BYTE * file_bytes + gauge.plan.bytes(Pool::Entry);
    let has_older_entries = |server: &Server| {
        let raft = server.raft();
        let is_behind = server.executed_index() < raft.commit_index();
        is_behind && raft.snapshots().incoming().is_some()
    };
    gauge.free_bytes() < needed_bytes && node.server.read(has_older_entries)
}

/// Only what the system enforces stops the load, and not the plan: whatever a server has stored
/// must open again, also after another server has been configured for its host.
pub fn load(gauge: &Gauge, file: &SnapshotFile<RealDisk>) -> Result<StateMachine, LoadError> {
    let (limit_bytes, start_bytes) = (available::hard_limit_bytes(), gauge.used_bytes());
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
