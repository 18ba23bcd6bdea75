//! `member add` and `member replace`.
//!
//! Both only have the leader admit a server to a place. Leaders do the rest by themselves once that
//! server runs (see `server/roster`), so these commands may be interrupted and repeated.

use std::time::{Duration, Instant};

use crate::kv::roster::Addresses;
use crate::naming::PLACE_MAX;
use crate::protocol::introspect::{MemberReport, MemberState, MembersReport};

use super::addresses::{self, AddressArguments};
use super::cluster::{Answer, Cluster};
use super::name::Name;
use super::view::{Liveness, View, names};
use super::{Context, Wait};
use crate::cli::client::{self};
use crate::cli::exit::{FAILED, Failure};
use crate::connector::resp::Received;

/// A server that is running connects within this time after its admission.
const APPEARANCE: Duration = Duration::from_secs(4);

/// Returns what to report.
pub fn add(
    context: &mut Context,
    name: Option<Name>,
    given: &AddressArguments,
) -> Result<String, Failure> {
    if let Some(Name { id, .. }) = name.filter(|name| name.id != name.place()) {
        let text =
            format!("give a place from 1 to {PLACE_MAX}, not {id}: the cluster picks the id");
        return Err(Failure::usage(text));
    }
    let listed = name.and_then(|name| context.block(name.id));
    let is_complete = listed.is_some() || name.is_none() || !given.is_empty();
    // Otherwise the leader may know the addresses.
    let mut new = is_complete.then(|| given.or(listed)).transpose()?;
    let view = context.view_with_roster()?;
    let place = match (name, &new) {
        (None, Some(new)) => choose_place(context, &view.report, new)?,
        _ => name.map_or(0, Name::place),
    };
    if let Some(member) = view.report.occupant(place) {
        let (id, current) = (member.id, addresses::of_member(member));
        if given.or(current.clone()).ok() != current {
            return Err(context.cluster.refusal(&format!(
                "place {place} is taken by n{id}, at other addresses: use `member update {place}` \
                 to move it, or `member replace {place}` if its data is lost"
            )));
        }
        if member.state == MemberState::Voter {
            let advice =
                format!(", but is down; if its data is lost, use `member replace {place}`");
            let advice = if member.connected { "" } else { &advice };
            return Ok(format!("n{id} is already a voter{advice}"));
        }
        new = None;
    }
    let id = admit(&mut context.cluster, view, place, None, new.as_ref())?;
    await_voter(context, id)
}

/// The place that has these addresses, so that the command can be repeated, or else the lowest that
/// was never used.
fn choose_place(
    context: &Context,
    report: &MembersReport,
    new: &Addresses,
) -> Result<u32, Failure> {
    let is_same = |it: Addresses| (&it.client, &it.peer) == (&new.client, &new.peer);
    let is_vacant = |place: &u32| report.occupant(*place).is_none();
    let is_unused = |&id: &u32| {
        let is_listed = context.block(id).is_some();
        is_vacant(&id) && Name { id, is_exact: false }.former(report, is_listed).is_none()
    };
    let member = report.members.iter().find(|it| addresses::of_member(it).is_some_and(is_same));
    let listed =
        (1..=PLACE_MAX).filter(is_vacant).find(|it| context.block(*it).is_some_and(is_same));
    let place = member.map(|it| it.place).or(listed).or((1..=PLACE_MAX).find(is_unused));
    place.ok_or_else(|| context.cluster.refusal("every place has been used: name a vacant one"))
}

/// Returns what to report.
pub fn replace(
    context: &mut Context,
    name: Name,
    given: &AddressArguments,
) -> Result<String, Failure> {
    let mut view = context.view_with_roster()?;
    let (place, listed) = (name.place(), context.block(name.place()));
    if let Some(next) = name.successor(&view.report) {
        return await_voter(context, next.id);
    }
    // The server is chosen once. Whatever takes its place later is the new one.
    let (former, known) = match name.find(&view.report) {
        Ok(member) => (member.id, addresses::of_member(member)),
        Err(unknown) => (name.former(&view.report, listed.is_some()).ok_or(unknown)?, listed),
    };
    let new = (!given.is_empty()).then(|| given.or(known)).transpose()?;
    let is_lost = loop {
        let Some(member) = view.report.member(former) else { break true };
        match is_lost(&view, member).map_err(|why| context.cluster.refusal(&why))? {
            Some(is_lost) => break is_lost,
            None => context.cluster.wait(&format!("checking whether n{former} responds"))?,
        }
        view = context.cluster.view()?;
    };
    let id = admit(&mut context.cluster, view, place, is_lost.then_some(former), new.as_ref())?;
    await_voter(context, id)
}

/// Whether the member must be removed, or is itself the new server of an earlier command. `None` if
/// that is not known yet.
fn is_lost(view: &View, member: &MemberReport) -> Result<Option<bool>, String> {
    let is_voter = member.state == MemberState::Voter;
    Ok(match view.liveness(member) {
        Liveness::Up if is_voter => {
            let id = member.id;
            return Err(format!(
                "n{id} is running and responding: stop it if it is to be replaced"
            ));
        }
        Liveness::Down if is_voter => Some(true),
        Liveness::Up => Some(false),
        Liveness::Down if !member.claimed => Some(false),
        // It may still be creating its data directory.
        Liveness::Down => (view.watched > APPEARANCE).then_some(true),
        Liveness::Unknown => None,
    })
}

/// Repeats RAFT ADMIT until it returns the new server's id.
fn admit(
    cluster: &mut Cluster,
    mut view: View,
    place: u32,
    replaces: Option<u32>,
    new: Option<&Addresses>,
) -> Result<u32, Failure> {
    if let Some(Err(why)) = new.map(|new| addresses::check_unused(&view.report, place, new)) {
        return Err(cluster.refusal(&why));
    }
    let (place, replaces) = (place.to_string(), replaces.map(|id| id.to_string()));
    let mut words = vec!["ADMIT", &place];
    words.extend(replaces.iter().flat_map(|id| ["REPLACES", id]));
    words.extend(new.into_iter().flat_map(addresses::to_words));
    loop {
        match cluster.request(&view, &words)? {
            Answer::Done(Received::Integer(id)) if let Ok(id) = u32::try_from(id) => return Ok(id),
            Answer::Done(other) => {
                let error = client::unexpected(&format!("{other:?}"));
                return Err(Failure::new(FAILED, format!("the leader {error}")));
            }
            Answer::Waiting(step) => cluster.wait(&step)?,
        }
        view = cluster.view()?;
    }
}

/// Waits until the admitted server votes, unless it is not running.
fn await_voter(context: &mut Context, id: u32) -> Result<String, Failure> {
    let (start, mut has_appeared, mut promoted_at) = (Instant::now(), false, None);
    loop {
        let report = context.cluster.view()?.report;
        let Some(member) = report.member(id) else {
            return Err(Failure::new(FAILED, format!("n{id} has been removed again")));
        };
        has_appeared |= member.connected;
        let is_absent =
            !has_appeared && (start.elapsed() > APPEARANCE || context.cluster.is_overdue());
        promoted_at = promoted_at.filter(|(term, _)| *term == report.term);
        let progress = if member.state == MemberState::Voter {
            let (_, index) = *promoted_at.get_or_insert((report.term, report.last_index));
            if report.commit >= index {
                return Ok(format!("n{id} is a voter; the voters are {}", names(report.voters())));
            }
            format!("waiting for the promotion of n{id} to commit")
        } else if context.wait == Wait::No || context.wait == Wait::IfRunning && is_absent {
            return Ok(how_to_start(context, member));
        } else {
            progress(context, &report, member)
        };
        context.cluster.wait(&progress)?;
    }
}

fn progress(context: &Context, report: &MembersReport, member: &MemberReport) -> String {
    let id = member.id;
    match (member.snapshot_percent, member.match_index) {
        _ if !member.connected => {
            format!("n{id} is admitted; waiting for `{}`", context.start_command(member.place))
        }
        (Some(percent), _) => format!("n{id} has {percent} % of the snapshot"),
        (_, Some(index)) => format!("n{id} is catching up: at index {index} of {}", report.commit),
        _ => format!("n{id} is waiting for its turn to catch up"),
    }
}

fn how_to_start(context: &Context, member: &MemberReport) -> String {
    let admitted = format!("admitted n{}; it becomes a voter by itself once it", member.id);
    if member.connected {
        return format!("{admitted} has caught up");
    }
    let directory = if member.claimed { "its data directory" } else { "an empty data directory" };
    let command = context.start_command(member.place);
    format!("{admitted} runs. On its host, with {directory}:\n\n  {command}")
}
