//! A server's snapshotter, as events. It takes a job, and after a random delay performs it with
//! the real snapshot code.
//!
//! If the server crashes in between, the job runs up to a random disk operation, and `Disk::crash`
//! decides how much of that survives.

use super::files::Directory;
use super::host::Process;
use super::queue::Event;
use super::{CLUSTER, World};
use crate::kv::StateMachine;
use crate::node::simulated::{Incoming, Received, receive};
use crate::raft::message::Message;
use crate::raft::quorum::Membership;
use crate::raft::types::{Bytes, SnapshotId};
use crate::raft::{SnapshotTransferId, SnapshotWork};
use crate::server::gateway::message::MessageBatch;
use crate::sim::base::{CheckResult, Feature, HostId, ensure, id_of};
use crate::storage::snapshot::{Receiver, SnapshotError, SnapshotFile, Snapshots};
use crate::storage::state_file::{self, StateFileError};

/// One server's snapshotter.
#[derive(Debug)]
pub struct Snapshotter {
    snapshots: Snapshots<Directory>,
    /// Open snapshots that the core may still send.
    files: Vec<SnapshotFile<Directory>>,
    receiving: Incoming<Directory>,
    job: Option<Job>,
}

#[derive(Debug)]
enum Job {
    Save(SnapshotId, Box<StateMachine>),
    Work(SnapshotWork),
}

impl Snapshotter {
    pub(super) fn new(
        snapshots: Snapshots<Directory>,
        newest: Option<SnapshotFile<Directory>>,
    ) -> Snapshotter {
        let files = newest.into_iter().collect();
        Snapshotter { snapshots, files, receiving: None, job: None }
    }

    /// Reads the data of every InstallSnapshot in `outgoing` from its file.
    pub(super) fn read_chunks(&self, outgoing: &mut MessageBatch) {
        for message in &mut outgoing.raft {
            let Message::InstallSnapshot(chunk) = message else { continue };
            let mut files = self.files.iter();
            let file = files.find(|file| file.id() == chunk.snapshot);
            let file = file.expect("a snapshot that is being sent is kept open");
            let length = chunk.length_bytes as usize;
            let bytes = file.chunk(chunk.offset_bytes, length).expect("a sent file can be read");
            assert_eq!(bytes.len(), length, "a chunk is within its file");
            chunk.data = Bytes(bytes.into());
        }
    }

    /// Runs the current job during a crash, on a disk that is set to fail partway.
    pub(super) fn interrupt(mut self, members: &Membership) {
        match self.job.take() {
            Some(Job::Save(id, state)) => drop(save(&self.snapshots, members, id, &state)),
            Some(Job::Work(SnapshotWork::Store { offset_bytes, parts, .. })) => {
                if let Some((_, receiver)) = &mut self.receiving {
                    let _may_fail = receiver.store_all(offset_bytes, &parts);
                }
            }
            Some(Job::Work(SnapshotWork::Install { .. })) => {
                if let Some((_, receiver)) = self.receiving.take() {
                    drop(state_file::install(receiver));
                }
            }
            None => {}
        }
    }
}

impl World {
    /// Gives an idle snapshotter its next job. Returns whether there was one.
    pub(super) fn start_snapshot_job(&mut self, host: HostId) -> bool {
        let duration_max = self.plan.snapshot_max;
        let process = self.process(host);
        if process.snapshotter.job.is_some() {
            return false;
        }
        let frozen = process
            .node
            .handoff()
            .take_to_write()
            .map(|(id, state)| Job::Save(id, Box::new(state)));
        let job = frozen.or_else(|| process.server.take_snapshot_work().map(Job::Work));
        let Some(job) = job else { return false };
        process.snapshotter.job = Some(job);
        let at = self.now + self.random.between(1, duration_max);
        self.queue.push(at, Event::Snapshot(host, self.host(host).incarnation));
        true
    }

    /// The current job is due: performs it and reports the result to the server.
    pub(super) fn finish_snapshot_job(&mut self, host: HostId) -> CheckResult {
        self.advance_clock(host);
        let job = self.process(host).snapshotter.job.take().expect("a job was started");
        match job {
            Job::Save(id, state) => self.save_snapshot(host, id, &state)?,
            Job::Work(work) => self.receive_snapshot(host, work)?,
        }
        self.finish_step(host)
    }

    fn save_snapshot(&mut self, host: HostId, id: SnapshotId, state: &StateMachine) -> CheckResult {
        self.safety.check_state(host, state)?;
        self.check_snapshot_format(host, state)?;
        let Process { server, snapshotter, node, .. } = self.process(host);
        node.end_snapshot();
        let members = server.raft().snapshots().membership_being_written();
        match save(&snapshotter.snapshots, members, id, state) {
            Ok(file) => {
                self.trace(|| format!("{} saves snapshot {id}", id_of(host)));
                self.stats.snapshots += 1;
                self.memberships.check_snapshot(id_of(host), id.last, &file.header().membership)?;
                let bytes = file.length_bytes();
                self.server(host).snapshot_saved(id, bytes);
                self.publish_snapshot(host, file);
            }
            Err(_) => self.server(host).snapshot_failed(id),
        }
        Ok(())
    }

    fn receive_snapshot(&mut self, host: HostId, work: SnapshotWork) -> CheckResult {
        let Process { server, snapshotter, .. } = self.process(host);
        match receive(&snapshotter.snapshots, &mut snapshotter.receiving, work) {
            (transfer, Received::Stored(bytes)) => server.snapshot_stored(transfer, bytes),
            (transfer, Received::Complete(file)) => self.install_snapshot(host, transfer, file)?,
            (transfer, Received::NoFile | Received::Failed(_)) => server.snapshot_refused(transfer),
        }
        Ok(())
    }

    fn install_snapshot(
        &mut self,
        host: HostId,
        transfer: SnapshotTransferId,
        receiver: Receiver<Directory>,
    ) -> CheckResult {
        let id = receiver.id();
        let (file, state) = match state_file::install(receiver) {
            Ok(installed) => installed,
            Err(StateFileError::File(SnapshotError::Io { .. })) => {
                self.server(host).snapshot_refused(transfer);
                return Ok(());
            }
            Err(error) => {
                return ensure(false, "A received snapshot is intact", || {
                    format!("{}: {error}", id_of(host))
                });
            }
        };
        self.safety.check_state(host, &state)?;
        self.check_snapshot_format(host, &state)?;
        self.trace(|| format!("{} installs snapshot {id}", id_of(host)));
        self.stats.installs += 1;
        self.coverage.exercise(Feature::Snapshots);
        self.memberships.check_snapshot(id_of(host), id.last, &file.header().membership)?;
        let bytes = file.length_bytes();
        let is_beside = self.loads_beside(host);
        let process = self.process(host);
        let members = Membership::new(file.header().membership.iter().copied());
        let log = process.server.raft().log();
        let matches = log.term_at(id.last.index) == Some(id.last.term);
        let expected_last = if matches { log.last() } else { id.last };
        if process.server.snapshot_installed(transfer, id, members, bytes) {
            process.memory.has_second_state |= is_beside;
            match is_beside {
                true => process.node.handoff().put_restored(id, state),
                false => {
                    process.node.handoff().put_unloaded(id, Box::new(move |_| Ok(state.clone())))
                }
            }
            let last = process.server.raft().log().last();
            ensure(
                last == expected_last,
                "A snapshot keeps exactly a log that matches it",
                || format!("after snapshot {id}, the log of {} ends at {last}", id_of(host)),
            )?;
            self.memberships.on_restore(host);
        } else if is_beside {
            process.node.handoff().put_restored(id, state);
            process.node.handoff().discard_restored(id);
        }
        self.publish_snapshot(host, file);
        Ok(())
    }

    /// A new snapshot is durable, so older snapshots and the log before it can be removed.
    fn publish_snapshot(&mut self, host: HostId, file: SnapshotFile<Directory>) {
        let machine = &mut self.hosts[usize::from(host)];
        let process = machine.process.as_mut().expect("the server is running");
        let in_use = process.server.raft().snapshots_in_use();
        machine.disk.published(file.id());
        let _may_fail = process.snapshotter.snapshots.keep_only(&file);
        process.snapshotter.files.push(file);
        process.snapshotter.files.retain(|file| in_use.contains(&file.id()));
    }
}

fn save(
    snapshots: &Snapshots<Directory>,
    members: &Membership,
    id: SnapshotId,
    state: &StateMachine,
) -> Result<SnapshotFile<Directory>, state_file::StateFileError> {
    state_file::save(snapshots, CLUSTER, members.servers().collect(), id, state)
}
