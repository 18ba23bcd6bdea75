//! EXPLAIN: the path that a command would take through the cluster now, without executing it.

use crate::protocol::types::Route;

use super::status::StatusReport;
use super::why::voters_and_quorum;

/// The steps that `command` would take on the server that made `report`, one per line.
pub fn explain(command: &str, route: Route, report: &StatusReport) -> Vec<String> {
    let applied = report.applied;
    let mut lines = match route {
        Route::Write => write(command, report),
        Route::Read => read(command, report),
        Route::StaleRead => vec![
            format!("{command} reads this server's state, which may be stale:"),
            format!("1. it runs immediately, on the state as of entry {applied}"),
        ],
        Route::AppliedLog => vec![
            format!("{command} follows the entries that this server applies:"),
            format!("1. no other server is contacted; entries up to {applied} are applied here"),
        ],
        Route::Local => vec![
            format!("{command} concerns only this server or this connection:"),
            "1. no other server is contacted".to_owned(),
        ],
        Route::Admin => vec![
            format!(
                "{command} is an admin command, accepted only from this server's host or from a \
                 user with a password and the right to it:"
            ),
            format!("1. HELP {command} describes it"),
        ],
    };
    lines.push("EXPLAIN did not execute the command.".to_owned());
    lines
}

fn write(command: &str, report: &StatusReport) -> Vec<String> {
    let (voters, quorum) = voters_and_quorum(report);
    let term = report.term;
    let next = report.last_index + 1;
    let append = match report.leader {
        Some(leader) if leader == report.server => format!(
            "this server leads term {term}: it appends the entry to its log, at index {next} or \
             later"
        ),
        Some(leader) => format!(
            "this server forwards it to server {leader}, which leads term {term} and appends the \
             entry to its log"
        ),
        None => "it waits for a leader to append the entry, or is refused; see WHY".to_owned(),
    };
    vec![
        format!("{command} is a write: it becomes an entry in the replicated log:"),
        format!("1. {append} (§5.3)"),
        "2. the leader sends the entry to the followers, and each server writes it to disk"
            .to_owned(),
        format!(
            "3. when {quorum} of {voters} servers have it on disk it is committed, and every \
             future leader will have it (§5.3, §5.4)"
        ),
        "4. every server applies it in log order, and this server replies".to_owned(),
    ]
}

fn read(command: &str, report: &StatusReport) -> Vec<String> {
    let (voters, quorum) = voters_and_quorum(report);
    let StatusReport { term, commit, applied, .. } = report;
    let read_index = match report.leader {
        Some(leader) if leader == report.server => format!(
            "this server leads term {term}: it takes its commit index, {commit}, as the read index"
        ),
        Some(leader) => format!(
            "this server requests the read index (the commit index) from server {leader}, which \
             leads term {term}"
        ),
        None => {
            "it waits for a leader to provide the read index, or is refused; see WHY".to_owned()
        }
    };
    vec![
        format!("{command} is a linearizable read: it adds nothing to the log:"),
        format!("1. {read_index} (diss. §6.4)"),
        format!(
            "2. the leader confirms that it still leads: {quorum} of {voters} servers, including \
             itself, must acknowledge a heartbeat (§8)"
        ),
        format!(
            "3. when this server has applied the read index (it has applied {applied} so far), it \
             executes the command and replies"
        ),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::introspect::status::PeerState;
    use crate::protocol::introspect::why::testing::{peer, report};

    /// The report of server 1 in a cluster of five with this leader.
    fn led_by(leader: Option<u32>) -> StatusReport {
        let peers = (2..=5).map(|id| peer(id, PeerState::Connected, None)).collect();
        StatusReport { leader, peers, ..report() }
    }

    #[test]
    fn a_write_begins_at_the_leader() {
        let steps = |leader| explain("SET", Route::Write, &led_by(leader))[1].clone();
        assert!(steps(Some(1)).starts_with("1. this server leads term 7"), "{}", steps(Some(1)));
        assert!(steps(Some(1)).contains("at index 122 or later"), "{}", steps(Some(1)));
        assert!(steps(Some(2)).starts_with("1. this server forwards it to server 2"));
        assert!(steps(None).starts_with("1. it waits for a leader"));
    }

    #[test]
    fn the_quorum_follows_the_cluster_size() {
        let write = explain("SET", Route::Write, &led_by(Some(1)));
        assert!(write[3].starts_with("3. when 3 of 5 servers"), "{write:?}");
        let read = explain("GET", Route::Read, &led_by(Some(2)));
        assert!(read[2].contains("3 of 5 servers, including itself, must"), "{read:?}");
    }
}
