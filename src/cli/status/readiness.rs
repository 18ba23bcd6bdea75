//! `--wait-ready`: decides when the next server of a rolling restart may be stopped.
//!
//! That depends on all voters, so those that were not given are queried too, at the addresses that
//! the given ones report. A report alone proves little: a follower does not know how far behind it
//! is, nor a leader that it has just been cut off. So every report is compared with the leader's,
//! and every server that counts must then complete a linearizable read.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use raft_server::protocol::introspect::{PeerState, RoleName, StatusReport};

use super::probe::{self, Probe};

/// A server that lags more is not ready: if another one stops, writes wait until it catches up.
const LAG_MAX: Duration = Duration::from_millis(200);

/// The leader has lost touch with a server that has been silent for longer. Needed only for a voter
/// that cannot be queried.
const SILENCE_MS_MAX: u64 = 1000;

/// What successive polls remember: the leader's commit indexes, with their times.
///
/// Comparing with the commit index at the start of the wait would not be enough, because more is
/// committed while a server catches up.
#[derive(Default)]
pub struct Readiness {
    committed: VecDeque<(Duration, u64)>,
}

impl Readiness {
    /// One poll. The error says what is not ready.
    pub fn poll(&mut self, given: &[Probe], now: Duration) -> Result<(), String> {
        let addresses = other_voters(given);
        let others = addresses.keys().copied().zip(Probe::of_all(addresses.values().copied()));
        let others = others.collect();
        let ready = self.check_reports(given, &others, now)?;
        probe::confirm_all(ready).inspect_err(|_| self.committed.clear())
    }

    /// Returns the addresses of the servers that look ready, if they are enough.
    pub fn check_reports<'a>(
        &mut self,
        given: &[Probe<'a>],
        others: &BTreeMap<u32, Probe<'a>>,
        now: Duration,
    ) -> Result<Vec<&'a str>, String> {
        // After a failure, earlier samples would be too old by the next successful poll.
        let leader = find_leader(given, others).inspect_err(|_| self.committed.clear())?;
        let cluster = Cluster { leader, needed: self.needed_index(leader.commit, now) };
        given.iter().try_for_each(|probe| cluster.check(probe, None))?;

        let mut addresses: Vec<&str> = given.iter().map(|probe| probe.address).collect();
        let given: BTreeSet<u32> = reports(given).map(|report| report.server).collect();
        let mut problems = Vec::new();
        for id in voters(leader).filter(|id| !given.contains(id)) {
            let checked = match others.get(&id) {
                Some(probe) => {
                    cluster.check(probe, Some(id)).map(|()| addresses.push(probe.address))
                }
                None => cluster.check_at_leader(id),
            };
            problems.extend(checked.err());
        }
        let voters = voters(leader).count();
        let is_one_spare = voters - problems.len() > voters / 2 + 1;
        if problems.is_empty() || is_one_spare {
            return Ok(addresses);
        }
        Err(format!("a restart would leave no majority: {}", problems.join("; ")))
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

/// What each server is compared with.
struct Cluster<'a> {
    leader: &'a StatusReport,
    /// The index that a server must have stored and applied.
    needed: u64,
}

impl Cluster<'_> {
    /// Whether the server could be part of the next majority.
    fn check(&self, probe: &Probe, expected_id: Option<u32>) -> Result<(), String> {
        let (report, leader) = (probe.report()?, self.leader);
        let (id, reached) = (report.server, report.applied.min(report.durable_index));
        let health = probe.details.as_ref().and_then(|details| details.health.as_deref());
        let problem = if report.cluster != leader.cluster || expected_id.is_some_and(|it| it != id)
        {
            format!("is n{id} of the cluster {}", report.cluster)
        } else if let Some(health) = health.filter(|health| *health != "ok") {
            format!("reports the health {health}")
        } else if !report.votes || voters(leader).all(|voter| voter != id) {
            "is not a voter".to_owned()
        } else if (report.term, report.leader) != (leader.term, Some(leader.server)) {
            format!("does not follow n{} in term {}", leader.server, leader.term)
        } else if report.disk_full {
            "has a full disk".to_owned()
        } else if reached < self.needed {
            format!("is at index {reached} of {}", self.needed)
        } else if leader.peers.iter().any(|it| it.id == id && it.state != PeerState::Stream) {
            "does not get the leader's new entries".to_owned()
        } else {
            return Ok(());
        };
        Err(format!("{} {problem}", probe.address))
    }

    /// For a voter without a known address, as when the given servers are too old to report them.
    fn check_at_leader(&self, id: u32) -> Result<(), String> {
        let is_ready = self.leader.peers.iter().any(|peer| {
            (peer.id, peer.state) == (id, PeerState::Stream)
                && peer.match_index.is_some_and(|index| index >= self.needed)
                && peer.last_contact_ms.is_some_and(|ms| ms <= SILENCE_MS_MAX)
        });
        if is_ready { Ok(()) } else { Err(format!("the leader reports n{id} as down or behind")) }
    }
}

/// The report of the leader of the given servers, which must all belong to one cluster.
fn find_leader<'a>(
    given: &'a [Probe],
    others: &'a BTreeMap<u32, Probe>,
) -> Result<&'a StatusReport, String> {
    let first = given[0].report()?;
    for probe in given {
        if probe.report()?.cluster != first.cluster || have_no_address_in_common(&given[0], probe) {
            let (one, other) = (given[0].address, probe.address);
            return Err(format!("{one} and {other} belong to different clusters"));
        }
    }
    let id = first.leader.ok_or_else(|| format!("{} knows no leader", given[0].address))?;
    let leader = match (reports(given).find(|report| report.server == id), others.get(&id)) {
        (Some(report), _) => report,
        (None, Some(probe)) => probe.report().map_err(|error| format!("the leader {error}"))?,
        (None, None) => return Err(format!("the address of the leader n{id} must be given too")),
    };
    let leads = leader.role == RoleName::Leader && leader.committed_in_term;
    leads.then_some(leader).ok_or_else(|| format!("n{id} does not lead yet, or no longer"))
}

/// Tells apart two clusters that have the same id, such as a restored copy and its original.
fn have_no_address_in_common(one: &Probe, other: &Probe) -> bool {
    let [one, other] = [one, other].map(|probe| {
        let details = probe.details.iter();
        details.flat_map(|details| details.client_addresses.values()).collect::<BTreeSet<_>>()
    });
    !one.is_empty() && !other.is_empty() && one.is_disjoint(&other)
}

/// The client addresses of the voters that were not given, by id.
fn other_voters<'a>(given: &'a [Probe]) -> BTreeMap<u32, &'a str> {
    let mut missing: BTreeSet<u32> = reports(given).flat_map(voters).collect();
    missing.retain(|id| reports(given).all(|report| report.server != *id));
    let details = given.iter().filter_map(|probe| probe.details.as_ref());
    let addresses = details.flat_map(|details| &details.client_addresses);
    addresses.filter(|(id, _)| missing.contains(id)).map(|(id, at)| (*id, at.as_str())).collect()
}

fn reports<'a>(probes: &'a [Probe]) -> impl Iterator<Item = &'a StatusReport> {
    probes.iter().filter_map(|probe| probe.report.as_ref())
}

fn voters(report: &StatusReport) -> impl Iterator<Item = u32> {
    let peers = report.peers.iter().filter(|peer| peer.votes).map(|peer| peer.id);
    report.votes.then_some(report.server).into_iter().chain(peers)
}

#[cfg(test)]
mod tests;
