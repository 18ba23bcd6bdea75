//! A server's disk, which is just what recovery would return.

use raft_server::raft::durability::Write;
use raft_server::raft::types::SnapshotId;
use raft_server::raft::{Raft, Recovered, SnapshotWork};

/// The length of each snapshot: three chunks.
pub const SNAPSHOT_BYTES: u64 = 2500;

/// Does the snapshot worker's tasks immediately.
pub fn work_on_snapshot(raft: &mut Raft, disk: &mut Recovered) {
    while let Some(work) = raft.take_snapshot_work() {
        match work {
            SnapshotWork::Store { transfer, offset_bytes, parts, .. } => {
                let length: usize = parts.iter().map(|part| part.0.len()).sum();
                raft.snapshot_stored(transfer, offset_bytes + length as u64);
            }
            SnapshotWork::Install { transfer, snapshot } => {
                disk.begin_after(snapshot);
                let members = raft.membership().clone(); // no script with a snapshot changes it
                raft.snapshot_installed(transfer, snapshot, members, SNAPSHOT_BYTES);
            }
        }
    }
}

/// Mirrors recovery: after a snapshot, only the later entries of a matching log are kept.
pub trait Disk {
    fn begin_after(&mut self, snapshot: SnapshotId);
}

impl Disk for Recovered {
    fn begin_after(&mut self, snapshot: SnapshotId) {
        let agrees = self.entries.iter().any(|entry| entry.id == snapshot.last);
        self.entries.retain(|entry| agrees && entry.id.index > snapshot.last.index);
        self.snapshot = snapshot;
        self.snapshot_bytes = SNAPSHOT_BYTES;
    }
}

/// On disk, an entry replaces the one at its index and all after it.
pub fn persist(raft: &mut Raft, disk: &mut Recovered, write: Write) {
    disk.hard_state = write.hard_state.unwrap_or(disk.hard_state);
    if let Some(base) = write.base {
        disk.entries.retain(|_| false);
        assert_eq!(disk.snapshot, base, "a durable entry");
    }
    if let Some(first) = write.entries.first() {
        disk.entries.retain(|entry| entry.id.index < first.id.index);
    }
    disk.entries.extend(write.entries);
    raft.persisted(write.ticket);
}
