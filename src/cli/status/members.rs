//! Finds a cluster's current members, starting from the servers in `cluster.toml`.
//!
//! The file is only a hint. Servers are added, removed, replaced and moved without editing it.

use std::collections::BTreeSet;

use crate::cli::client::Connector;
use crate::config::ClusterConfig;
use crate::config::naming;
use crate::protocol::introspect::StatusReport;

use super::probe::{Probe, statuses};

/// The file's servers name the leader, the leader names the rest, and the last round queries those.
const ROUNDS_MAX: usize = 3;

/// The answers of the members.
pub struct Survey {
    pub members: Vec<Probe>,
    /// The places in the file, if the members were found through it.
    pub places: Vec<u32>,
}

/// Queries the current members, in the order of their places. If no server answers, these are the
/// servers in the file.
pub fn survey(file: &ClusterConfig, connector: &Connector) -> Survey {
    let listed = file.members();
    let addresses: Vec<String> = listed.iter().map(|it| it.client.clone()).collect();
    let mut probes = Probe::of_all(&addresses, connector);
    let places = listed.iter().map(|it| naming::place(it.id)).collect();
    for _ in 1..ROUNDS_MAX {
        let addresses = members(file, &probes).into_iter().map(|(_, address)| address);
        let is_new = |address: &String| probes.iter().all(|probe| probe.address != *address);
        let new: Vec<String> = addresses.filter(is_new).collect();
        probes.extend(Probe::of_all(&new, connector));
    }
    let members = members(file, &probes);
    if members.is_empty() {
        return Survey { members: probes, places };
    }
    let take = |(id, address): (u32, String)| {
        let mut probe = probes.remove(probes.iter().position(|it| it.address == address)?);
        probe.member = probe.status.is_none().then_some(id);
        Some(probe)
    };
    let members = members.into_iter().filter_map(take).collect();
    Survey { members, places }
}

/// The id and the client address of each member, according to the best informed server.
fn members(file: &ClusterConfig, probes: &[Probe]) -> Vec<(u32, String)> {
    let informed = statuses(probes).filter(|it| it.report.votes || it.is_read_replica());
    let best = informed.max_by_key(|answer| {
        let is_ours = naming::configured_cluster(&answer.report.cluster) == file.cluster.id;
        (is_ours, answer.is_serving_leader(), answer.report.commit)
    });
    let Some(best) = best else { return Vec::new() };
    let mut ids: BTreeSet<u32> = best.members().members.iter().map(|member| member.id).collect();
    // A server made by `init --join` is shown while it waits to be added.
    let places: BTreeSet<u32> = ids.iter().copied().map(naming::place).collect();
    let reports = probes.iter().filter_map(Probe::report);
    let waiting = reports.filter(|it| !it.votes && it.last_index == 0).map(|it| it.server);
    ids.extend(waiting.filter(|id| !places.contains(&naming::place(*id))));

    let address_of = |id: u32| {
        let is_it = |it: &StatusReport| it.server == id && it.cluster == best.report.cluster;
        let answered = probes.iter().find(|probe| probe.report().is_some_and(is_it));
        let listed = file.servers.iter().find(|server| server.id == naming::place(id));
        (answered.map(|probe| &probe.address))
            .or(best.details.client_addresses.get(&id))
            .or(listed.map(|server| &server.client))
    };
    let with_address = |id| Some((id, address_of(id)?.clone()));
    let mut members: Vec<_> = ids.into_iter().filter_map(with_address).collect();
    members.sort_by_key(|(id, _)| naming::place(*id));
    members
}
