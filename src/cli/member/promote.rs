//! `member promote`.

use crate::protocol::introspect::MemberState;

use super::name::Name;
use super::view::names;
use super::{Context, Wait};
use crate::cli::exit::Failure;

/// Returns what to report.
pub fn run(context: &mut Context, name: Name) -> Result<String, Failure> {
    let view = context.cluster.view()?;
    let member = name.find(&view.report)?;
    let id = member.id;
    let was_voter = member.state == MemberState::Voter;
    if context.wait == Wait::No {
        return Err(Failure::usage("a promotion ends with its command, so omit --no-wait"));
    }
    let cluster = &mut context.cluster;
    // Only the leader knows of a promotion, so the request is repeated until it has committed.
    cluster.complete(view, &["PROMOTE", &id.to_string()])?;
    let already = if was_voter { "already " } else { "" };
    let voters = names(cluster.view()?.report.voters());
    Ok(format!("n{id} is {already}a voter; the voters are {voters}"))
}
