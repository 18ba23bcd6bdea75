//! `member update`.

use crate::protocol::introspect::{MemberReport, MemberState};

use super::Context;
use super::addresses::{self, AddressArguments};
use super::cluster::Answer;
use super::name::Name;
use super::view::{Liveness, View};
use crate::cli::exit::Failure;

/// Returns what to report.
pub fn run(context: &mut Context, name: Name, given: &AddressArguments) -> Result<String, Failure> {
    let listed = given.is_empty().then(|| given.or(context.block(name.place()))).transpose()?;
    let mut view = context.cluster.view()?;
    let member = name.find(&view.report)?;
    let id = member.id;
    let old = addresses::of_member(member);
    let new = given.or(listed.or(old.clone()))?;
    let is_moving = old.as_ref().is_none_or(|old| old.peer != new.peer);
    let cluster = &mut context.cluster;
    addresses::check_unused(&view.report, name.place(), &new)
        .map_err(|why| cluster.refusal(&why))?;
    let place = name.place().to_string();
    let words: Vec<&str> =
        ["ADDRESS", &place].into_iter().chain(addresses::to_words(&new)).collect();
    loop {
        let member = Name { id, is_exact: true }.find(&view.report)?;
        if is_moving && !is_safe(&view, member).map_err(|why| cluster.refusal(&why))? {
            cluster.wait("checking which servers respond")?;
        } else {
            match cluster.request(&view, &words)? {
                Answer::Done(_) => break,
                Answer::Waiting(step) => cluster.wait(&step)?,
            }
        }
        view = cluster.view()?;
    }
    Ok(match old.as_ref() == Some(&new) {
        true => format!("n{id} has {new}"),
        false => format!("n{id} has {new}; start or restart it there"),
    })
}

/// Whether a majority is known to remain while the member cannot be reached.
fn is_safe(view: &View, member: &MemberReport) -> Result<bool, String> {
    let id = member.id;
    let voters = view.report.voters().count();
    if member.state != MemberState::Voter || voters == 1 || view.liveness(member) == Liveness::Down
    {
        return Ok(true);
    }
    match view.are_up(voters / 2 + 1, id) {
        Some(false) => Err(format!(
            "the other voters would have no majority while n{id} moves: see `raft-server status`"
        )),
        are_up => Ok(are_up.is_some()),
    }
}
