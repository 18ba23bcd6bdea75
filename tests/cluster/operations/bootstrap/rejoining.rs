//! An empty server of a running cluster joins under a new id.

use super::{
    TIMEOUT, assert_no_warning, bootstrap, server_id, start_with_file, wait_for_voters, wipe,
    write_and_check,
};
use crate::support::{Cluster, wait_for};

#[test]
#[ignore = "slow: each replacement waits for the former server to be silent"]
fn a_place_is_wiped_twice_and_then_two_of_five_at_once() {
    let cluster = Cluster::start(5);
    let mut keys = Vec::new();
    let mut servers = [1, 2, 3, 4, 5];
    let follower = cluster.follower();
    for places in [&[follower][..], &[follower], &[follower % 5 + 1, (follower + 1) % 5 + 1]] {
        write_and_check(&cluster, 5, &mut keys);
        places.iter().for_each(|place| wipe(&cluster, *place));
        for &place in places {
            bootstrap(&cluster, place);
            servers[place - 1] += 1000;
        }
        wait_for_voters(&cluster, &servers);
    }
    write_and_check(&cluster, 5, &mut keys);
}

#[test]
#[ignore = "slow: waits for the former server to be silent"]
fn a_frozen_server_does_not_hold_up_a_replacement() {
    let cluster = Cluster::start(5);
    let mut keys = Vec::new();
    write_and_check(&cluster, 5, &mut keys);
    wait_for("cluster version 10", TIMEOUT, || {
        cluster.client(1).retry("STATUS").contains("cluster_version: 10").then_some(())
    });
    cluster.pause(5);
    wipe(&cluster, 2);
    bootstrap(&cluster, 2);
    cluster.wait_for_log(2, "as server=n1002");
    cluster.resume(5);
    wait_for_voters(&cluster, &[1, 1002, 3, 4, 5]);
    write_and_check(&cluster, 5, &mut keys);
}

#[test]
#[ignore = "slow: waits for the reminder in the log"]
fn a_duplicate_of_a_running_server_displaces_nobody() {
    let cluster = Cluster::prepare(4);
    cluster.list_servers(1..=3);
    (1..=3).for_each(|place| bootstrap(&cluster, place));
    wait_for_voters(&cluster, &[1, 2, 3]);
    // A server does not ask its own place, so a duplicate of the leader would never get this far.
    let place = cluster.follower();
    let mut duplicate = cluster.command("serve", place, &cluster.data(4));
    duplicate.args(["--bootstrap", "--client-listen", &cluster.address(4)]);
    duplicate.args(["--peer-listen", &cluster.peer_address(4)]);
    cluster.spawn(4, duplicate);
    let refusal = format!("n{place} is running and responding");
    wait_for("a reminder", TIMEOUT, || {
        (cluster.log_text(4).matches(&refusal).count() > 1).then_some(())
    });
    assert_eq!(server_id(&cluster, 4), None);
    wait_for_voters(&cluster, &[1, 2, 3]);
}

#[test]
#[ignore = "slow: waits before founding"]
fn a_longer_file_on_the_new_hosts_grows_a_cluster_from_one_server_to_three() {
    let cluster = Cluster::prepare(3);
    let mut keys = Vec::new();
    let longer = cluster.list_servers(1..=1);
    bootstrap(&cluster, 1);
    write_and_check(&cluster, 1, &mut keys);
    [2, 3].into_iter().for_each(|place| start_with_file(&cluster, place, &longer, "--bootstrap"));
    wait_for_voters(&cluster, &[1, 2, 3]);
    write_and_check(&cluster, 3, &mut keys);
    (1..=3).for_each(|place| assert_no_warning(&cluster.log_text(place)));

    // The first host's file still has only itself, so it must find the others by their dials.
    wipe(&cluster, 1);
    bootstrap(&cluster, 1);
    wait_for_voters(&cluster, &[1001, 2, 3]);
    write_and_check(&cluster, 3, &mut keys);
}
