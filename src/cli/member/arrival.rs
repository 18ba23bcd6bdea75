//! Waits for an admitted server to catch up, and reports its progress.

use std::time::{Duration, Instant};

use crate::protocol::introspect::{MemberReport, MemberState, MembersReport};

use super::start_command::start_command;
use super::view::names;
use super::{Context, Wait, reachability};
use crate::cli::exit::{FAILED, FALSE, Failure};
use crate::cli::output;

/// The time allowed for a running server to connect to the leader after its admission. The leader
/// then has the same time to connect back to that server.
pub const APPEARANCE: Duration = Duration::from_secs(4);

/// Waits until the server is a voter, or until a read replica has caught up, and returns the text
/// to print. It may stop early if the server is not running or cannot be reached.
pub fn wait(context: &mut Context, id: u32) -> Result<String, Failure> {
    let start = Instant::now();
    let mut has_appeared = false;
    let mut promoted_at = None;
    let mut unreachable_since = None;
    let mut earlier_commit = None;
    loop {
        let report = context.cluster.view()?.report;
        let Some(member) = report.member(id) else {
            return Err(Failure::new(FAILED, format!("n{id} has been removed again")));
        };
        has_appeared |= member.connected;
        let is_overdue = context.cluster.is_overdue();
        let is_absent = !has_appeared && (start.elapsed() > APPEARANCE || is_overdue);
        promoted_at = promoted_at.filter(|(term, _)| *term == report.term);
        let problem = reachability::problem(member).filter(|_| member.connected);
        unreachable_since = problem.as_ref().and(unreachable_since.or(Some(Instant::now())));
        // Under load, a distant replica never reaches the latest commit index. It therefore counts
        // as caught up at the commit index of the first report.
        let target = *earlier_commit.get_or_insert(report.commit);
        let progress = if member.state == MemberState::Voter {
            let (_, index) = *promoted_at.get_or_insert((report.term, report.last_index));
            if report.commit >= index {
                warn_if_closed_to_clients(context, member);
                return Ok(format!("n{id} is a voter; the voters are {}", names(report.voters())));
            }
            format!("waiting for the promotion of n{id} to commit")
        } else if member.read_replica && member.connected && member.match_index >= Some(target) {
            warn_if_closed_to_clients(context, member);
            let voters = names(report.voters());
            return Ok(format!(
                "n{id} is a read replica and has caught up; the voters are {voters}"
            ));
        } else if context.wait == Wait::No || context.wait == Wait::IfRunning && is_absent {
            return Ok(how_to_start(context, member));
        } else if let Some(problem) = problem {
            let has_lasted = unreachable_since.is_some_and(|it| it.elapsed() > APPEARANCE);
            if is_overdue || has_lasted && context.wait != Wait::Yes {
                let advice = reachability::advice(member);
                return Err(Failure::new(FALSE, format!("n{id} runs, but {problem}. {advice}")));
            }
            problem
        } else {
            progress(context, &report, member)
        };
        context.cluster.wait(&progress)?;
    }
}

/// Warns if the member's client address is unreachable from here. The leader connects only to the
/// peer address, so its report cannot reveal this problem.
pub fn warn_if_closed_to_clients(context: &Context, member: &MemberReport) {
    if let Some(warning) = reachability::client_warning(member, &context.cluster.servers.connector)
    {
        output::warn(&warning);
    }
}

fn progress(context: &Context, report: &MembersReport, member: &MemberReport) -> String {
    let id = member.id;
    match (member.snapshot_percent, member.match_index) {
        _ if !member.connected => {
            let command = start_command(context.file.as_ref(), member);
            let problem = reachability::problem(member).map(|it| format!(" ({it})"));
            format!("n{id} is admitted; waiting for `{command}`{}", problem.unwrap_or_default())
        }
        (Some(percent), _) => format!("n{id} has {percent} % of the snapshot"),
        (_, Some(index)) => format!("n{id} is catching up: at index {index} of {}", report.commit),
        _ => format!("n{id} is waiting for its turn to catch up"),
    }
}

fn how_to_start(context: &Context, member: &MemberReport) -> String {
    let outcome =
        if member.read_replica { "serves as a read replica" } else { "becomes a voter by itself" };
    let admitted = format!("admitted n{}; it {outcome} once it", member.id);
    if member.connected {
        return format!("{admitted} has caught up");
    }
    let directory = if member.claimed { "its data directory" } else { "an empty data directory" };
    let command = start_command(context.file.as_ref(), member);
    if let Some(problem) = reachability::problem(member) {
        output::note(&format!("raft-server: so far, {problem}"));
    }
    format!("{admitted} runs. On its host, with {directory}:\n\n  {command}")
}
