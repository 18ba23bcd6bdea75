use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener};

use socket2::SockRef;

use crate::cli::client::Connector;
use crate::protocol::introspect::{StatusDetails, StatusReport};

use super::*;

fn probe_of(address: &String) -> Probe {
    Probe::of(address, &Connector::default())
}

pub(super) fn answered(report: StatusReport, details: StatusDetails) -> Probe {
    let status = Some(ServerStatus { report, details, problems: Vec::new() });
    Probe { address: "a:1".to_owned(), status, is_listening: true, ..Probe::default() }
}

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

const LEADER: &str = "*24\n+server: 1\n+cluster: c\n+version: 0\n+role: leader\n+term: 2\n\
    +leader: 1\n+voted_for: 1\n+commit: 3\n+applied: 3\n+last_index: 3\n+durable_index: 3\n\
    +committed_in_term: yes\n+connections: 1\n+pending: 0\n+pending_bytes: 0\n+votes: yes\n\
    +first_index: 1\n+snapshot: 0\n+snapshot_bytes: 0\n+disk_full: no\n+memory_full: no\n\
    +cluster_version: 9\n+cluster_version_max: 9\n\
    +peer 2: state=stream match_index=3 next_index=4 last_contact_ms=9 votes=yes\n";

#[test]
fn a_leader_is_recognized_and_shown() {
    let address = mock_server(LEADER);
    let probes = [probe_of(&address)];
    assert!(probes[0].status().is_ok_and(ServerStatus::is_serving_leader));
    assert!(to_table(&probes)[1].contains("n2 stream match 3 9 ms ago"));
    let json = to_json(&probes).concat();
    assert!(json.contains("\"role\": \"leader\"") && json.contains("\"address\""), "{json}");
}

#[test]
fn the_table_shows_a_full_disk_and_full_memory_before_they_are_listed_as_problems() {
    let healthy = probe_of(&mock_server(LEADER)).status.expect("the mock replies").report;
    let table = |disk_full, memory_full| {
        let report = StatusReport { disk_full, memory_full, ..healthy.clone() };
        let lines = [report.to_lines(), StatusDetails::default().to_lines()].concat();
        let status = ServerStatus::parse_lines(&lines).ok();
        to_table(&[Probe { status, ..Probe::default() }]).concat()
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
    let error = probe_of(&address).error.expect("there is no reply");
    assert_eq!(error, "connected, but no answer within 2 s");
    // A child process of another test may hold a copy of the socket until it executes its program.
    let _unsupported_on_macos = SockRef::from(&listener).shutdown(Shutdown::Both);
    drop(listener);
    let error = probe_of(&address).error.expect("the port is closed");
    assert!(error.starts_with("cannot be reached: "), "{error}");
}

#[test]
fn a_refusal_is_distinguished_from_an_unexpected_reply() {
    let loading = mock_server("-LOADING 40 %\n");
    assert_eq!(probe_of(&loading).code, exit::REFUSED);
    let http = mock_server("HTTP/1.1 400 Bad Request\n");
    let probe = probe_of(&http);
    assert_eq!(probe.code, exit::FAILED);
    assert!(probe.error.is_some_and(|error| error.contains("not a raft-server")));
    let truncated = mock_server("*16\n+server: 1\n");
    assert_eq!(probe_of(&truncated).code, exit::FAILED);
}

#[test]
fn the_table_says_all_tls_only_if_every_server_reports_it() {
    let healthy = probe_of(&mock_server(LEADER)).status.expect("the mock replies").report;
    let probe = |server: u32, link: &str| {
        let mut details = StatusDetails::default();
        details.peer_links.insert(3 - server, link.to_owned());
        answered(StatusReport { server, ..healthy.clone() }, details)
    };
    assert!(to_table(&[probe(1, "tls"), probe(2, "tls")]).concat().contains("all TLS"));
    assert!(!to_table(&[probe(1, "tls")]).concat().contains("all TLS"));
    let mixed = to_table(&[probe(1, "tls"), probe(2, "plain")]).concat();
    assert!(mixed.contains("PLAIN TEXT to n1") && !mixed.contains("all TLS"), "{mixed}");
}
