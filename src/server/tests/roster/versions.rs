//! Replacing a server that keeps the cluster at version 1.

use crate::kv::cluster::ClusterVersion;
use crate::raft::types::ServerId;
use crate::server::AdmissionError;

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
