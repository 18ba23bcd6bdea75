//! `--wait-ready` for the whole cluster: decides whether the next server may be stopped.
//!
//! It may if the ready voters, less any one, are a majority of the voters in the leader's log. The
//! configuration file cannot tell, because it may list fewer or more servers than vote. And no
//! change may be under way, because a replacement passes through a smaller membership.
//!
//! A damaged voter does not count, because it might not start again after a power failure.
//!
//! A cluster of one or two voters has none to spare. It is ready when all of its voters are, unless
//! the file lists a server that has yet to join, as after `restore --alone`.

use std::collections::BTreeSet;

use crate::cli::status::probe::{Probe, statuses};
use crate::config::naming::place;
use crate::protocol::introspect::{ServerStatus, StatusDetails, StatusReport};

/// The fewest voters that keep a majority while one is stopped.
const FAULT_TOLERANT_VOTERS_MIN: usize = 3;

/// Which servers the operator has asked about.
#[derive(Default)]
pub enum Scope {
    /// The current members.
    #[default]
    Members,
    /// Those at the given addresses. `listed` has the places in the configuration file.
    Given { listed: Option<BTreeSet<u32>> },
}

impl Scope {
    /// The servers that must be ready. A read replica must be only if it was named.
    pub(super) fn required(&self, probes: &[Probe]) -> Vec<Probe> {
        let newest = statuses(probes).max_by_key(|status| status.report.applied);
        let replicas = newest.map_or(&[][..], |status| &status.details.read_replicas);
        let is_no_replica = |probe: &&Probe| {
            let id = probe.member.or(probe.report().map(|report| report.server));
            id.is_none_or(|id| !replicas.contains(&id))
        };
        let voters: Vec<Probe> = probes.iter().filter(is_no_replica).cloned().collect();
        if matches!(self, Scope::Members) && !voters.is_empty() { voters } else { probes.to_vec() }
    }

    /// One server is a readiness probe, and two out of more are two probes. More are taken for the
    /// whole cluster, because the operator may not know of all voters.
    pub(super) fn is_whole_cluster(&self, given: &[Probe], voters: &Voters) -> bool {
        let Scope::Given { listed } = self else { return true };
        let ids = ids_of(given);
        let places = ids.iter().copied().map(place).collect();
        match ids.len() {
            1 => false,
            2 => voters.ids.is_subset(&ids) || listed.as_ref() == Some(&places),
            _ => true,
        }
    }
}

/// The voters, according to the leader or, if that cannot be queried, to another ready server.
pub(super) struct Voters<'a> {
    report: &'a StatusReport,
    details: &'a StatusDetails,
    ids: BTreeSet<u32>,
}

impl<'a> Voters<'a> {
    pub(super) fn of(probe: &'a Probe) -> Voters<'a> {
        let status @ ServerStatus { report, details, .. } = probe.status().expect("it is ready");
        Voters { report, details, ids: status.members().voters().map(|it| it.id).collect() }
    }

    pub(super) fn is_ours(&self, probe: &Probe) -> bool {
        probe.report().is_some_and(|report| report.cluster == self.report.cluster)
    }

    /// The client addresses of the other voters, unless the given ones are enough.
    pub(super) fn addresses_to_ask(&self, given: &[Probe]) -> Vec<String> {
        let intact = ids_of(given.iter().filter(|probe| !probe.is_damaged()));
        if self.ids.intersection(&intact).count() >= self.needed() {
            return Vec::new();
        }
        let address = |id| self.details.client_addresses.get(id).cloned();
        self.ids.difference(&ids_of(given)).filter_map(address).collect()
    }

    /// A majority and one more, or else all.
    fn needed(&self) -> usize {
        (self.ids.len() / 2 + 2).min(self.ids.len())
    }

    /// Checks that any server may be stopped. Returns a warning if the cluster is too small for
    /// that.
    pub(super) fn check<'b>(
        &self,
        ready: impl IntoIterator<Item = &'b Probe>,
    ) -> Result<Option<String>, String> {
        self.check_no_change()?;
        let (damaged, ready): (Vec<_>, Vec<_>) = ready.into_iter().partition(|it| it.is_damaged());
        let damaged = ids_of(damaged);
        let ready = ids_of(ready);
        let count = self.ids.len();
        let missing: Vec<_> = self.ids.difference(&ready).map(|id| format!("n{id}")).collect();
        if count - missing.len() < self.needed() {
            let advice = match self.ids.intersection(&damaged).next() {
                Some(id) => format!("n{id} has damaged files: repair it before any other restart"),
                None => "Start them, or use `member replace` or `member remove`".to_owned(),
            };
            return Err(format!(
                "no majority of the {count} voters would remain without one more server; not \
                 ready: {}. {advice}",
                missing.join(" ")
            ));
        }
        if count >= FAULT_TOLERANT_VOTERS_MIN {
            return Ok(None);
        }
        Ok(Some(format!(
            "with fewer than {FAULT_TOLERANT_VOTERS_MIN} voters, the cluster is unavailable while \
             a voter is stopped"
        )))
    }

    /// Checks that a cluster with too few voters has, or has removed, a server in each of the
    /// `listed` places.
    pub(super) fn check_none_expected(&self, listed: &[u32]) -> Result<(), String> {
        let StatusDetails { read_replicas, removed, .. } = self.details;
        if self.ids.len() >= FAULT_TOLERANT_VOTERS_MIN {
            return Ok(());
        }
        let known = self.ids.iter().chain(read_replicas).chain(removed);
        let known: BTreeSet<u32> = known.copied().map(place).collect();
        match listed.iter().find(|it| !known.contains(it)) {
            Some(id) => Err(format!(
                "server {id} is in the file, but has not joined: start it with `serve \
                 --bootstrap`, or delete its [[server]] block"
            )),
            None => Ok(()),
        }
    }

    fn check_no_change(&self) -> Result<(), String> {
        let StatusDetails { admitted, vacated, read_replicas, .. } = self.details;
        // Besides the voters, a leader tracks only its learners.
        let learners = self.report.peers.iter().filter(|it| !it.votes && it.match_index.is_some());
        let joining = learners.map(|peer| &peer.id).filter(|id| !read_replicas.contains(id));
        if let Some(id) = admitted.iter().chain(joining).next() {
            return Err(format!("n{id} is being added, and does not vote yet"));
        }
        if let Some(&id) = vacated.first() {
            return Err(format!(
                "n{id} is being replaced: start its successor, or cancel with `member remove {}`",
                place(id)
            ));
        }
        match self.details.member_change_pending {
            true => Err("a change to the members is not complete".to_owned()),
            false => Ok(()),
        }
    }
}

fn ids_of<'a>(probes: impl IntoIterator<Item = &'a Probe>) -> BTreeSet<u32> {
    probes.into_iter().filter_map(Probe::report).map(|report| report.server).collect()
}
