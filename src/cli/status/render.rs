//! Formats the results as a table or as JSON.

use std::collections::BTreeSet;

use crate::protocol::introspect::{
    PeerReport, Problem, ServerStatus, Severity, StatusDetails, StatusReport,
};

use super::probe::{Probe, statuses};
use crate::config::naming;

pub fn to_json(probes: &[Probe]) -> Vec<String> {
    let json = match probes {
        [one] => serde_json::to_string_pretty(one),
        several => serde_json::to_string_pretty(several),
    };
    vec![json.expect("a report serializes to JSON")]
}

pub fn to_table(probes: &[Probe]) -> Vec<String> {
    let width = probes.iter().map(|probe| probe.address.len()).max().unwrap_or(0).max(7);
    let reports = probes.iter().filter_map(Probe::report);
    let indexes = reports.map(|report| report.commit.max(report.applied).to_string().len());
    let digits = indexes.max().unwrap_or(0).max(9);
    let mut lines = vec![format!(
        "{:width$}  {:6}  {:13}  {:>6}  {:6}  {:>digits$}  {:>digits$}  peers",
        "address", "server", "role", "term", "leader", "commit", "applied"
    )];
    for Probe { address, member, status, error, .. } in probes {
        let Some(status @ ServerStatus { report, .. }) = status else {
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
        lines.extend(remarks(status).iter().map(|it| format!("{:width$}  {server:6}  {it}", "")));
    }
    lines.extend(change_lines(probes));
    lines.extend(notice_lines(probes));
    if are_all_links_encrypted(probes) {
        lines.push("links between servers: all TLS".to_owned());
    }
    lines.extend(store_line(probes));
    lines.extend(budget_line(probes));
    lines.extend(version_line(probes));
    lines
}

/// What is unusual about a server. Each remark gets a line below the server's row.
fn remarks(status: &ServerStatus) -> Vec<String> {
    let ServerStatus { report, details, problems } = status;
    let mut remarks = Vec::new();
    if status.is_read_replica() {
        remarks.push("read replica (a learner: no vote)".to_owned());
    } else if !report.votes {
        remarks.push("not a voter".to_owned());
    }
    remarks.extend(status.health_problem().map(|health| format!("UNHEALTHY: {health}")));
    let plain_links = details.peer_links.iter().filter(|(_, link)| *link == "plain");
    remarks.extend(plain_links.map(|(peer, _)| format!("PLAIN TEXT to n{peer}")));
    let problems = problems.iter().filter(|problem| problem.severity > Severity::Notice);
    remarks.extend(problems.flat_map(problem_lines));
    remarks
}

fn problem_lines(Problem { kind, severity, what, advice, .. }: &Problem) -> [String; 2] {
    let title = kind.replace('-', " ").to_uppercase();
    [format!("{title} ({}): {what}", severity.name()), format!("  -> {advice}")]
}

/// A notice is about the setup, which the servers usually share, so it is printed once.
fn notice_lines(probes: &[Probe]) -> BTreeSet<String> {
    let problems = statuses(probes).flat_map(|status| &status.problems);
    let line = |problem: &Problem| {
        let with_it = statuses(probes).filter(|status| status.problems.contains(problem));
        format!("notice for {}: {problem}", names(with_it.map(|it| &it.report.server)))
    };
    problems.filter(|problem| problem.severity == Severity::Notice).map(line).collect()
}

/// The additions and replacements that are under way.
fn change_lines(probes: &[Probe]) -> Vec<String> {
    let admitted: BTreeSet<_> = statuses(probes).flat_map(|it| &it.details.admitted).collect();
    let vacated: BTreeSet<_> = statuses(probes).flat_map(|it| &it.details.vacated).collect();
    let votes = |id| format!("n{id} is admitted, and votes once it runs and has caught up");
    let waits = |id| format!("n{id} was removed to be replaced, and has no successor yet");
    admitted.into_iter().map(votes).chain(vacated.into_iter().map(waits)).collect()
}

/// Whether every server has reported, and has only encrypted links. Until then, a cluster that is
/// moving to TLS must not require it.
fn are_all_links_encrypted(probes: &[Probe]) -> bool {
    let has_reported = |id: &u32| statuses(probes).any(|it| it.report.server == *id);
    probes.iter().all(|probe| {
        let Some(ServerStatus { details, .. }) = &probe.status else { return false };
        let is_encrypted = |(peer, link): (&u32, &String)| link == "tls" && has_reported(peer);
        !details.peer_links.is_empty() && details.peer_links.iter().all(is_encrypted)
    })
}

/// The cluster version, according to the server that has applied most. One that supports a higher
/// version is preferred, because it knows what the upgrade waits for.
fn version_line(probes: &[Probe]) -> Option<String> {
    let details = statuses(probes).map(|status| &status.details);
    let StatusDetails { cluster_version, cluster_version_max, upgrade_waits_for, .. } =
        details.max_by_key(|it| (it.cluster_version, it.cluster_version_max))?;
    let mut line = format!("cluster version {cluster_version}");
    if !upgrade_waits_for.is_empty() {
        let servers = names(upgrade_waits_for);
        line += &format!("; {cluster_version_max} waits for {servers} (older, or down)");
    }
    Some(line)
}

/// The budget of an entry, according to the server that has applied most.
fn budget_line(probes: &[Probe]) -> Option<String> {
    let details = &statuses(probes).max_by_key(|status| status.report.applied)?.details;
    let ms = details.entry_time_ms?;
    let mib = details.entry_memory_bytes? >> 20;
    let cause = limited_by("the memory", &details.entry_memory_limited_by);
    Some(format!("an entry may take {ms} ms and {mib} MiB{cause}"))
}

/// The limit on the store, according to the server that has applied most.
fn store_line(probes: &[Probe]) -> Option<String> {
    let details = &statuses(probes).max_by_key(|status| status.report.applied)?.details;
    let mib = details.store_limit_bytes? as f64 / f64::from(1 << 20);
    Some(format!("the store may take {mib:.1} MiB{}", limited_by("it", &details.store_limited_by)))
}

fn limited_by(what: &str, ids: &[u32]) -> String {
    if ids.is_empty() { String::new() } else { format!("; {what} is limited by {}", names(ids)) }
}

fn names<'a>(ids: impl IntoIterator<Item = &'a u32>) -> String {
    naming::list(ids.into_iter().map(|id| format!("n{id}")), " ")
}

/// For example `n2 stream match 120 12 ms ago`.
fn peer_text(peer: &PeerReport) -> String {
    let matched = peer.match_index.map_or(String::new(), |index| format!(" match {index}"));
    // A follower receives messages only from its leader.
    let contact = peer.last_contact_ms.map_or(String::new(), |age| format!(" {age} ms ago"));
    let vote = if peer.votes { "" } else { " (no vote)" };
    format!("n{} {}{matched}{contact}{vote}", peer.id, peer.state)
}
