//! Servers join and leave a running cluster (§6; S78, S79, S84).

use crate::support::{Cluster, LEADER_TIMEOUT, Load, text, wait_for, wide};

/// A running cluster of three, whose `cluster.toml` now names a fourth server.
fn three_of_four() -> Cluster {
    let cluster = Cluster::prepare(4);
    cluster.list_servers(1..=3);
    for id in 1..=3 {
        cluster.init(id);
        cluster.serve(id);
    }
    cluster.wait_until_settled();
    cluster.list_servers(1..=4);
    cluster
}

/// Initializes server 4 with `--join` and starts it.
pub fn start_fourth(cluster: &Cluster) {
    let mut init = cluster.command("init", 4, &cluster.data(4));
    let output = init.arg("--join").output().expect("start the binary");
    assert!(output.status.success(), "{}", text(&output));
    cluster.serve(4);
}

/// Repeats `command` at the leader until all `running` servers report this number of voters.
pub fn change(cluster: &Cluster, command: &str, voters: usize, running: &[usize]) {
    let knows = |id: &usize| cluster.status(*id).is_some_and(|status| status.voters == voters);
    wait_for(command, LEADER_TIMEOUT, || {
        let leader = cluster.leader();
        // Retry, because the leader may change, and a leader does not remove itself.
        let removes_itself = command == format!("RAFT REMOVE {leader}");
        cluster.client(leader).request(if removes_itself { "RAFT TRANSFER" } else { command });
        running.iter().all(knows).then_some(())
    });
}

/// A new server replaces one whose disk is lost, without restarting the others. Afterwards the new
/// server counts towards the quorum and the lost one does not.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_lost_server_is_replaced() {
    let cluster = three_of_four();
    let lost = cluster.follower();
    cluster.client(cluster.leader()).retry("SET before 1");
    cluster.kill(lost);
    start_fourth(&cluster);
    let left: Vec<usize> = (1..=4).filter(|id| *id != lost).collect();
    change(&cluster, "RAFT ADD 4", 4, &left);
    change(&cluster, &format!("RAFT REMOVE {lost}"), 3, &left);
    // After this kill, a quorum needs server 4.
    let killed = left.iter().find(|id| **id != 4).expect("two servers");
    cluster.kill(*killed);
    let mut client = cluster.client(4);
    assert_eq!(client.retry("SET after 2"), "+OK");
    assert_eq!(client.retry("GET before"), "+1");
}

/// Servers are removed and added again, with leader crashes in between. Clients also use the server
/// that is not a voter.
#[test]
fn history_is_linearizable_across_membership_changes() {
    let cluster = three_of_four();
    start_fourth(&cluster);
    let load = Load::mixed(&cluster.addresses());
    let mut outside = 4;
    let observed = load.run(|| {
        for _ in 0..if wide() { 10 } else { 2 } {
            change(&cluster, &format!("RAFT ADD {outside}"), 4, &[1, 2, 3, 4]);
            let leader = cluster.leader();
            cluster.kill(leader);
            cluster.leader();
            cluster.serve(leader);
            wait_for("the restarted server responds", cluster.start_timeout(), || {
                cluster.status(leader)
            });
            outside = cluster.follower();
            let members: Vec<usize> = (1..=4).filter(|id| *id != outside).collect();
            change(&cluster, &format!("RAFT REMOVE {outside}"), 3, &members);
        }
        change(&cluster, &format!("RAFT ADD {outside}"), 4, &[1, 2, 3, 4]);
    });
    observed.check();
    cluster.assert_servers_equal(&load.keys);
}

/// The log decides who votes, so a server can have a voter that its `cluster.toml` does not name.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_voter_without_an_address_does_not_stop_the_others() {
    let cluster = Cluster::prepare(3);
    (1..=3).for_each(|id| cluster.init(id));
    cluster.list_servers(1..=2);
    cluster.serve(1);
    cluster.serve(2);
    assert_eq!(cluster.client(cluster.leader()).retry("SET color blue"), "+OK");
    for id in 1..=2 {
        assert_eq!(cluster.client(id).retry("GET color"), "+blue");
        cluster.wait_for_log(id, "has no address for it");
    }
}
