//! WHY: what a server is doing and waiting for, and the reasons, for people who are learning Raft
//! or wondering why nothing makes progress. Every sentence is derived from the STATUS report.

use super::status::{PeerReport, PeerState, RoleName, StatusReport};

/// Explains the state in `report`, one sentence per line. A follower counts as unresponsive after
/// `election_ms`, the longest election timeout.
pub fn why(report: &StatusReport, election_ms: u64) -> Vec<String> {
    let mut lines = match report.leader {
        Some(leader) if leader == report.server => as_leader(report, election_ms),
        Some(leader) => as_follower(report, leader),
        None => without_leader(report),
    };
    if !report.votes {
        lines.push(
            "it is not a voter: RAFT ADD on the leader adds it as a learner, and it votes once it \
             has caught up (§6). A read replica stays a learner until RAFT PROMOTE"
                .to_owned(),
        );
    }
    let StatusReport { applied, commit, pending, .. } = report;
    if applied < commit {
        lines.push(format!(
            "its commit index is {commit}, but it has applied only up to {applied}: reads wait \
             until it has caught up (diss. §6.4)"
        ));
    }
    if report.disk_full {
        lines.push(
            "its disk or quota is full: it acknowledges no entry that needs space".to_owned(),
        );
    }
    if report.memory_full {
        lines.push(
            "keys and values have reached their memory limit (limits.store_bytes): writes that \
             need memory are refused"
                .to_owned(),
        );
    }
    if *pending > 0 {
        lines.push(format!("pending client requests: {pending}"));
    }
    lines
}

/// The number of voters, and how many of them make a majority.
pub fn voters_and_quorum(report: &StatusReport) -> (usize, usize) {
    let peers = report.peers.iter().filter(|peer| peer.votes).count();
    let voters = (peers + usize::from(report.votes)).max(1); // a new learner knows of none
    (voters, voters / 2 + 1)
}

fn as_leader(report: &StatusReport, election_ms: u64) -> Vec<String> {
    let StatusReport { term, commit, last_index, .. } = report;
    let (voters, quorum) = voters_and_quorum(report);
    let mut lines = vec![format!(
        "this server leads term {term}: a majority, at least {quorum} of {voters}, voted for it \
         (§5.2)"
    )];
    if !report.committed_in_term {
        lines.push(
            "it cannot reply yet: it learns which earlier entries are committed only by committing \
             an entry of its own term (§5.4.2, §8)"
                .to_owned(),
        );
    }
    if commit < last_index {
        lines.push(format!(
            "entries {} to {last_index} are not committed: {quorum} of {voters} servers must have \
             them on disk (§5.3)",
            commit + 1
        ));
        lines.push(format!("  this server has entries up to {}", report.durable_index));
        lines.extend(report.peers.iter().filter_map(|peer| {
            let match_index = peer.match_index?;
            Some(format!("  server {} is known to have entries up to {match_index}", peer.id))
        }));
    } else {
        lines.push(format!(
            "its whole log is committed, up to entry {commit}: at least {quorum} of {voters} \
             servers have it on disk (§5.3)"
        ));
    }
    lines.extend(report.peers.iter().filter_map(|peer| replication_problem(peer, election_ms)));
    lines
}

/// Why the leader is not streaming new entries to this follower, if it is not.
fn replication_problem(peer: &PeerReport, election_ms: u64) -> Option<String> {
    let id = peer.id;
    match peer.state {
        PeerState::Down => Some(format!(
            "server {id} is not connected: it will catch up when it is back (§5.3); if its \
             handshake is rejected, the server log says why"
        )),
        PeerState::Probe => Some(format!(
            "server {id} is being probed for the last entry on which both logs agree (§5.3)"
        )),
        PeerState::Snapshot => Some(format!(
            "server {id} is receiving a snapshot: the entries it needs have been compacted (§7)"
        )),
        PeerState::Stream | PeerState::Connected => {
            let silent_ms = peer.last_contact_ms.filter(|ms| *ms >= election_ms)?;
            Some(format!("server {id} is connected, but has not responded for {silent_ms} ms"))
        }
    }
}

fn as_follower(report: &StatusReport, leader: u32) -> Vec<String> {
    let StatusReport { term, last_index, durable_index, .. } = report;
    let peer = report.peers.iter().find(|peer| peer.id == leader);
    let contact = match peer.and_then(|peer| peer.last_contact_ms) {
        Some(ms) => format!("last made contact {ms} ms ago"),
        None => "is no longer connected: an election will follow soon".to_owned(),
    };
    let mut lines = vec![
        format!(
            "this server follows server {leader}, which leads term {term} and {contact} (§5.2)"
        ),
        format!(
            "client requests go through server {leader}: it orders the writes and provides the \
             read index for reads (§8)"
        ),
    ];
    if durable_index < last_index {
        lines.push(format!(
            "entries {} to {last_index} are not on its disk yet: it acknowledges them once they \
             are (Figure 2)",
            durable_index + 1
        ));
    }
    lines
}

fn without_leader(report: &StatusReport) -> Vec<String> {
    let term = report.term;
    let (voters, quorum) = voters_and_quorum(report);
    let mut lines = vec![format!(
        "this server knows no leader in term {term}: requests wait for one, and get NOLEADER or \
         UNKNOWN if they time out"
    )];
    lines.push(match report.role {
        _ if !report.votes => "it cannot be elected itself".to_owned(),
        RoleName::Candidate => {
            format!("it is a candidate, and needs {quorum} of {voters} votes (§5.2)")
        }
        RoleName::PreCandidate => format!(
            "it is requesting pre-votes, and needs {quorum} of {voters} before it starts a new \
             term (diss. §9.6)"
        ),
        RoleName::Follower | RoleName::Leader => {
            "it will campaign if no leader contacts it within the election timeout (§5.2)"
                .to_owned()
        }
    });
    let is_reachable = |peer: &&PeerReport| peer.votes && peer.state != PeerState::Down;
    let reachable = report.peers.iter().filter(is_reachable).count() + usize::from(report.votes);
    if reachable < quorum && report.votes {
        lines.push(format!(
            "including itself, it reaches {reachable} of {voters} servers, and needs {quorum} to \
             be elected: the others may have their own leader (§5.2). A peer that rejects its \
             handshake counts as unreachable; the server log says why"
        ));
    }
    lines
}

#[cfg(test)]
pub mod testing {
    //! Sample reports for tests.

    use super::*;

    /// A peer with recent contact.
    pub fn peer(id: u32, state: PeerState, match_index: Option<u64>) -> PeerReport {
        PeerReport {
            id,
            votes: true,
            match_index,
            next_index: None,
            last_contact_ms: Some(12),
            state,
        }
    }

    /// A leader whose last entries are not committed yet.
    pub fn report() -> StatusReport {
        StatusReport {
            server: 1,
            cluster: "blue".to_owned(),
            version: "0.1.0".to_owned(),
            role: RoleName::Leader,
            votes: true,
            term: 7,
            leader: Some(1),
            voted_for: Some(1),
            commit: 117,
            applied: 117,
            last_index: 121,
            durable_index: 120,
            first_index: 1,
            snapshot: 0,
            snapshot_bytes: 0,
            disk_full: false,
            memory_full: false,
            committed_in_term: true,
            connections: 1,
            pending: 0,
            pending_bytes: 0,
            peers: vec![peer(2, PeerState::Stream, Some(117)), peer(3, PeerState::Down, Some(40))],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::testing::{peer, report};
    use super::*;

    /// Asserts that the lines of WHY start with these prefixes.
    fn assert_says(report: &StatusReport, expected: &[&str]) {
        let lines = why(report, 500);
        let begins = |(line, expected): (&String, &&str)| line.starts_with(expected);
        let agrees = lines.len() == expected.len() && lines.iter().zip(expected).all(begins);
        assert!(agrees, "expected {expected:#?}, got {lines:#?}");
    }

    #[test]
    fn a_leader_reports_what_its_entries_wait_for() {
        let busy = StatusReport { pending: 4, ..report() };
        assert_says(
            &busy,
            &[
                "this server leads term 7: a majority, at least 2 of 3,",
                "entries 118 to 121 are not committed: 2 of 3 servers must have them on disk",
                "  this server has entries up to 120",
                "  server 2 is known to have entries up to 117",
                "  server 3 is known to have entries up to 40",
                "server 3 is not connected",
                "pending client requests: 4",
            ],
        );
    }

    #[test]
    fn a_leader_reports_an_unresponsive_follower() {
        let mut quiet = StatusReport { commit: 121, applied: 121, ..report() };
        quiet.peers[0].last_contact_ms = Some(499);
        quiet.peers[1] = peer(3, PeerState::Stream, Some(121));
        assert_eq!(why(&quiet, 500).len(), 2, "both followers are healthy");
        quiet.peers[0].last_contact_ms = Some(500);
        let last = why(&quiet, 500).pop().expect("three lines");
        assert!(last.contains("server 2 is connected, but has not responded for 500 ms"), "{last}");
    }

    #[test]
    fn a_new_leader_explains_why_it_cannot_reply() {
        let new = StatusReport { committed_in_term: false, commit: 121, applied: 121, ..report() };
        let waits = "it cannot reply yet: it learns which earlier entries are committed";
        assert_eq!(why(&new, 500).iter().filter(|line| line.starts_with(waits)).count(), 1);
    }

    #[test]
    fn a_follower_reports_its_leader_and_its_apply_lag() {
        let role = RoleName::Follower;
        let follower =
            StatusReport { role, leader: Some(2), commit: 119, durable_index: 121, ..report() };
        assert_says(
            &follower,
            &[
                "this server follows server 2, which leads term 7 and last made contact 12 ms ago",
                "client requests go through server 2",
                "its commit index is 119, but it has applied only up to 117",
            ],
        );
    }

    #[test]
    fn an_isolated_server_reports_that_it_cannot_be_elected() {
        let mut alone = StatusReport { role: RoleName::PreCandidate, leader: None, ..report() };
        for peer in &mut alone.peers {
            peer.state = PeerState::Down;
        }
        assert_says(
            &alone,
            &[
                "this server knows no leader in term 7: requests wait",
                "it is requesting pre-votes, and needs 2 of 3",
                "including itself, it reaches 1 of 3 servers, and needs 2 to be elected",
            ],
        );
        alone.peers[0].state = PeerState::Connected;
        assert_eq!(why(&alone, 500).len(), 2, "two of three can elect one");
    }
}
