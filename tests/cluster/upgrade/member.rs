//! The membership commands against servers of the released version.

use super::mixed::MixedCluster;
use crate::support::{releases, run, says};

#[test]
#[ignore = "release: needs the released binaries"]
fn a_cluster_of_old_servers_can_be_listed_and_shrunk_but_not_grown() {
    let mixed = MixedCluster::start(releases().remove(0).binary);
    let cluster = &mixed.cluster;
    run(cluster, "leader transfer 1", 0);
    let follower = format!("--server {}", cluster.address(2));
    says(cluster, &format!("member list {follower}"), 0, "n1      leader");
    says(cluster, "member add 4", 10, "needs cluster version 6");
    says(cluster, "member remove 1", 0, "the voters are n2 n3");
    says(cluster, "member remove 1", 0, "nothing to remove");
}
