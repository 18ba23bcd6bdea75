//! `member remove`.

use crate::protocol::introspect::{MemberReport, MemberState};

use super::cluster::{Answer, Cluster};
use super::name::Name;
use super::view::{Liveness, View, names};
use super::{Context, Wait, transfer};
use crate::cli::exit::Failure;
use crate::cli::output;

/// Returns what to report.
pub fn run(context: &mut Context, name: Name) -> Result<String, Failure> {
    let is_listed = context.block(name.place()).is_some();
    let cluster = &mut context.cluster;
    let mut view = cluster.view()?;
    let id = match (name.find(&view.report), name.successor(&view.report)) {
        (Ok(member), _) => member.id,
        (_, Some(next)) => return Ok(format!("n{} was already replaced by n{}", name.id, next.id)),
        (Err(unknown), None) => {
            let former = name.former(&view.report, is_listed).ok_or(unknown)?;
            if view.report.vacated.contains(&former) {
                return cancel_replacement(cluster, view, former);
            }
            return Ok(format!("n{former} is not a member; there is nothing to remove"));
        }
    };
    // A membership is in force before it is committed, and a new leader may overwrite it.
    let mut removed_at = None;
    loop {
        let progress = match view.report.member(id) {
            None => {
                let term = view.report.term;
                let last_index = view.report.last_index;
                let (_, index) = *removed_at.get_or_insert((term, last_index));
                if view.report.commit >= index {
                    let voters = names(view.report.voters());
                    return Ok(format!(
                        "removed n{id}, which may be stopped; the voters are {voters}"
                    ));
                }
                "waiting for the removal to commit".to_owned()
            }
            Some(member) if !is_safe(&view, member).map_err(|why| cluster.refusal(&why))? => {
                "checking which servers respond".to_owned()
            }
            Some(member) if view.is_leader(member) => {
                output::note(&format!("raft-server: {}", transfer::run(cluster, None, true)?));
                format!("removing n{id}")
            }
            Some(_) => match request_removal(cluster, &view, id)? {
                None if context.wait == Wait::No => return Ok(format!("n{id} is being removed")),
                None => format!("removing n{id}"),
                Some(why) => why,
            },
        };
        cluster.wait(&progress)?;
        view = cluster.view()?;
        removed_at = removed_at.filter(|(term, _)| *term == view.report.term);
    }
}

/// Returns what the leader is waiting for, unless it has accepted the request.
fn request_removal(cluster: &mut Cluster, view: &View, id: u32) -> Result<Option<String>, Failure> {
    match cluster.request(view, &["REMOVE", &id.to_string(), "RELAY"]) {
        Ok(Answer::Done(_)) => Ok(None),
        Ok(Answer::Waiting(why)) => Ok(Some(why)),
        // The leader refuses if an earlier request has taken effect since `view`.
        Err(failure) => {
            let is_gone =
                |now: View| now.report.member(id).is_none() && !now.report.vacated.contains(&id);
            if cluster.view().is_ok_and(is_gone) { Ok(None) } else { Err(failure) }
        }
    }
}

/// Records that a server which was removed to be replaced gets no successor.
fn cancel_replacement(cluster: &mut Cluster, mut view: View, id: u32) -> Result<String, Failure> {
    while view.report.vacated.contains(&id) {
        request_removal(cluster, &view, id)?;
        cluster.wait(&format!("cancelling the replacement of n{id}"))?;
        view = cluster.view()?;
    }
    Ok(format!("n{id} will not be replaced; the voters are {}", names(view.report.voters())))
}

/// Whether the other voters are known to have a majority among themselves. The leader checks this
/// too, but counts a server for an election timeout after it has failed.
fn is_safe(view: &View, member: &MemberReport) -> Result<bool, String> {
    if member.state != MemberState::Voter {
        return Ok(true);
    }
    let id = member.id;
    let others = view.report.voters().count() - 1;
    if others == 0 {
        return Err(format!("n{id} is the last voter, and cannot be removed"));
    }
    let needed = others / 2 + 1;
    match view.are_up(needed, id) {
        Some(false) => Err(format!(
            "without n{id} there would be no majority: it takes {needed} of the {others} other \
             voters, and these do not respond: {}. Start, replace or remove them first",
            names(view.voters(Liveness::Down, id))
        )),
        are_up => Ok(are_up.is_some()),
    }
}
