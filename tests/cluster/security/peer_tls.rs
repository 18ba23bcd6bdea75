//! Mutual TLS between servers.

mod migration;
mod refusals;

use std::time::Duration;

use crate::support::{Authority, Cluster, Connection, LEADER_TIMEOUT, Protocol, wait_for};

/// The value of `peer_links` in STATUS; `None` if the server does not respond or has no such line.
fn peer_links(cluster: &Cluster, id: usize) -> Option<String> {
    let address = cluster.address(id);
    let protocol = Protocol::Line;
    let mut connection = Connection::try_open(&address, protocol, Duration::from_secs(2)).ok()?;
    connection.try_send("STATUS\n").ok()?;
    let lines = connection.try_reply().ok()?;
    lines.iter().find_map(|line| line.strip_prefix("+peer_links: ").map(String::from))
}

fn wait_for_links(cluster: &Cluster, id: usize, expected: &str) {
    wait_for(&format!("server {id} has the links {expected}"), cluster.start_timeout(), || {
        peer_links(cluster, id).filter(|links| links == expected)
    });
}

fn wait_until_all_links_are_encrypted(cluster: &Cluster) {
    for (id, links) in [(1, "2=tls 3=tls"), (2, "1=tls 3=tls"), (3, "1=tls 2=tls")] {
        wait_for_links(cluster, id, links);
    }
}

/// Waits for a log line that contains all of `parts`.
fn wait_for_log(cluster: &Cluster, id: usize, parts: &[&str]) {
    wait_for(&format!("server {id} logs {parts:?}"), LEADER_TIMEOUT, || {
        let has_all = |line: &str| parts.iter().all(|part| line.contains(part));
        cluster.log_text(id).lines().any(has_all).then_some(())
    });
}

/// Makes every server read its certificates again.
fn reload_all(cluster: &Cluster) {
    for id in 1..=cluster.len() {
        let reloads = || cluster.log_text(id).matches("certificates reloaded").count();
        let before = reloads();
        cluster.reload(id);
        wait_for("a reload", LEADER_TIMEOUT, || (reloads() > before).then_some(()));
    }
}

#[test]
fn the_ca_is_rotated_without_a_dropped_link_or_an_election() {
    let cluster = Cluster::prepare(3);
    cluster.enable_tls("clients = \"off\"");
    cluster.set("raft", "election_ms = [1500, 2000]");
    cluster.start_all();
    wait_until_all_links_are_encrypted(&cluster);
    let leader = cluster.leader();
    let follower = cluster.follower();
    let term = || cluster.status(leader).expect("a running server").term;
    let first_term = term();

    let old = cluster.authority();
    let new = &Authority::new();
    let install_new =
        || (1..=3).for_each(|id| cluster.install(id, &new.issue(&cluster.subject(id))));
    let steps: [&dyn Fn(); 3] =
        [&|| cluster.trust(&[old, new]), &install_new, &|| cluster.trust(&[new])];
    for (number, step) in (1..).zip(steps) {
        step();
        reload_all(&cluster);
        assert_eq!(cluster.client(follower).retry("INCR steps"), format!(":{number}"));
    }
    assert_eq!((cluster.leader(), term()), (leader, first_term));
    assert!((1..=3).all(|id| !cluster.log_text(id).contains("disconnected")));

    // New connections use the new certificates, and the old CA is not trusted.
    let retired = old.issue(&cluster.subject(follower));
    let refusal = refusals::greet(&cluster, leader, Some(retired), follower);
    assert!(refusal.contains("UnknownCA"), "{refusal}");
    cluster.restart(follower);
    wait_until_all_links_are_encrypted(&cluster);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_fault_reaches_every_server_of_a_secure_cluster_that_allows_it() {
    let cluster = Cluster::prepare(3);
    cluster.enable_tls("client_certificates = true");
    cluster.enable_password("");
    (1..=3).for_each(|id| cluster.init(id));
    cluster.serve(3);
    wait_for("server 3 has read its settings", cluster.start_timeout(), || cluster.status(3));
    cluster.set("teaching", "faults = true");
    (1..=2).for_each(|id| cluster.serve(id));
    wait_until_all_links_are_encrypted(&cluster);

    let mut connection = Connection::open(&cluster.address(1));
    let mut request = |line: &str| {
        connection.send(line);
        let reply = connection.try_reply().expect("a reply");
        reply.into_iter().filter(|line| !line.starts_with('*')).collect::<Vec<_>>()
    };
    let third = "+server 3 could not be told: ERR FAULT needs [teaching] faults = true in \
                 cluster.toml, or a cluster started with ./run_cluster.sh --teaching";
    assert_eq!(
        request("FAULT PARTITION 1 | 2,3\n"),
        ["+server 1 does not hear 2, 3", "+server 2 does not hear 1", third]
    );
    assert_eq!(request("FAULT HEAL\n"), ["+server 1 is well", "+server 2 is well", third]);
}
