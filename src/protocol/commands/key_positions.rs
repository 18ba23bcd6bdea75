//! Which arguments of a command are keys, for COMMAND and for the limit on the length of a key.
//!
//! The row of a call lists them. For the other commands they follow from the usage string.
//! Positions count the command name, as in Redis.

use super::arguments::is;
use super::{CommandSpec, find};
use crate::kv::command::{Bytes, parse_integer};
use crate::kv::types::Positions;
use crate::protocol::types::{InvalidRequest, Reply};

/// The first and the last key whose position is fixed, and the step between keys. 0 means that
/// there is none, -1 the last argument, and -2 the one before it.
pub(super) fn fixed(spec: &CommandSpec) -> (i64, i64, i64) {
    // The key of a subcommand is described with that.
    if let Some(call) = spec.call.filter(|_| spec.subcommands.is_empty()) {
        let position = |at: usize| at as i64 + 1;
        let ranges = call.keys.iter().filter_map(|(positions, _)| match *positions {
            Positions::At(at) => Some((position(at), position(at), 1)),
            Positions::From(at) => Some((position(at), -1, 1)),
            Positions::AllButLast(at) => Some((position(at), -2, 1)),
            Positions::Counted(_) | Positions::Found(_) => None,
        });
        return ranges.reduce(|(first, ..), (_, last, _)| (first, last, 1)).unwrap_or_default();
    }
    match spec.arguments {
        usage if !usage.starts_with("key") => (0, 0, 0),
        usage if usage.starts_with("key newkey") => (1, 2, 1),
        usage if usage.contains("[key value ...]") => (1, -1, 2),
        usage if usage.contains("[key ...]") => (1, -1, 1),
        _ => (1, 1, 1),
    }
}

fn is_eval(spec: &CommandSpec) -> bool {
    spec.name.starts_with("EVAL")
}

/// Whether [`fixed`] may miss keys, so that a client must ask COMMAND GETKEYS.
pub(super) fn are_movable(spec: &CommandSpec) -> bool {
    let is_counted = |(positions, _): &(Positions, _)| matches!(positions, Positions::Counted(_));
    let has_options = ["SORT", "XREAD"].iter().any(|name| spec.name.starts_with(name));
    has_options || spec.call.is_some_and(|call| call.keys.iter().any(is_counted))
}

/// Whether the argument at `position` of a well-formed request with `count` arguments is a key.
/// Both numbers include the command name.
pub(in crate::protocol) fn is_key(name: &[u8], position: usize, count: usize) -> bool {
    let Some(spec) = find(name).filter(|spec| spec.arity.allows(count - 1)) else { return false };
    let (first, last, step) = fixed(spec);
    let [position, count] = [position, count].map(|it| i64::try_from(it).unwrap_or(i64::MAX));
    match last {
        0 => false,
        -1 => position >= first && (count - first) % step == 0 && (position - first) % step == 0,
        -2 => (first..count - 1).contains(&position),
        _ => (first..=last).contains(&position),
    }
}

/// COMMAND GETKEYS command [argument …]
pub(super) fn keys_of(request: &[Bytes]) -> Result<Reply, InvalidRequest> {
    let error = |text: &str| InvalidRequest::Other(text.to_owned());
    let request = match request {
        [name, _client, _sequence, inner @ ..] if is(name, "ONCE") => inner,
        _ => request,
    };
    let spec = request.first().and_then(|name| find(name));
    let spec = spec.ok_or_else(|| error("Invalid command specified"))?;
    let arguments = &request[1..];
    if !spec.arity.allows(arguments.len()) {
        return Err(error("Invalid number of arguments specified for command"));
    }
    let mut positions: Vec<usize> = match (spec.call, spec.name) {
        (Some(call), _) => call.keys.iter().flat_map(|(it, _)| it.among(arguments)).collect(),
        (None, _) if is_eval(spec) && parse_integer(&arguments[1]) == Some(0) => {
            return Ok(Reply::List(Vec::new()));
        }
        (None, _) if is_eval(spec) => Positions::Counted(1).among(arguments).collect(),
        (None, "MEMORY" | "OBJECT") => Positions::At(1).among(arguments).collect(),
        (None, _) => {
            (0..arguments.len()).filter(|at| is_key(&request[0], at + 1, request.len())).collect()
        }
    };
    positions.dedup();
    match positions.is_empty() {
        true if are_movable(spec) => Err(error("Invalid arguments specified for command")),
        true => Err(error("The command has no key arguments")),
        false => Ok(Reply::List(
            positions.into_iter().map(|at| Reply::Value(arguments[at].clone())).collect(),
        )),
    }
}
