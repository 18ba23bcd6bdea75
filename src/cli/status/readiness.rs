//! `--wait-ready`: decides when the next server of a rolling restart may be stopped.

use std::collections::VecDeque;
use std::time::Duration;

use raft_server::protocol::introspect::{PeerReport, PeerState, RoleName, StatusReport};

use super::probe::Probe;

/// A server that lags more is not ready: if another one stops, writes wait until it catches up.
const LAG_MAX: Duration = Duration::from_millis(200);

/// Whether every server could be part of the next majority.
///
/// Each must have stored and applied what was committed `LAG_MAX` ago, have disk space, and be
/// reachable from the leader. Comparing with the commit index at the start of the wait would not be
/// enough, because more is committed while a server catches up. `committed` holds the commit
/// indexes seen by earlier calls, with their times.
pub fn are_ready(
    probes: &[Probe],
    committed: &mut VecDeque<(Duration, u64)>,
    now: Duration,
) -> bool {
    let has_leader = |report: &&StatusReport| {
        report.votes && report.leader.is_some() && report.committed_in_term
    };
    let reports = probes.iter().map(|probe| probe.report.as_ref().filter(has_leader));
    let Some(reports) = reports.collect::<Option<Vec<_>>>() else {
        committed.clear(); // earlier samples would be too old by the next successful poll
        return false;
    };
    let newest = reports.iter().map(|report| report.commit).max().unwrap_or(0);
    committed.push_back((now, newest));
    while committed.get(1).is_some_and(|(at, _)| now - *at >= LAG_MAX) {
        committed.pop_front();
    }
    let needed = match committed.front() {
        Some((at, index)) if now - *at >= LAG_MAX => *index,
        _ => newest,
    };
    let is_ready = |report: &&StatusReport| {
        report.applied.min(report.durable_index) >= needed && !report.disk_full
    };
    let is_reached = |peer: &PeerReport| {
        peer.state == PeerState::Stream || reports.iter().all(|report| report.server != peer.id)
    };
    let mut leaders = reports.iter().filter(|report| report.role == RoleName::Leader);
    reports.iter().all(is_ready) && leaders.all(|leader| leader.peers.iter().all(is_reached))
}
