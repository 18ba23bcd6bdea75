//! `member add` and `member replace`.
//!
//! Both only have the leader admit a server to a place. Leaders do the rest by themselves once that
//! server runs (see `server/ext/roster`), so these commands may be interrupted and repeated.

use crate::config::naming::PLACE_MAX;
use crate::kv::roster::Addresses;
use crate::protocol::introspect::{MemberReport, MemberState, MembersReport};

use super::addresses::{self, AddressArguments};
use super::arrival::{self, APPEARANCE};
use super::cluster::Cluster;
use super::name::Name;
use super::view::{Liveness, View};
use super::{Context, reachability};
use crate::cli::client::blocking;
use crate::cli::client::resp::Received;
use crate::cli::exit::{FAILED, Failure};
use crate::cli::output;

/// Returns what to report.
pub fn add(
    context: &mut Context,
    name: Option<Name>,
    is_read_replica: bool,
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
    let view = context.cluster.view()?;
    let place = match (name, &new) {
        (None, Some(new)) => choose_place(context, &view.report, new)?,
        _ => name.map_or(0, Name::place),
    };
    if let Some(member) = view.report.occupant(place) {
        let id = member.id;
        check_same(member, is_read_replica, given).map_err(|why| context.cluster.refusal(&why))?;
        if member.state == MemberState::Voter {
            arrival::warn_if_closed_to_clients(context, member);
            let advice =
                format!(", but is down; if its data is lost, use `member replace {place}`");
            let advice = if member.connected { "" } else { &advice };
            return Ok(format!("n{id} is already a voter{advice}"));
        }
        new = None;
    }
    let options: &[&str] = if is_read_replica { &["LEARNER"] } else { &[] };
    let id = admit(&mut context.cluster, view, place, options, new.as_ref())?;
    arrival::wait(context, id)
}

/// Checks that the place's server is the requested one, so that the command is only repeated.
fn check_same(
    member: &MemberReport,
    is_read_replica: bool,
    given: &AddressArguments,
) -> Result<(), String> {
    let id = member.id;
    let place = member.place;
    let current = addresses::of_member(member);
    let problem = match (member.read_replica, is_read_replica) {
        _ if given.or(current.clone()).ok() != current => format!(
            "at other addresses: use `member update {place}` to move it, or `member replace \
             {place}` if its data is lost"
        ),
        (true, false) => format!("a read replica: `member promote {place}` makes it a voter"),
        (false, true) => format!("which is not a read replica: `member remove {place}` first"),
        _ => return Ok(()),
    };
    Err(format!("place {place} is taken by n{id}, {problem}"))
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
    let mut view = context.cluster.view()?;
    let place = name.place();
    let listed = context.block(name.place());
    if let Some(next) = name.successor(&view.report) {
        return arrival::wait(context, next.id);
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
    // The successor of a read replica is a read replica, even without `LEARNER`.
    let options: &[&str] = if is_lost { &["REPLACES", &former.to_string()] } else { &[] };
    let id = admit(&mut context.cluster, view, place, options, new.as_ref())?;
    arrival::wait(context, id)
}

/// Whether the member must be removed, or is itself the new server of an earlier command. `None` if
/// that is not known yet.
fn is_lost(view: &View, member: &MemberReport) -> Result<Option<bool>, String> {
    let is_voter = member.state == MemberState::Voter;
    Ok(match view.liveness(member) {
        Liveness::Up if is_voter || member.read_replica => {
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
    view: View,
    place: u32,
    options: &[&str],
    new: Option<&Addresses>,
) -> Result<u32, Failure> {
    if let Some(Err(why)) = new.map(|new| addresses::check_unused(&view.report, place, new)) {
        return Err(cluster.refusal(&why));
    }
    if let Some(warning) = new.and_then(|new| reachability::loopback_warning(&view.report, new)) {
        output::warn(&warning);
    }
    let place = place.to_string();
    let mut words = [&["ADMIT", place.as_str()], options].concat();
    words.extend(new.into_iter().flat_map(addresses::to_words));
    match cluster.complete(view, &words)? {
        Received::Integer(id) if let Ok(id) = u32::try_from(id) => Ok(id),
        other => Err(Failure::new(FAILED, format!("the leader {}", blocking::unexpected(&other)))),
    }
}
