//! A running cluster moves to TLS and back, one server at a time.

use std::net::{TcpListener, TcpStream};

use raft_server::internals::transport::listener::Opening;
use raft_server::raft::types::ServerId;
use rustix::process::Signal;

use super::refusals::{NoHistory, connect, identity};
use super::{peer_links, wait_for_links, wait_until_all_links_are_encrypted};
use crate::support::{Cluster, LEADER_TIMEOUT, Load, wait_for};

/// Restarts a server, and waits until it takes part in writes again.
fn restart(cluster: &Cluster, id: usize) {
    cluster.signal(id, Signal::TERM);
    assert!(cluster.wait_exit(id, LEADER_TIMEOUT).success());
    cluster.serve(id);
    assert_eq!(cluster.client(id).retry("SET restarted yes"), "+OK");
}

fn set_peers(cluster: &Cluster, mode: &str) {
    cluster.enable_tls(&format!("clients = \"off\"\npeers = \"{mode}\""));
}

fn start_plain() -> Cluster {
    let cluster = Cluster::prepare(3);
    cluster.replace_section("tls", None);
    cluster.start_all();
    cluster
}

/// The first rolling restart.
fn make_tls_optional(cluster: &Cluster) {
    set_peers(cluster, "optional");
    restart(cluster, 1);
    wait_for_links(cluster, 1, "2=plain 3=plain");
    restart(cluster, 2);
    wait_for_links(cluster, 1, "2=tls 3=plain");
    restart(cluster, 3);
    wait_until_all_links_are_encrypted(cluster);
}

#[test]
fn status_shows_how_far_a_plain_cluster_has_moved_to_tls() {
    let cluster = start_plain();
    assert_eq!(peer_links(&cluster, 1), None);
    make_tls_optional(&cluster);
}

#[test]
#[ignore = "slow: twelve restarts take several seconds"]
fn rolling_restarts_turn_tls_on_and_off_under_load() {
    let cluster = start_plain();
    let load = Load::mixed(&cluster.addresses());
    let restart_all = || (1..=3).for_each(|id| restart(&cluster, id));
    let observed = load.run(|| {
        make_tls_optional(&cluster);
        for mode in ["required", "optional"] {
            set_peers(&cluster, mode);
            restart_all();
            wait_until_all_links_are_encrypted(&cluster);
        }
        set_peers(&cluster, "off");
        restart_all();
        wait_for_links(&cluster, 1, "2=plain 3=plain");
    });
    observed.check();
    cluster.assert_servers_equal(&load.keys);
}

/// The test plays server 2, which closes TLS connections as an overloaded server would.
#[test]
fn a_plain_link_is_replaced_once_the_peer_turns_out_to_speak_tls() {
    let cluster = Cluster::prepare(2);
    set_peers(&cluster, "optional");
    let listener = TcpListener::bind(cluster.peer_address(2)).expect("the port is free");
    listener.set_nonblocking(true).expect("it is open");
    let next_connection = || -> TcpStream {
        let (socket, _) = wait_for("a connection", LEADER_TIMEOUT, || listener.accept().ok());
        socket.set_nonblocking(false).expect("it is open");
        socket
    };
    cluster.init(1);
    cluster.serve(1);
    let _plain = wait_for("a plain connection", LEADER_TIMEOUT, || {
        let opening = Opening::receive(next_connection().into(), None).ok()?;
        opening.answer_hello(&identity(&cluster, 2), &[ServerId(1)], &NoHistory).ok()
    });
    wait_for_links(&cluster, 1, "2=plain");

    let _encrypted = connect(&cluster, 1, Some(cluster.authority().issue(&cluster.subject(2))), 2);
    let mut first_byte = [0];
    next_connection().peek(&mut first_byte).expect("a handshake");
    assert!(raft_server::internals::transport::tls::is_handshake(first_byte[0]));
}
