//! Formats the results as a table or as JSON.

use std::collections::BTreeSet;

use crate::protocol::introspect::{PeerReport, StatusDetails, StatusReport};

use super::probe::Probe;

pub fn to_json(probes: &[Probe]) -> Vec<String> {
    let json = match probes {
        [one] => serde_json::to_string_pretty(one),
        several => serde_json::to_string_pretty(several),
    };
    vec![json.expect("a report serializes to JSON")]
}

pub fn to_table(probes: &[Probe]) -> Vec<String> {
    let width = probes.iter().map(|probe| probe.address.len()).max().unwrap_or(0).max(7);
    let reports = probes.iter().filter_map(|probe| probe.report.as_ref());
    let indexes = reports.map(|report| report.commit.max(report.applied).to_string().len());
    let digits = indexes.max().unwrap_or(0).max(9);
    let mut lines = vec![format!(
        "{:width$}  {:6}  {:13}  {:>6}  {:6}  {:>digits$}  {:>digits$}  peers",
        "address", "server", "role", "term", "leader", "commit", "applied"
    )];
    for Probe { address, member, report, details, error, .. } in probes {
        let Some(report) = report else {
            let member = member.map_or(String::new(), |id| format!("{:6}  ", format!("n{id}")));
            let error = error.as_deref().unwrap_or_default();
            lines.push(format!("{address:width$}  {member}{error}"));
            continue;
        };
        let StatusReport { term, commit, applied, role, .. } = report;
        let server = format!("n{}", report.server);
        let leader = report.leader.map_or("-".to_owned(), |leader| format!("n{leader}"));
        let peers: Vec<String> = report.peers.iter().map(peer_text).collect();
        lines.push(format!(
            "{address:width$}  {server:6}  {role:13}  {term:>6}  {leader:6}  {commit:>digits$}  \
             {applied:>digits$}  {}",
            peers.join(", ")
        ));
        if details.as_ref().is_some_and(|it| it.read_replicas.contains(&report.server)) {
            lines.push(format!("{:width$}  {server:6}  read replica (a learner: no vote)", ""));
        } else if !report.votes {
            lines.push(format!("{:width$}  {server:6}  not a voter", ""));
        }
        let health = details.as_ref().and_then(|details| details.health.as_deref());
        if let Some(health) = health.filter(|health| *health != "ok") {
            lines.push(format!("{:width$}  {server:6}  UNHEALTHY: {health}", ""));
        }
        let links = details.iter().flat_map(|details| &details.peer_links);
        for (peer, _) in links.filter(|(_, link)| *link == "plain") {
            lines.push(format!("{:width$}  {server:6}  PLAIN TEXT to n{peer}", ""));
        }
        for (is_full, what) in [(report.disk_full, "DISK"), (report.memory_full, "MEMORY")] {
            if is_full {
                lines.push(format!("{:width$}  {server:6}  {what} FULL: writes are refused", ""));
            }
        }
    }
    lines.extend(change_lines(probes));
    if are_all_links_encrypted(probes) {
        lines.push("links between servers: all TLS".to_owned());
    }
    lines.extend(budget_line(probes));
    lines.extend(version_line(probes));
    lines
}

/// The additions and replacements that are under way.
fn change_lines(probes: &[Probe]) -> Vec<String> {
    let details = || probes.iter().filter_map(|probe| probe.details.as_ref());
    let admitted: BTreeSet<_> = details().flat_map(|details| &details.admitted).collect();
    let vacated: BTreeSet<_> = details().flat_map(|details| &details.vacated).collect();
    let votes = |id| format!("n{id} is admitted, and votes once it runs and has caught up");
    let waits = |id| format!("n{id} was removed to be replaced, and has no successor yet");
    admitted.into_iter().map(votes).chain(vacated.into_iter().map(waits)).collect()
}

/// Whether every server has reported, and has only encrypted links. Until then, a cluster that is
/// moving to TLS must not require it.
fn are_all_links_encrypted(probes: &[Probe]) -> bool {
    let has_reported =
        |id: &u32| probes.iter().flat_map(|probe| &probe.report).any(|it| it.server == *id);
    probes.iter().all(|probe| {
        let Some(StatusDetails { peer_links, .. }) = &probe.details else { return false };
        let is_encrypted = |(peer, link): (&u32, &String)| link == "tls" && has_reported(peer);
        !peer_links.is_empty() && peer_links.iter().all(is_encrypted)
    })
}

/// The cluster version, according to the server that has applied most. One that supports a higher
/// version is preferred, because it knows what the upgrade waits for.
fn version_line(probes: &[Probe]) -> Option<String> {
    let details = probes.iter().filter_map(|probe| probe.details.as_ref());
    let StatusDetails { cluster_version, cluster_version_max, upgrade_waits_for, .. } =
        details.max_by_key(|it| (it.cluster_version, it.cluster_version_max))?;
    let servers: Vec<String> = upgrade_waits_for.iter().map(|id| format!("n{id}")).collect();
    let mut line = format!("cluster version {cluster_version}");
    if !servers.is_empty() {
        line +=
            &format!("; {cluster_version_max} waits for {} (older, or down)", servers.join(" "));
    }
    Some(line)
}

/// The budget of an entry, according to the server that has applied most.
fn budget_line(probes: &[Probe]) -> Option<String> {
    let newest = probes.iter().max_by_key(|probe| probe.report.as_ref().map(|it| it.applied))?;
    let details = newest.details.as_ref()?;
    let (ms, mib) = (details.entry_time_ms?, details.entry_memory_bytes? >> 20);
    let mut line = format!("an entry may take {ms} ms and {mib} MiB");
    if !details.entry_memory_limited_by.is_empty() {
        line += "; the memory is limited by";
        line.extend(details.entry_memory_limited_by.iter().map(|id| format!(" n{id}")));
    }
    Some(line)
}

/// For example `n2 stream match 120 12 ms ago`.
fn peer_text(peer: &PeerReport) -> String {
    let matched = peer.match_index.map_or(String::new(), |index| format!(" match {index}"));
    let contact = match peer.last_contact_ms {
        Some(age) => format!(" {age} ms ago"),
        None => String::new(), // a follower receives messages only from its leader
    };
    let vote = if peer.votes { "" } else { " (no vote)" };
    format!("n{} {}{matched}{contact}{vote}", peer.id, peer.state)
}
