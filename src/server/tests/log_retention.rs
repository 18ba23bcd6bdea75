//! A leader with memory to spare keeps more of its log. The options of these servers keep none.

use super::cluster::{Cluster, Host, Setup};
use super::support::{ALICE, execute, increment};
use crate::kv::StateMachine;
use crate::raft::SnapshotWork;
use crate::raft::types::SnapshotId;
use crate::server::gateway::Slot;
use crate::server::{LocalHandoff, LogRetention};

const FOLLOWER: u32 = 3;
const SNAPSHOT_BYTES: u64 = 10;
const WHOLE_LOG_BYTES: u64 = 1 << 20;

type Snapshot = (SnapshotId, StateMachine);

fn write_and_take_snapshot(cluster: &mut Cluster) -> Snapshot {
    for _ in 0..3 {
        let slot = Slot(cluster.next_number());
        cluster.leader().submit_requests([(ALICE, slot, increment())]);
        cluster.run(3);
    }
    let Host { server, machine, .. } = cluster.host(1);
    let mut handoff = LocalHandoff::default();
    server.request_snapshot();
    execute(server, machine, &mut handoff);
    let (snapshot, state) = handoff.frozen.expect("a snapshot was requested");
    server.snapshot_saved(snapshot, SNAPSHOT_BYTES);
    (snapshot, state)
}

/// Does one job of the snapshot worker, if there is any. Returns whether it installed a snapshot.
fn run_snapshot_worker(host: &mut Host, snapshots: &[Snapshot]) -> bool {
    let Host { server, machine, .. } = host;
    match server.take_snapshot_work() {
        Some(SnapshotWork::Store { transfer, .. }) => {
            server.snapshot_stored(transfer, SNAPSHOT_BYTES);
            false
        }
        Some(SnapshotWork::Install { transfer, snapshot }) => {
            let membership = server.raft().membership().clone();
            assert!(server.snapshot_installed(transfer, snapshot, membership, SNAPSHOT_BYTES));
            let mut handoff = LocalHandoff { frozen: None, restored: snapshots.to_vec() };
            execute(server, machine, &mut handoff);
            true
        }
        None => false,
    }
}

/// The leader takes a snapshot while the follower is down, and another before the follower's
/// snapshot worker has run.
fn snapshots_to_catch_up(tail_bytes: u64, catch_up_bytes: u64) -> usize {
    let mut cluster = Cluster::new(Setup::default());
    cluster.leader().set_log_retention(LogRetention { tail_bytes, catch_up_bytes, lag_bytes: 0 });
    cluster.stop(FOLLOWER);
    let first = write_and_take_snapshot(&mut cluster);
    cluster.reconnect(FOLLOWER);
    cluster.run(5);
    let snapshots = [first, write_and_take_snapshot(&mut cluster)];
    let mut installed = 0;
    cluster.run_until("the follower catches up", |cluster| {
        installed += usize::from(run_snapshot_worker(cluster.host(FOLLOWER), &snapshots));
        cluster.machine(FOLLOWER).applied_index() == cluster.machine(1).applied_index()
    });
    assert_eq!(cluster.machine(FOLLOWER).state_hash(), cluster.machine(1).state_hash());
    installed
}

#[test]
fn keeping_the_log_during_a_transfer_avoids_a_second_snapshot() {
    assert_eq!([0, 1, WHOLE_LOG_BYTES].map(|bytes| snapshots_to_catch_up(0, bytes)), [2, 2, 1]);
}

#[test]
fn a_longer_tail_lets_a_follower_catch_up_without_a_snapshot() {
    assert_eq!([0, WHOLE_LOG_BYTES].map(|bytes| snapshots_to_catch_up(bytes, 0)), [2, 0]);
}
