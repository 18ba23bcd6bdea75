//! Replacing a server that keeps the cluster at version 1, and upgrading beside a read replica.

use crate::kv::cluster::ClusterVersion;
use crate::raft::types::ServerId;
use crate::server::{Admission, AdmissionError};

use super::{Cluster, SILENCE_TICKS, add, cluster_at, join, replace};

/// A cluster that has lost these servers, and whose others were upgraded afterwards.
fn upgraded(size: u32, lost: &[u32]) -> Cluster {
    let mut cluster = cluster_at(size, ClusterVersion::V1);
    lost.iter().for_each(|&id| cluster.destroy(id));
    for id in (1..=size).filter(|id| !lost.contains(id)) {
        cluster.upgrade(id, ClusterVersion::V6);
    }
    cluster.run(SILENCE_TICKS);
    assert_eq!(cluster.leader().cluster().version(), ClusterVersion::V1);
    cluster
}

/// At version 1, the replicated state has no trace of the lost server.
#[test]
fn a_dead_member_is_replaced_under_a_new_id_at_version_1() {
    let mut cluster = upgraded(3, &[3]);
    assert_eq!(cluster.admit(&add(4, "host4")), Err(AdmissionError::Down(ServerId(3))));
    assert_eq!(cluster.admit(&join(3, 30)), Ok(1003));
    cluster.start_empty(1003, 30);
    cluster.await_member(1003);
    assert_eq!(cluster.leader().cluster().version(), ClusterVersion::V6);
}

#[test]
fn nothing_is_removed_while_another_member_is_too_old() {
    let mut cluster = cluster_at(3, ClusterVersion::V1);
    cluster.destroy(3);
    cluster.run(SILENCE_TICKS);
    for id in [1, 2] {
        let too_old = AdmissionError::TooOld { server: ServerId(id), version: ClusterVersion::V1 };
        assert_eq!(cluster.admit(&join(3, 30)), Err(too_old));
        cluster.upgrade(id, ClusterVersion::V6);
    }
    assert_eq!(cluster.admit(&join(3, 30)), Ok(1003));
}

/// Each of the two keeps the version from rising, so neither may wait for the other.
#[test]
fn two_servers_with_empty_disks_both_rejoin_but_an_operator_is_refused() {
    let mut cluster = upgraded(5, &[4, 5]);
    assert_eq!(cluster.admit(&replace(4)), Err(AdmissionError::Down(ServerId(5))));
    assert_eq!(cluster.admit(&join(4, 40)), Err(AdmissionError::Down(ServerId(5))));
    assert_eq!(cluster.voters(), [1, 2, 3, 5]);
    assert_eq!(cluster.admit(&join(5, 50)), Ok(1005));
    assert_eq!(cluster.admit(&join(4, 40)), Ok(1004));
}

/// Upgrades the voters of a cluster whose read replica, n4, keeps its old binary.
fn upgraded_beside_old_replica(size: u32) -> Cluster {
    let mut cluster = cluster_at(size, ClusterVersion::V8);
    assert_eq!(cluster.admit(&Admission { is_read_replica: true, ..add(4, "host4") }), Ok(4));
    assert_eq!(cluster.admit(&Admission { is_claim_only: true, ..join(4, 40) }), Ok(4));
    cluster.join(4, 40, ClusterVersion::V8);
    cluster.run_until("the replica has joined", |it| it.server(4).has_joined());
    for id in 1..=size {
        cluster.host(id).version = ClusterVersion::V9;
        cluster.restart(id);
        cluster.run(2 * SILENCE_TICKS);
    }
    cluster
}

/// A single voter leads again before it has applied the roster.
#[test]
fn the_version_waits_for_a_running_read_replica() {
    for size in [1, 3] {
        let mut cluster = upgraded_beside_old_replica(size);
        assert_eq!(cluster.leader().required_version(), ClusterVersion::V8);
        cluster.upgrade(4, ClusterVersion::V9);
        cluster.run_until("the version rises", |it| {
            it.server(4).cluster().version() == ClusterVersion::V9
        });
    }
}

#[test]
fn the_version_does_not_wait_for_a_read_replica_that_is_down() {
    let mut cluster = upgraded_beside_old_replica(3);
    cluster.stop(4);
    cluster.run(2 * SILENCE_TICKS);
    assert_eq!(cluster.leader().cluster().version(), ClusterVersion::V9);
}
