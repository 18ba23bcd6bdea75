//! Replacing a server that was lost at version 1, and upgrading beside a read replica.

use crate::kv::cluster::ClusterVersion;
use crate::server::Admission;

use super::{Cluster, SILENCE_TICKS, add, cluster_at, join};

/// At version 1, the replicated state has no trace of the lost server.
#[test]
fn a_member_that_was_lost_at_version_1_is_replaced_under_a_new_id() {
    let mut cluster = cluster_at(3, ClusterVersion::V1);
    cluster.destroy(3);
    (1..=2).for_each(|id| cluster.upgrade(id, ClusterVersion::LATEST));
    cluster.run(SILENCE_TICKS);
    assert_eq!(cluster.admit(&join(3, 30)), Ok(1003));
    cluster.start_empty(1003, 30);
    cluster.await_member(1003);
}

/// Upgrades the voters of a cluster whose read replica, n4, keeps its old binary.
fn upgraded_beside_old_replica(size: u32) -> Cluster {
    let mut cluster = cluster_at(size, ClusterVersion::OLDEST_SERVED);
    assert_eq!(cluster.admit(&Admission { is_read_replica: true, ..add(4, "host4") }), Ok(4));
    assert_eq!(cluster.admit(&Admission { is_claim_only: true, ..join(4, 40) }), Ok(4));
    cluster.join(4, 40, ClusterVersion::OLDEST_SERVED);
    cluster.run_until("the replica has joined", |it| it.server(4).has_joined());
    for id in 1..=size {
        cluster.host(id).version = ClusterVersion::LATEST;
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
        assert_eq!(cluster.leader().required_version(), ClusterVersion::OLDEST_SERVED);
        cluster.upgrade(4, ClusterVersion::LATEST);
        cluster.run_until("the version rises", |cluster| {
            cluster.server(4).cluster().version() == ClusterVersion::LATEST
        });
    }
}

#[test]
fn the_version_does_not_wait_for_a_read_replica_that_is_down() {
    let mut cluster = upgraded_beside_old_replica(3);
    cluster.stop(4);
    cluster.run(2 * SILENCE_TICKS);
    assert_eq!(cluster.leader().cluster().version(), ClusterVersion::LATEST);
}
