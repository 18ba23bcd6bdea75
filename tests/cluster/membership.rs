//! Servers that join and leave a running cluster, as real processes (§6; S78, S79, S84).

use std::fs;

use crate::support::load::Load;
use crate::support::{Cluster, LEADER_WITHIN, text, wait_for, wide};

/// A running cluster of three, whose `cluster.toml` now names a fourth server.
fn three_of_four() -> Cluster {
    let cluster = Cluster::prepare(4);
    let four = fs::read_to_string(cluster.config()).expect("prepare wrote it");
    let fourth = four.rfind("[[server]]").expect("it names four");
    fs::write(cluster.config(), &four[..fourth]).expect("the directory is ours");
    for id in 1..=3 {
        cluster.init(id);
        cluster.serve(id);
    }
    cluster.leader();
    fs::write(cluster.config(), four).expect("the directory is ours");
    cluster
}

/// Makes server 4 and starts it.
fn start_fourth(cluster: &Cluster) {
    let mut init = cluster.command("init", 4, &cluster.data(4));
    let output = init.arg("--join").output().expect("the binary runs");
    assert!(output.status.success(), "{}", text(&output));
    cluster.serve(4);
}

/// Repeats the command at the leader until the `running` servers know so many voters.
fn change(cluster: &Cluster, command: &str, voters: usize, running: &[usize]) {
    let knows = |id: &usize| cluster.status(*id).is_some_and(|status| status.voters == voters);
    wait_for(command, LEADER_WITHIN, || {
        let leader = cluster.leader();
        // Again and again: another server may lead, and a leader does not remove itself.
        let removes_itself = command == format!("RAFT REMOVE {leader}");
        cluster.client(leader).ask(if removes_itself { "RAFT TRANSFER" } else { command });
        running.iter().all(knows).then_some(())
    });
}

/// A server's disk is lost, and another server takes its place, while clients go on. No server is
/// restarted for that. Afterwards the new one's vote counts, and the lost one's does not.
#[test]
fn a_lost_server_is_replaced() {
    let cluster = three_of_four();
    let lost = cluster.follower();
    cluster.client(cluster.leader()).ask_until_answered("SET before 1");
    cluster.kill(lost);
    start_fourth(&cluster);
    let left: Vec<usize> = (1..=4).filter(|id| *id != lost).collect();
    change(&cluster, "RAFT ADD 4", 4, &left);
    change(&cluster, &format!("RAFT REMOVE {lost}"), 3, &left);
    // Of three members two are left, and server 4 is one of them.
    let killed = left.iter().find(|id| **id != 4).expect("there are two");
    cluster.kill(*killed);
    let mut client = cluster.client(4);
    assert_eq!(client.ask_until_answered("SET after 2"), "+OK");
    assert_eq!(client.ask_until_answered("GET before"), "+1");
}

/// Members go and come back, and leaders die in between, while clients hop between all servers,
/// also to the one that has no vote.
#[test]
fn members_come_and_go_under_load() {
    let cluster = three_of_four();
    start_fourth(&cluster);
    let load = Load::hopping(&cluster.addresses());
    let mut outside = 4;
    let seen = load.run(|| {
        for _ in 0..if wide() { 10 } else { 2 } {
            change(&cluster, &format!("RAFT ADD {outside}"), 4, &[1, 2, 3, 4]);
            let leader = cluster.leader();
            cluster.kill(leader);
            cluster.leader();
            cluster.serve(leader);
            wait_for("it is back", LEADER_WITHIN, || cluster.status(leader));
            outside = cluster.follower();
            let members: Vec<usize> = (1..=4).filter(|id| *id != outside).collect();
            change(&cluster, &format!("RAFT REMOVE {outside}"), 3, &members);
        }
        change(&cluster, &format!("RAFT ADD {outside}"), 4, &[1, 2, 3, 4]);
    });
    seen.check();
    cluster.assert_servers_equal(&load.keys);
}
