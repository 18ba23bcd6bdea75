//! Tests of the STATUS format.

use proptest::option;
use proptest::prelude::*;

use super::*;

fn peer() -> impl Strategy<Value = PeerReport> {
    let states = prop::sample::select(PEER_STATES.map(|(state, _)| state).to_vec());
    let number = || option::of(any::<u64>());
    (any::<(u32, bool)>(), number(), number(), number(), states).prop_map(
        |((id, votes), match_index, next_index, last_contact_ms, state)| PeerReport {
            id,
            votes,
            match_index,
            next_index,
            last_contact_ms,
            state,
        },
    )
}

fn report() -> impl Strategy<Value = StatusReport> {
    let roles = prop::sample::select(ROLES.map(|(role, _)| role).to_vec());
    let servers = (any::<u32>(), option::of(any::<u32>()), option::of(any::<u32>()));
    let numbers = any::<[u64; 11]>();
    let peers = prop::collection::vec(peer(), 0..5);
    (servers, roles, numbers, any::<[bool; 4]>(), "[a-z0-9._-]{1,20}", peers).prop_map(
        |(
            (server, leader, voted_for),
            role,
            n,
            [committed_in_term, disk_full, memory_full, votes],
            cluster,
            peers,
        )| {
            StatusReport {
                server,
                cluster,
                version: "0.1.0".to_owned(),
                role,
                votes,
                term: n[0],
                leader,
                voted_for,
                commit: n[1],
                applied: n[2],
                last_index: n[3],
                durable_index: n[4],
                first_index: n[8],
                snapshot: n[9],
                snapshot_bytes: n[10],
                disk_full,
                memory_full,
                committed_in_term,
                connections: n[5],
                pending: n[6],
                pending_bytes: n[7],
                peers,
            }
        },
    )
}

proptest! {
    /// `raft-server status` parses the same lines that a person reads, so they must be
    /// lossless.
    #[test]
    fn a_report_round_trips_through_its_lines(report in report()) {
        let lines = report.to_lines();
        prop_assert!(lines.iter().all(|line| !line.contains(['\n', '\r'])));
        prop_assert_eq!(StatusReport::parse_lines(&lines), Ok(report));
    }

    /// `raft-server status` must not panic, whatever is listening on the port.
    #[test]
    fn arbitrary_lines_are_rejected(lines in prop::collection::vec(".{0,40}", 0..9)) {
        prop_assert!(StatusReport::parse_lines(&lines).is_err());
    }
}

#[test]
fn a_line_of_a_newer_server_is_skipped() {
    let mut lines = sample().to_lines();
    lines.insert(3, "mood: sunny".to_owned());
    assert_eq!(StatusReport::parse_lines(&lines), Ok(sample()));
}

#[test]
fn an_invalid_or_missing_line_is_reported() {
    let mut lines = sample().to_lines();
    lines[5] = "term: many".to_owned();
    let expected = StatusError::Unreadable("term: many".to_owned());
    assert_eq!(StatusReport::parse_lines(&lines), Err(expected));
    lines.remove(5);
    assert_eq!(StatusReport::parse_lines(&lines), Err(StatusError::Missing("term")));
}

/// Scripts look for this text.
#[test]
fn role_and_peer_state_keep_their_json_names() {
    let json = serde_json::to_string_pretty(&sample()).expect("a report is JSON");
    assert!(json.contains("\"role\": \"leader\""), "{json}");
    assert!(json.contains("\"state\": \"stream\""), "{json}");
}

fn sample() -> StatusReport {
    StatusReport {
        server: 1,
        cluster: "blue".to_owned(),
        version: "0.1.0".to_owned(),
        role: RoleName::Leader,
        votes: true,
        term: 7,
        leader: Some(1),
        voted_for: Some(1),
        commit: 5,
        applied: 5,
        last_index: 6,
        durable_index: 6,
        first_index: 3,
        snapshot: 4,
        snapshot_bytes: 1000,
        disk_full: false,
        memory_full: false,
        committed_in_term: true,
        connections: 4,
        pending: 1,
        pending_bytes: 90,
        peers: vec![PeerReport {
            id: 2,
            votes: true,
            match_index: Some(5),
            next_index: Some(7),
            last_contact_ms: None,
            state: PeerState::Stream,
        }],
    }
}
