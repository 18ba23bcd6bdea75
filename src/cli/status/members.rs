//! Finds a cluster's current members, starting from the servers in `cluster.toml`.
//!
//! The file is only a hint. Servers are added, removed, replaced and moved without editing it.

use std::collections::BTreeSet;

use crate::cli::client::Connector;
use crate::config::ClusterConfig;
use crate::config::naming;

use super::probe::Probe;

/// The file's servers name the leader, the leader names the rest, and the last round queries those.
const ROUNDS_MAX: usize = 3;

/// Queries the current members, in the order of their places. If no server answers, these are the
/// servers in the file.
pub fn probe(file: &ClusterConfig, connector: &Connector) -> Vec<Probe> {
    survey(file, connector).members
}

/// The answers of the members, and those at the file's other addresses.
pub struct Survey {
    pub members: Vec<Probe>,
    pub others: Vec<Probe>,
    /// The places in the file, if the members were found through it.
    pub places: Vec<u32>,
}

/// Like [`probe`], but keeps all answers.
pub fn survey(file: &ClusterConfig, connector: &Connector) -> Survey {
    let listed = file.members();
    let mut probes = Probe::of_all(listed.iter().map(|it| it.client.as_str()), connector);
    let places = listed.iter().map(|it| naming::place(it.id)).collect();
    for _ in 1..ROUNDS_MAX {
        let members = members(file, &probes);
        let addresses = members.iter().map(|(_, address)| address.as_str());
        let is_new = |address: &&str| probes.iter().all(|probe| probe.address != *address);
        let more = Probe::of_all(addresses.filter(is_new), connector);
        probes.extend(more);
    }
    let members = members(file, &probes);
    if members.is_empty() {
        return Survey { members: probes, others: Vec::new(), places };
    }
    let take = |(id, address): (u32, String)| {
        let mut probe = probes.remove(probes.iter().position(|it| it.address == address)?);
        probe.member = probe.report.is_none().then_some(id);
        Some(probe)
    };
    let members = members.into_iter().filter_map(take).collect();
    Survey { members, others: probes, places }
}

/// The id and the client address of each member, according to the best informed server.
fn members(file: &ClusterConfig, probes: &[Probe]) -> Vec<(u32, String)> {
    let answers = || probes.iter().filter_map(|it| Some((it, it.report.as_ref()?)));
    let informed = answers().filter(|(probe, report)| report.votes || probe.is_read_replica());
    let best = informed.max_by_key(|(probe, report)| {
        let is_ours = naming::configured_cluster(&report.cluster) == file.cluster.id;
        (is_ours, probe.is_serving_leader(), report.commit)
    });
    let Some((Probe { details: Some(details), .. }, best)) = best else { return Vec::new() };
    // Besides the voters, a leader tracks only its learners.
    let peers = best.peers.iter().filter(|peer| peer.votes || peer.match_index.is_some());
    let mut ids: BTreeSet<u32> = peers.map(|peer| peer.id).chain([best.server]).collect();
    ids.extend(details.admitted.iter().chain(&details.read_replicas));
    // A server made by `init --join` is shown while it waits to be added.
    let places: BTreeSet<u32> = ids.iter().copied().map(naming::place).collect();
    let waiting = answers().filter(|(_, it)| !it.votes && it.last_index == 0);
    ids.extend(waiting.map(|(_, it)| it.server).filter(|id| !places.contains(&naming::place(*id))));

    let address_of = |id: u32| {
        let answered = answers().find(|(_, it)| it.server == id && it.cluster == best.cluster);
        let listed = file.servers.iter().find(|server| server.id == naming::place(id));
        (answered.map(|(probe, _)| &probe.address))
            .or(details.client_addresses.get(&id))
            .or(listed.map(|server| &server.client))
    };
    let with_address = |id| Some((id, address_of(id)?.clone()));
    let mut members: Vec<_> = ids.into_iter().filter_map(with_address).collect();
    members.sort_by_key(|(id, _)| naming::place(*id));
    members
}
