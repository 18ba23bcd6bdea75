use std::io::{Read, Write};
use std::net::TcpListener;

use raft_server::protocol::introspect::{PeerState, RoleName, StatusReport};

use super::*;

/// Starts a mock server that sends `reply` to one connection.
fn mock_server(reply: &'static str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("it is bound").to_string();
    thread::spawn(move || {
        let (mut stream, _) = listener.accept().expect("one client");
        let mut request = [0; 7];
        stream.read_exact(&mut request).expect("a request");
        assert_eq!(&request, b"STATUS\n");
        stream.write_all(reply.as_bytes()).expect("the client reads");
    });
    address
}

const LEADER: &str = "*16\n+server: 1\n+cluster: c\n+version: 0\n+role: leader\n+term: 2\n\
    +leader: 1\n+voted_for: 1\n+commit: 3\n+applied: 3\n+last_index: 3\n+durable_index: 3\n\
    +committed_in_term: yes\n+connections: 1\n+pending: 0\n+pending_bytes: 0\n\
    +peer 2: state=stream match_index=3 next_index=4 last_contact_ms=9\n";

#[test]
fn a_leader_is_recognized_and_shown() {
    let address = mock_server(LEADER);
    let probes = [Probe::of(&address)];
    assert!(probes[0].is_serving_leader());
    assert!(to_table(&probes)[1].contains("n2 stream match 3 9 ms ago"));
    let json = to_json(&probes).concat();
    assert!(json.contains("\"role\": \"leader\"") && json.contains("\"address\""), "{json}");
}

/// A restarted server follows the leader at once, but lacks the entries that it missed. The next
/// restart must wait until it has those, and the ones written meanwhile.
#[test]
fn all_are_ready_when_none_is_far_behind() {
    let healthy = Probe::of(&mock_server(LEADER)).report.expect("the mock replies");
    let probes = |applied: [u64; 2], leader: Option<u32>| {
        applied.map(|applied| {
            let (commit, durable_index) = (applied, applied);
            let report = StatusReport { applied, leader, commit, durable_index, ..healthy.clone() };
            Probe {
                address: "a:1",
                details: None,
                report: Some(report),
                error: None,
                code: exit::OK,
            }
        })
    };
    let mut committed = VecDeque::new();
    let mut are_ready_after =
        |ms, probes: &[Probe]| are_ready(probes, &mut committed, Duration::from_millis(ms));
    assert!(!are_ready_after(0, &probes([9, 9], None)), "no leader");
    assert!(!are_ready_after(10, &probes([1000, 3], Some(1))));
    assert!(!are_ready_after(1000, &probes([2000, 999], Some(1))));
    assert!(!are_ready_after(2000, &probes([3000, 1500], Some(1))), "it has missed more");
    assert!(are_ready_after(2100, &probes([3100, 2900], Some(1))), "within the allowed lag");
    let mut missing = probes([4000, 4000], Some(1));
    missing[1].report = None;
    assert!(!are_ready_after(2500, &missing));
    assert!(!are_ready_after(60_000, &probes([9000, 3900], Some(1))), "it was down");
    let mut committed = VecDeque::new();
    assert!(are_ready(&probes([7, 7], Some(1)), &mut committed, Duration::ZERO), "at once");
}

/// Otherwise: server 2 applies entries that it cannot store, or the leader cannot reach it. Then
/// server 3 is restarted, and nothing commits any more.
#[test]
fn a_server_that_cannot_join_a_majority_is_not_ready() {
    let leader = Probe::of(&mock_server(LEADER)).report.expect("the mock replies");
    let follower =
        StatusReport { server: 2, role: RoleName::Follower, peers: Vec::new(), ..leader.clone() };
    let are_ready = |leader: &StatusReport, follower: StatusReport| {
        let probes = [leader.clone(), follower].map(|report| Probe {
            address: "a:1",
            details: None,
            report: Some(report),
            error: None,
            code: exit::OK,
        });
        are_ready(&probes, &mut VecDeque::new(), Duration::ZERO)
    };
    assert!(are_ready(&leader, follower.clone()));
    assert!(!are_ready(&leader, StatusReport { durable_index: 2, ..follower.clone() }));
    assert!(!are_ready(&leader, StatusReport { disk_full: true, ..follower.clone() }));
    let mut cut_off = leader.clone();
    cut_off.peers[0].state = PeerState::Down;
    assert!(!are_ready(&cut_off, follower.clone()));
    assert!(
        are_ready(&cut_off, StatusReport { server: 3, ..follower }),
        "server 2 was not queried"
    );
}

#[test]
fn the_table_shows_a_full_disk_and_full_memory() {
    let healthy = Probe::of(&mock_server(LEADER)).report.expect("the mock replies");
    let table = |disk_full, memory_full| {
        let report = Some(StatusReport { disk_full, memory_full, ..healthy.clone() });
        to_table(&[Probe { address: "a:1", details: None, report, error: None, code: exit::OK }])
            .concat()
    };
    assert!(table(true, false).contains("DISK FULL"));
    assert!(table(false, true).contains("MEMORY FULL"));
    assert!(!table(false, false).contains("FULL"));
}

/// The kernel still accepts connections for a hung server.
#[test]
fn a_timeout_is_distinguished_from_a_closed_port() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("it is bound").to_string();
    let error = Probe::of(&address).error.expect("there is no reply");
    assert_eq!(error, "connected, but no answer within 2 s");
    drop(listener);
    let error = Probe::of(&address).error.expect("the port is closed");
    assert!(error.starts_with("cannot be reached: "), "{error}");
}

#[test]
fn a_refusal_is_distinguished_from_an_unexpected_reply() {
    let loading = mock_server("-LOADING 40 %\n");
    assert_eq!(Probe::of(&loading).code, exit::REFUSED);
    let http = mock_server("HTTP/1.1 400 Bad Request\n");
    let probe = Probe::of(&http);
    assert_eq!(probe.code, exit::FAILED);
    assert!(probe.error.is_some_and(|error| error.contains("not a raft-server")));
    let truncated = mock_server("*16\n+server: 1\n");
    assert_eq!(Probe::of(&truncated).code, exit::FAILED);
}
