//! Stores the chunks of a leader's snapshot (§7). The snapshotter and the simulator both run this.

use crate::raft::{SnapshotTransferId, SnapshotWork};
use crate::storage::disk::Disk;
use crate::storage::snapshot::{Receiver, Snapshots};

/// A snapshot that is being received.
pub type Incoming<D> = Option<(SnapshotTransferId, Receiver<D>)>;

/// How far a transfer has come.
pub enum Received<D: Disk> {
    /// The file now has this many bytes.
    Stored(u64),
    /// The caller must verify and install the file.
    Complete(Receiver<D>),
    /// The transfer's earlier chunks have been discarded.
    NoFile,
    Failed(String),
}

/// Does the core's `work`. The caller reports the result to the core.
pub fn receive<D: Disk>(
    snapshots: &Snapshots<D>,
    incoming: &mut Incoming<D>,
    work: SnapshotWork,
) -> (SnapshotTransferId, Received<D>) {
    let (SnapshotWork::Store { transfer, .. } | SnapshotWork::Install { transfer, .. }) = work;
    let mut file = incoming.take().filter(|(id, _)| *id == transfer).map(|(_, file)| file);
    let SnapshotWork::Store { snapshot, total_bytes, offset_bytes, parts, .. } = work else {
        return (transfer, file.map_or(Received::NoFile, Received::Complete));
    };
    let failed = |reason| (transfer, Received::Failed(reason));
    if offset_bytes == 0 {
        log::info!("receiving snapshot={snapshot} bytes={total_bytes}");
        match snapshots.receive(snapshot, total_bytes) {
            Ok(new) => file = Some(new),
            Err(error) => return failed(format!("cannot receive snapshot={snapshot}: {error}")),
        }
    }
    let Some(mut file) = file else { return (transfer, Received::NoFile) };
    match file.store_all(offset_bytes, &parts) {
        Ok(bytes) => {
            *incoming = Some((transfer, file));
            (transfer, Received::Stored(bytes))
        }
        Err(error) => failed(format!("cannot store a chunk of snapshot={snapshot}: {error}")),
    }
}
