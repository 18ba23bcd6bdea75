//! The snapshotter: writes this server's snapshots, and stores those that a leader sends (§7).
//!
//! Both take seconds for a large store, while the applier only makes a copy-on-write view. A full
//! disk or a damaged snapshot is not fatal here: without a new snapshot the log just stays longer.
//! A failed write or sync ends the server, as it does everywhere (`storage/disk/failure.rs`).

use std::sync::atomic::Ordering;
use std::thread;
use std::time::{Duration, Instant};

use crate::kv::StateMachine;
use crate::node::context::Node;
use crate::node::notifier::Wakeups;
use crate::node::services::memory::loading;
use crate::node::snapshots::files::SnapshotFiles;
use crate::node::snapshots::incoming::{Incoming, Received, receive};
use crate::raft::quorum::Membership;
use crate::raft::types::SnapshotId;
use crate::raft::{SnapshotTransferId, SnapshotWork};
use crate::server::{Server, StoreStats};
use crate::storage::disk::RealDisk;
use crate::storage::snapshot::{Receiver, Snapshots, Writer};
use crate::storage::state_file;

/// How often to check, during a transfer, whether the leader has abandoned it.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How often a complete snapshot checks whether the applier has caught up.
const APPLIER_INTERVAL: Duration = Duration::from_millis(10);

/// The only owner of the snapshot directory.
struct Snapshotter<'a> {
    node: &'a Node,
    snapshots: Snapshots<RealDisk>,
}

/// `wakeups` reports a state to write or a chunk to store.
pub fn run(node: &Node, snapshots: Snapshots<RealDisk>, wakeups: &Wakeups) {
    let snapshotter = Snapshotter { node, snapshots };
    let mut incoming = None;
    loop {
        snapshotter.discard_if_abandoned(&mut incoming);
        if let Some((id, state)) = node.snapshot_handoff.take_to_write() {
            snapshotter.save(id, state);
        } else if let Some(work) = node.server.update(Server::take_snapshot_work) {
            snapshotter.receive(work, &mut incoming);
        } else if incoming.is_some() {
            wakeups.wait_timeout(CHECK_INTERVAL);
        } else {
            wakeups.wait();
        }
    }
}

impl Snapshotter<'_> {
    fn save(&self, id: SnapshotId, mut state: StateMachine) {
        let node = self.node;
        let start = Instant::now();
        let members = node.server.read(|server| {
            server.raft().snapshots().membership_being_written().servers().collect::<Vec<_>>()
        });
        let pacing = &node.memory.pacing;
        let total_bytes = StoreStats::of(&state).snapshot_bytes();
        let report =
            |bytes| pacing.percent.store(100 * bytes / total_bytes.max(1), Ordering::Relaxed);
        state.keep_only_for_snapshot();
        let written =
            state_file::write(&self.snapshots, &node.config.cluster, members, id, &state, &report);
        drop(state);
        let saved = written.and_then(Writer::finish);
        node.memory.gauge.snapshots.end();
        match saved {
            Ok(file) => {
                let keys = file.header().keys;
                let ms = start.elapsed().as_millis();
                log::debug!("wrote snapshot={id} keys={keys} ms={ms}");
                node.server.measurements.snapshot.record(start.elapsed(), 1);
                node.snapshot_files.add(file.clone());
                let in_use = node.server.update(|server| {
                    server.snapshot_saved(id, file.length_bytes());
                    server.raft().snapshots_in_use()
                });
                pacing.finish_snapshot();
                self.compact(&in_use);
            }
            Err(error) => {
                self.fail(format!("no snapshot={id}; the log is kept until one succeeds: {error}"));
                node.server.update(|server| server.snapshot_failed(id));
                pacing.finish_snapshot();
                node.snapshot_files.record_failure();
                node.server.measurements.snapshot_failures.fetch_add(1, Ordering::Relaxed);
            }
        }
    }

    fn receive(&self, work: SnapshotWork, incoming: &mut Incoming<RealDisk>) {
        let (transfer, received) = receive(&self.snapshots, incoming, work);
        match received {
            Received::Stored(bytes) => {
                self.node.server.update(|server| server.snapshot_stored(transfer, bytes));
            }
            Received::Complete(file) => self.install(transfer, file),
            Received::NoFile => self.refuse(transfer),
            Received::Failed(reason) => {
                self.fail(reason);
                self.refuse(transfer);
            }
        }
    }

    /// Verifies the complete file, makes it durable, and builds its state if there is memory for
    /// it.
    fn install(&self, transfer: SnapshotTransferId, file: Receiver<RealDisk>) {
        self.await_applier(file.stored_bytes());
        let node = self.node;
        let id = file.id();
        let start = Instant::now();
        let gauge = &node.memory.gauge;
        gauge.snapshots.begin(gauge);
        let loaded = file.finish_if(|file| loading::load_or_verify(node, file));
        gauge.snapshots.end();

        let (file, state) = match loaded {
            Ok(installed) => installed,
            Err(error) => {
                self.fail(format!("cannot install the leader's snapshot={id}: {error}"));
                return self.refuse(transfer);
            }
        };
        let keys = file.header().keys;
        let ms = start.elapsed().as_millis();
        log::debug!("verified snapshot={id} keys={keys} ms={ms}");
        node.snapshot_files.add(file.clone());
        let is_loaded = state.is_some();
        state.into_iter().for_each(|state| node.snapshot_handoff.put_restored(id, state));
        let members = Membership::new(file.header().membership.iter().copied());
        let (is_needed, in_use) = node.server.update(|server| {
            let is_needed = server.snapshot_installed(transfer, id, members, file.length_bytes());
            if is_needed && !is_loaded {
                node.snapshot_handoff
                    .put_unloaded(id, Box::new(move |it| loading::load(it, &file)));
            }
            (is_needed, server.raft().snapshots_in_use())
        });
        if is_loaded && !is_needed {
            node.snapshot_handoff.discard_restored(id);
        }
        self.compact(&in_use);
    }

    /// The applier may itself wait for a state to be written, so those are written meanwhile.
    fn await_applier(&self, file_bytes: u64) {
        while loading::must_await_applier(self.node, file_bytes) {
            match self.node.snapshot_handoff.take_to_write() {
                Some((id, state)) => self.save(id, state),
                None => thread::sleep(APPLIER_INTERVAL),
            }
        }
    }

    /// The failure becomes a problem, unless the next attempt succeeds at once.
    fn fail(&self, reason: String) {
        log::info!("{reason}");
        self.node.snapshot_files.set_failure(reason);
    }

    fn refuse(&self, transfer: SnapshotTransferId) {
        self.node.server.update(|server| server.snapshot_refused(transfer));
    }

    /// Removes a partial file that no leader is sending any more: our own next snapshot may need
    /// the space.
    fn discard_if_abandoned(&self, incoming: &mut Incoming<RealDisk>) {
        let is_abandoned = |server: &Server| server.raft().snapshots().incoming().is_none();
        if let Some((_, file)) = incoming.take_if(|_| self.node.server.read(is_abandoned)) {
            log::info!("the transfer of snapshot={} was abandoned", file.id());
            file.abandon();
        }
    }

    /// Frees what a new snapshot has made obsolete: journal segments and older snapshots.
    fn compact(&self, in_use: &[SnapshotId]) {
        // First, because removing snapshots is slow.
        self.node.server.channels.log_writer.notify();
        remove_old_snapshots(&self.snapshots, &self.node.snapshot_files, in_use);
    }
}

fn remove_old_snapshots(
    snapshots: &Snapshots<RealDisk>,
    files: &SnapshotFiles,
    in_use: &[SnapshotId],
) {
    files.keep_only(in_use);
    let Some(newest) = files.newest() else { return };
    if let Err(error) = snapshots.keep_only(&newest) {
        log::error!("cannot remove older snapshots: {error}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::types::{EntryId, Index, ServerId, Term};
    use crate::storage::snapshot::{Options, file_name};

    /// A leader's snapshot can be installed while an older state of ours still waits to be written.
    #[test]
    fn a_snapshot_that_is_obsolete_when_finished_is_removed() {
        let data = tempfile::tempdir().expect("a temporary directory");
        let disk = RealDisk::open(data.path()).expect("the directory exists");
        let (snapshots, _) = Snapshots::open(disk, Options::new("c".to_owned())).expect("empty");
        let files = SnapshotFiles::default();
        let ids = [2, 1].map(|index| {
            let last = EntryId { index: Index(index), term: Term(1) };
            let id = SnapshotId { last, ..SnapshotId::NONE };
            let mut state = StateMachine::default();
            (1..=index).for_each(|index| state.apply_leader_entry(index, 0, None, &mut Vec::new()));
            let file = state_file::save(&snapshots, "c", vec![ServerId(1)], id, &state);
            files.add(file.expect("the disk works"));
            id
        });
        remove_old_snapshots(&snapshots, &files, &ids[..1]);
        assert_eq!(ids.map(|id| data.path().join(file_name(id.last)).exists()), [true, false]);
    }
}
