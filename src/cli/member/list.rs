//! `member list`.

use std::time::{Duration, Instant};

use crate::protocol::introspect::{MemberReport, MemberState, MembersReport};

use super::cluster::Cluster;
use super::reachability;
use super::view::View;
use crate::cli::exit::Failure;
use crate::cli::output;

/// After this long without the leader's report, another server's is shown.
const LEADER_WAIT: Duration = Duration::from_millis(1500);

pub fn run(cluster: &mut Cluster, json: bool) -> Result<(), Failure> {
    let report = find_report(cluster)?;
    let lines = match json {
        true => vec![serde_json::to_string_pretty(&report).expect("a report serializes to JSON")],
        false => table(&View { report, watched: Duration::ZERO }),
    };
    Ok(output::print_lines(&lines)?)
}

fn find_report(cluster: &mut Cluster) -> Result<MembersReport, Failure> {
    let start = Instant::now();
    loop {
        if let Some(view) = cluster.try_view()? {
            return Ok(view.report);
        }
        if start.elapsed() > LEADER_WAIT || cluster.is_overdue() {
            if let Some(report) = cluster.any_report() {
                output::warn(&format!(
                    "no leader answers; this list from n{} may be outdated",
                    report.server
                ));
                return Ok(report.clone());
            }
            if cluster.servers.is_settled() {
                return Err(
                    cluster.refusal(&format!("no member answers: {}", cluster.servers.describe()))
                );
            }
        }
        cluster.wait("waiting for a leader")?;
    }
}

fn table(view: &View) -> Vec<String> {
    let header = ["id", "server", "state", "contact", "behind", "client", "peer", "http"];
    let rows = view.report.members.iter().map(|member| row(view, member));
    let rows: Vec<[String; 8]> = [header.map(String::from)].into_iter().chain(rows).collect();
    let width = |column: usize| rows.iter().map(|row| row[column].len()).max().unwrap_or(0);
    let line = |row: &[String; 8]| {
        let cells = row.iter().enumerate().map(|(at, cell)| format!("{cell:0$}", width(at)));
        cells.collect::<Vec<_>>().join("  ").trim_end().to_owned()
    };
    let replicas = view.report.members.iter().filter(|member| member.read_replica);
    let notes = replicas.map(|it| format!("n{} is a read replica, and stays a learner", it.id));
    // A server that is down cannot be reached either, which its row says.
    let running = view.report.members.iter().filter(|member| member.connected);
    let problems = running.filter_map(reachability::problem);
    rows.iter().map(line).chain(notes).chain(problems).collect()
}

fn row(view: &View, member: &MemberReport) -> [String; 8] {
    let is_silent = |ms| Duration::from_millis(ms) > view.election_timeout();
    let contact = match member.last_contact_ms {
        _ if !member.connected => "down",
        Some(ms) if is_silent(ms) && view.report.is_from_leader() => "silent",
        // A new leader assumes that it has just heard from everyone.
        _ if member.state == MemberState::Voter && member.match_index == Some(0) => "silent",
        _ => "up",
    };
    let behind = member.match_index.map(|index| view.report.commit.saturating_sub(index));
    let or_dash = |text: &Option<String>| text.as_deref().unwrap_or("-").escape_debug().to_string();
    [
        member.place.to_string(),
        format!("n{}", member.id),
        if view.is_leader(member) { "leader" } else { member.state.name() }.to_owned(),
        contact.to_owned(),
        or_dash(&behind.map(|entries| entries.to_string())),
        or_dash(&member.client),
        or_dash(&member.peer),
        or_dash(&member.http),
    ]
}
