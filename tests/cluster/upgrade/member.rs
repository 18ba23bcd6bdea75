//! The membership commands against servers of the released version.

use super::mixed::MixedCluster;
use crate::support::{run, says};

#[test]
#[ignore = "needs the released binary in RAFT_TEST_OLD_BINARY; .ci/soak upgrade builds it"]
fn a_cluster_of_old_servers_can_be_listed_and_shrunk_but_not_grown() {
    let old_binary = std::env::var_os("RAFT_TEST_OLD_BINARY");
    let mixed = MixedCluster::start(old_binary.expect("RAFT_TEST_OLD_BINARY is set").into());
    let cluster = &mixed.cluster;
    run(cluster, "leader transfer 1", 0);
    let follower = format!("--server {}", cluster.address(2));
    says(cluster, &format!("member list {follower}"), 0, "n1      leader");
    says(cluster, "member add 4", 10, "needs cluster version 6");
    says(cluster, "member remove 1", 0, "the voters are n2 n3");
    says(cluster, "member remove 1", 0, "nothing to remove");
}
