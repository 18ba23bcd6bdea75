//! `leader transfer` (diss. §3.10).

use std::time::{Duration, Instant};

use crate::protocol::introspect::{MemberReport, MemberState};

use super::cluster::{Answer, Cluster};
use super::name::Name;
use super::view::{Liveness, View};
use crate::cli::exit::{FALSE, Failure};

/// The leader takes no writes during an attempt, so the attempts must not go on until the timeout.
const ATTEMPTS_MAX: u32 = 3;

/// A healthy voter answers a heartbeat well within this time. After it, a nearer voter that has
/// stayed silent is passed over.
const NEAREST_WAIT_MAX: Duration = Duration::from_millis(500);

/// Makes `to` the leader, or else any other voter. Returns what to report.
pub fn run(cluster: &mut Cluster, to: Option<Name>, waits: bool) -> Result<String, Failure> {
    let mut view = cluster.view()?;
    let first = view.report.server;
    let to = to.map(|name| name.find(&view.report).map(|it| it.id)).transpose()?;
    if to == Some(first) {
        return Ok(format!("n{first} is already the leader"));
    }
    let mut attempts = 0;
    let mut retry_at = Instant::now();
    let mut progress = "checking which servers respond".to_owned();
    while to.map_or(view.report.server == first, |to| view.report.server != to) {
        if Instant::now() >= retry_at
            && let Some(successor) = successor(&view, to).map_err(|why| cluster.refusal(&why))?
        {
            let id = successor.id;
            if attempts == ATTEMPTS_MAX {
                let text = format!("n{id} has not taken over; see `raft-server status`");
                return Err(Failure::new(FALSE, text));
            }
            progress = match cluster.request(&view, &["TRANSFER", &id.to_string(), "RELAY"])? {
                Answer::Done(_) if !waits => {
                    return Ok(format!("n{first} is transferring leadership to n{id}"));
                }
                Answer::Done(_) => {
                    attempts += 1;
                    retry_at = Instant::now() + 3 * view.election_timeout();
                    format!("waiting for n{id} to take over")
                }
                Answer::Waiting(why) => why,
            };
        }
        cluster.wait(&progress)?;
        view = cluster.view()?;
    }
    let leader = view.report.server;
    let term = view.report.term;
    Ok(format!("n{leader} is the leader in term {term}, instead of n{first}"))
}

/// `None` if it is not known yet who is running.
fn successor(view: &View, to: Option<u32>) -> Result<Option<&MemberReport>, String> {
    let leader = view.report.server;
    let Some(to) = to else {
        return match view.are_up(1, leader) {
            Some(false) => {
                Err(format!("there is no other running voter to take over from n{leader}"))
            }
            _ => Ok(nearest(view)),
        };
    };
    let voter = view.report.member(to).filter(|it| it.state == MemberState::Voter);
    let voter = voter.ok_or_else(|| format!("n{to} is not a voter, so it cannot lead"))?;
    match view.liveness(voter) {
        Liveness::Up => Ok(Some(voter)),
        Liveness::Down => Err(format!("n{to} is not responding, so it cannot lead")),
        Liveness::Unknown => Ok(None),
    }
}

/// The nearest voter that is running. `None` while a nearer one may still answer.
fn nearest(view: &View) -> Option<&MemberReport> {
    let leader = view.report.server;
    let find = |liveness, id: u32| view.voters(liveness, leader).find(|it| it.id == id);
    for &id in &view.report.successors {
        if view.watched < NEAREST_WAIT_MAX && find(Liveness::Unknown, id).is_some() {
            return None;
        }
        if let Some(voter) = find(Liveness::Up, id) {
            return Some(voter);
        }
    }
    // No follower is up to date.
    view.voters(Liveness::Up, leader).max_by_key(|it| it.match_index)
}
