//! `--wait-ready`: decides whether the given servers have caught up and could be in a majority.
//!
//! A report alone proves little: a follower does not know how far behind it is, nor a leader that
//! it has just been cut off. So every report is compared with the leader's, which is queried even
//! if it was not given, and every server must then complete a linearizable read. For a readiness
//! probe the other servers do not matter, or one that is down would fail the probes of all. For the
//! whole cluster they do: see [`majority`].

mod majority;

use std::collections::VecDeque;
use std::time::Duration;

use crate::cli::client::Connector;
use crate::protocol::introspect::{PeerState, ServerStatus, StatusReport};

pub use self::majority::Scope;
use self::majority::Voters;
use super::members::Survey;
use super::probe::{self, Probe, Unready, statuses};

/// A server that lags more is not ready: if another one stops, writes wait until it catches up.
const LAG_MAX: Duration = Duration::from_millis(200);

/// A server whose linearizable read takes longer is cut off or far behind.
const READ_TIMEOUT: Duration = Duration::from_secs(1);

/// What successive polls remember: the leader's commit indexes, with their times.
///
/// Comparing with the commit index at the start of the wait would not be enough, because more is
/// committed while a server catches up.
#[derive(Default)]
pub struct Readiness {
    scope: Scope,
    committed: VecDeque<(Duration, u64)>,
    /// What the last successful poll does not promise.
    pub notes: Vec<String>,
}

impl Readiness {
    pub fn new(scope: Scope) -> Readiness {
        Readiness { scope, ..Readiness::default() }
    }

    /// One poll. The error says what is not ready.
    pub fn poll(
        &mut self,
        survey: &Survey,
        connector: &Connector,
        now: Duration,
    ) -> Result<(), Unready> {
        let given = self.scope.required(&survey.members);
        let found = address_of_missing_leader(&given).map(|it| Probe::of(it, connector));
        let read_timeout =
            self.check_reports(&given, found.as_ref(), now).map_err(Unready::NotYet)?;
        let mut addresses: Vec<String> = given.iter().map(|it| it.address.clone()).collect();

        let leader = find_leader(&given, found.as_ref()).map_err(Unready::NotYet)?;
        let is_leader = |it: &&Probe| leader.is_some() && it.report() == leader;
        let voters = Voters::of(given.iter().chain(&found).find(is_leader).unwrap_or(&given[0]));
        if self.scope.is_whole_cluster(&given, &voters) {
            let spare = Probe::of_all(&voters.addresses_to_ask(&given), connector);
            let needed = leader.map(|leader| self.needed_index(leader.commit, now));
            let is_ready = |probe: &Probe| {
                let lag = leader.zip(needed).map(|(leader, needed)| compare(probe, leader, needed));
                voters.is_ours(probe) && check_alone(probe).and(lag.unwrap_or(Ok(()))).is_ok()
            };
            let spare: Vec<Probe> = spare.into_iter().filter(is_ready).collect();
            let ready = given.iter().chain(&spare);
            let warning = voters.check(ready).map_err(Unready::NotYet)?;
            voters.check_none_expected(&survey.places).map_err(Unready::NotYet)?;
            // The members that are not required are read replicas.
            let problems = survey.members.iter().filter_map(|it| check_alone(it).err());
            let problems = problems.map(|it| format!("a read replica is not ready: {it}"));
            self.notes = warning.into_iter().chain(problems).collect();
            addresses.extend(spare.into_iter().map(|it| it.address));
        }
        probe::confirm_all(&addresses, connector, read_timeout)
            .inspect_err(|_| self.committed.clear())
    }

    /// `found` is the answer at the leader's address, if that was not given. Returns the time that
    /// the reads may take.
    pub fn check_reports(
        &mut self,
        given: &[Probe],
        found: Option<&Probe>,
        now: Duration,
    ) -> Result<Duration, String> {
        // After a failure, earlier samples would be too old by the next successful poll.
        let leader = find_leader(given, found).inspect_err(|_| self.committed.clear())?;
        let Some(leader) = leader else {
            // Without the leader's report, only the duration of the read bounds the lag.
            return given.iter().try_for_each(check_alone).map(|()| LAG_MAX);
        };
        let needed = self.needed_index(leader.commit, now);
        given.iter().try_for_each(|probe| {
            check_alone(probe).and_then(|()| compare(probe, leader, needed))
        })?;
        Ok(READ_TIMEOUT)
    }

    /// What was committed `LAG_MAX` ago.
    fn needed_index(&mut self, commit: u64, now: Duration) -> u64 {
        let committed = &mut self.committed;
        committed.push_back((now, commit));
        while committed.get(1).is_some_and(|(at, _)| now - *at >= LAG_MAX) {
            committed.pop_front();
        }
        committed.front().filter(|(at, _)| now - *at >= LAG_MAX).map_or(commit, |(_, index)| *index)
    }
}

/// Checks what a server knows about itself.
fn check_alone(probe: &Probe) -> Result<(), String> {
    let status @ ServerStatus { report, .. } = probe.status()?;
    let problem = match status.health_problem() {
        Some(health) => format!("reports the health {health}"),
        _ if !report.votes && !status.is_read_replica() => "is not a voter".to_owned(),
        _ if report.disk_full => "has a full disk".to_owned(),
        _ => return Ok(()),
    };
    Err(format!("{} {problem}", probe.address))
}

/// Compares a server with its leader. A voter must have stored and applied the index `needed`. No
/// write waits for a read replica, which may be far away, so only its read bounds its lag.
fn compare(probe: &Probe, leader: &StatusReport, needed: u64) -> Result<(), String> {
    let status @ ServerStatus { report, .. } = probe.status()?;
    let reached = report.applied.min(report.durable_index);
    let is_replica = status.is_read_replica();
    let as_peer = leader.peers.iter().find(|it| it.id == report.server && (it.votes || is_replica));
    let problem = if report.server != leader.server && as_peer.is_none() {
        "is not a voter".to_owned()
    } else if (report.term, report.leader) != (leader.term, Some(leader.server)) {
        format!("does not follow n{} in term {}", leader.server, leader.term)
    } else if reached < needed && !is_replica {
        format!("is at index {reached} of {needed}")
    } else if as_peer.is_some_and(|peer| peer.state != PeerState::Stream) {
        "does not get the leader's new entries".to_owned()
    } else {
        return Ok(());
    };
    Err(format!("{} {problem}", probe.address))
}

/// The report of the leader of the given servers, which must all belong to one cluster. `None` if
/// the leader cannot be queried from here, as behind a forwarded port.
fn find_leader<'a>(
    given: &'a [Probe],
    found: Option<&'a Probe>,
) -> Result<Option<&'a StatusReport>, String> {
    let first = given[0].status()?;
    for probe in given {
        if !are_of_one_cluster(first, probe.status()?) {
            let one = &given[0].address;
            let other = &probe.address;
            return Err(format!("{one} and {other} belong to different clusters"));
        }
    }
    let id = first.report.leader.ok_or_else(|| format!("{} knows no leader", given[0].address))?;
    let mut all = statuses(given).chain(found.and_then(|probe| probe.status.as_ref()));
    match all.find(|it| it.report.server == id && it.report.cluster == first.report.cluster) {
        Some(leader) if !leader.is_serving_leader() => {
            Err(format!("n{id} does not lead yet, or no longer"))
        }
        leader => Ok(leader.map(|leader| &leader.report)),
    }
}

/// Two clusters may have the same id, such as a restored copy and its original. They then have no
/// address in common.
fn are_of_one_cluster(one: &ServerStatus, other: &ServerStatus) -> bool {
    let [ours, theirs] = [one, other].map(|it| &it.details.client_addresses);
    let is_shared = |address| theirs.values().any(|it| it == address);
    one.report.cluster == other.report.cluster
        && (ours.is_empty() || theirs.is_empty() || ours.values().any(is_shared))
}

/// The client address that the first server has for its leader, unless that leader was given.
fn address_of_missing_leader(given: &[Probe]) -> Option<&String> {
    let ServerStatus { report, details, .. } = given[0].status.as_ref()?;
    let id = report.leader.filter(|id| statuses(given).all(|it| it.report.server != *id))?;
    details.client_addresses.get(&id)
}

#[cfg(test)]
mod tests;
