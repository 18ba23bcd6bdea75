//! Turns the words of a request into an [`Invocation`], by the row of its command.

use super::permission::Guard;
use super::{CommandId, Invocation, Parsed, Server, help, unknown};
use crate::kv::bytes::Bytes;
use crate::kv::cluster::ClusterVersion;
use crate::kv::commands::{self, Arguments, Flag, ParseLimits, Subcommand, is};
use crate::kv::database::Database;
use crate::kv::request::{Action, Proposal, Query, Statement};
use crate::protocol::types::{ClientRequest, InvalidRequest, Limits};

/// What parsing depends on besides the request.
#[derive(Clone, Copy)]
pub(crate) struct Context<'a> {
    pub limits: &'a Limits,
    /// `None` allows everything.
    pub guard: Option<&'a dyn Guard>,
    /// There is a password, or a user besides `default`. An error must then not quote an argument
    /// whose meaning is unknown.
    pub has_users: bool,
    /// A command may be parsed into a form that needs this version, but no later one.
    pub cluster_version: ClusterVersion,
}

impl Context<'_> {
    pub(super) fn parse_limits(&self) -> ParseLimits {
        let Limits { key_bytes, value_bytes, .. } = *self.limits;
        ParseLimits { key_bytes, value_bytes, cluster_version: self.cluster_version }
    }
}

/// Parses a request. `words` must not be empty; the first is the command name.
pub(crate) fn parse(
    words: &[Bytes],
    context: &Context<'_>,
) -> Result<(CommandId, Invocation), InvalidRequest> {
    parse_found(CommandId::find(&words[0]), words, context)
}

/// Like [`parse`], for a caller that has looked up the command name.
pub(in crate::protocol) fn parse_found(
    command: Option<CommandId>,
    words: &[Bytes],
    context: &Context<'_>,
) -> Result<(CommandId, Invocation), InvalidRequest> {
    let id = command.ok_or_else(|| unknown_command(words, context.has_users))?;
    parse_arguments(id, &words[1..], context)
}

/// The error for a request whose first word names no command.
fn unknown_command(words: &[Bytes], has_users: bool) -> InvalidRequest {
    unknown::command(&words[0], &words[1..], has_users)
}

/// Parses the arguments of a command, and returns it with the subcommand that they name, if any.
/// ONCE and EXPLAIN call this for their inner command, so the guard checks that too.
pub(super) fn parse_arguments(
    mut id: CommandId,
    words: &[Bytes],
    context: &Context<'_>,
) -> Result<(CommandId, Invocation), InvalidRequest> {
    let spec = id.spec();
    let got = words.len();
    if !spec.arity.allows(got) {
        return Err(InvalidRequest::Arity { command: spec.name, arity: spec.arity, got });
    }
    if let ([_, ..], [word, ..]) = (spec.subcommands, words) {
        let error = spec.unknown_subcommand.unwrap_or(unknown::subcommand);
        let unknown = || error(spec, word, context.has_users);
        id = id.subcommand(word).ok_or_else(unknown)?;
    }
    let Some(guard) = context.guard else { return Ok((id, invoke(id, words, context)?)) };
    guard.check_command(id)?;
    let invocation = invoke(id, words, context)?;
    guard.check_keys(id, &invocation)?;
    Ok((id, invocation))
}

/// Calls the function in the command's row.
fn invoke(id: CommandId, words: &[Bytes], context: &Context<'_>) -> Parsed<Invocation> {
    let spec = id.spec();
    let limits = context.parse_limits();
    if let Some(subcommand) = id.part() {
        check_subcommand_arity(id, subcommand, words.len() - 1)?;
    }
    if let Some(Server(parse)) = id.server_function() {
        return parse(context, Arguments::new(spec, words));
    }
    // The log has no use for these two forms, so only a client can send them.
    match words {
        [key, option] if spec.has(Flag::AcceptsStale) && is(option, "STALE") => {
            limits.check_key(key)?;
            let action = Action::Query(Query::Get { key: key.clone() });
            let statement = Statement { database: Database::FIRST, action };
            Ok(Invocation::Request(ClientRequest::StaleRead(statement)))
        }
        [_] if !spec.is_call && id.subcommand_name() == Some("HELP") => {
            Ok(Invocation::Reply(help::subcommands(spec)))
        }
        _ if id.part().is_some_and(|it| it.flags.contains(Flag::IsLocalRead)) => {
            Ok(request(commands::parse_local_read(spec.name, limits, words)?))
        }
        _ => Ok(request(commands::parse(id.row(), limits, words)?)),
    }
}

/// The request that executes an action.
pub(super) fn request(action: Action) -> Invocation {
    let is_read = match &action {
        Action::Query(_) => true,
        Action::Call(call) => !call.writes(),
        Action::Command(_) | Action::Script(_) => false,
    };
    let statement = Statement { database: Database::FIRST, action };
    Invocation::Request(match is_read {
        true => ClientRequest::Read(statement),
        false => ClientRequest::Write(Proposal::Single(statement)),
    })
}

/// A call would get the same error when it is executed. As in Redis, it aborts a transaction here.
fn check_subcommand_arity(id: CommandId, subcommand: &Subcommand, got: usize) -> Parsed<()> {
    subcommand.check_arity(got).map_err(|error| match id.spec().is_call {
        true => {
            InvalidRequest::Other(format!("wrong number of arguments for '{}' command", id.name()))
        }
        false => error,
    })
}

/// Consumes the name of the command that ONCE or EXPLAIN wraps, and looks it up.
pub(super) fn take_command(
    context: &Context<'_>,
    arguments: &mut Arguments<'_>,
) -> Parsed<CommandId> {
    let words = arguments.rest();
    CommandId::find(arguments.word()?).ok_or_else(|| unknown_command(words, context.has_users))
}
