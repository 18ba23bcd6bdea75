//! Stores a snapshot that arrives from the leader in chunks (Figure 13).

use super::error::SnapshotError;
use super::file::SnapshotFile;
use super::temporary::{TemporaryFile, no_validation};
use crate::raft::types::{Bytes, SnapshotId};
use crate::storage::disk::Disk;

/// A snapshot that is being received. The result is an exact copy of the leader's file.
#[derive(Debug)]
pub struct Receiver<D: Disk> {
    pub(super) temporary: TemporaryFile<D>,
    pub(super) id: SnapshotId,
    pub(super) cluster_id: String,
    pub(super) total_bytes: u64,
}

impl<D: Disk> Receiver<D> {
    /// The id of the expected snapshot.
    pub fn id(&self) -> SnapshotId {
        self.id
    }

    /// The bytes stored so far, which is the offset of the next chunk.
    pub fn stored_bytes(&self) -> u64 {
        self.temporary.length_bytes()
    }

    /// Appends a chunk. One that is out of order is refused with `Misplaced`, which changes
    /// nothing. After any other error the file is removed and the receiver is unusable.
    pub fn store(&mut self, offset_bytes: u64, bytes: &[u8]) -> Result<(), SnapshotError> {
        let stored_bytes = self.temporary.length_bytes();
        let total_bytes = self.total_bytes;
        let left = total_bytes.saturating_sub(stored_bytes);
        if offset_bytes != stored_bytes || bytes.len() as u64 > left {
            let length_bytes = bytes.len();
            return Err(SnapshotError::Misplaced {
                offset_bytes,
                length_bytes,
                stored_bytes,
                total_bytes,
            });
        }
        self.temporary.append(bytes)
    }

    /// Stores consecutive chunks, and returns the offset after them.
    pub(crate) fn store_all(
        &mut self,
        mut at: u64,
        chunks: &[Bytes],
    ) -> Result<u64, SnapshotError> {
        for chunk in chunks {
            self.store(at, &chunk.0)?;
            at += chunk.0.len() as u64;
        }
        Ok(at)
    }

    /// Syncs, verifies and renames the file. After `Ok`, no crash can lose the snapshot. Missing
    /// bytes are reported as `Damaged`.
    pub fn finish(self) -> Result<SnapshotFile<D>, SnapshotError> {
        let (file, ()) = self.finish_if(no_validation)?;
        Ok(file)
    }

    /// Like `finish`, but renames the file only if `build` can load a state from it. Startup picks
    /// the newest file with valid checksums, so an unloadable one (from a leader with corrupt
    /// memory, say) would keep a healthy server from starting.
    pub fn finish_if<T, E: From<SnapshotError>>(
        self,
        build: impl FnOnce(&SnapshotFile<D>) -> Result<T, E>,
    ) -> Result<(SnapshotFile<D>, T), E> {
        self.temporary.publish(self.id, &self.cluster_id, build)
    }

    /// Removes the unfinished file.
    pub fn abandon(mut self) {
        self.temporary.discard();
    }
}
