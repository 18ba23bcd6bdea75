//! Which arguments of a command are keys, for COMMAND and for the limits on their lengths.
//!
//! Positions count the command name, as in Redis.

use super::table::find;
use crate::kv::bytes::{Bytes, parse_integer};
use crate::kv::commands::{Flag, Keys, Positions, Spec};
use crate::protocol::types::{InvalidRequest, Reply};
use crate::protocol::wire::ArgumentKind;

/// The first and the last key whose position is fixed, and the step between keys. 0 means that
/// there is none, -1 the last argument, and -2 the one before it.
pub(super) fn fixed(spec: &Spec) -> (i64, i64, i64) {
    // The key of a subcommand is described with that.
    let listed = if spec.subcommands.is_empty() { spec.keys.listed() } else { &[] };
    let position = |at: usize| at as i64 + 1;
    let ranges = listed.iter().filter_map(|(positions, _)| match *positions {
        Positions::At(at) => Some((position(at), position(at), 1)),
        Positions::From(at) => Some((position(at), -1, 1)),
        Positions::AllButLast(at) => Some((position(at), -2, 1)),
        Positions::EveryOther(at) => Some((position(at), -1, 2)),
        Positions::Counted(_) | Positions::CountedPairs(_) | Positions::Found(_) => None,
    });
    ranges.reduce(|(first, ..), (_, last, _)| (first, last, 1)).unwrap_or_default()
}

/// Whether [`fixed`] may miss keys, so that a client must ask COMMAND GETKEYS.
pub(super) fn are_movable(spec: &Spec) -> bool {
    let is_counted = |(positions, _): &(Positions, _)| {
        matches!(positions, Positions::Counted(_) | Positions::CountedPairs(_))
    };
    spec.has(Flag::HasKeysInOptions) || spec.keys.listed().iter().any(is_counted)
}

/// The kind of the argument that follows `earlier` in a request of `count` arguments.
pub(in crate::protocol) fn argument_kind(earlier: &[Bytes], count: usize) -> ArgumentKind {
    let is_payload =
        |name: &[u8], position| find(name).is_some_and(|spec| spec.is_payload(position));
    match (earlier, unwrapped(earlier)) {
        ([name, ..], _) if is_key(name, earlier.len(), count) => ArgumentKind::Key,
        (_, [name, arguments @ ..]) if is_payload(name, arguments.len()) => ArgumentKind::Payload,
        _ => ArgumentKind::Value,
    }
}

/// The command inside ONCE, or else the request itself.
fn unwrapped(request: &[Bytes]) -> &[Bytes] {
    match request {
        [name, _client, _sequence, inner @ ..] if find(name).is_some_and(Spec::wraps_write) => {
            inner
        }
        _ => request,
    }
}

/// Whether the argument at `position` of a well-formed request with `count` arguments is a key.
/// Both numbers include the command name.
fn is_key(name: &[u8], position: usize, count: usize) -> bool {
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
    let error = InvalidRequest::other;
    let request = unwrapped(request);
    let spec = request.first().and_then(|name| find(name));
    let spec = spec.ok_or_else(|| error("Invalid command specified"))?;
    let arguments = &request[1..];
    if !spec.arity.allows(arguments.len()) {
        return Err(error("Invalid number of arguments specified for command"));
    }
    let subcommand = arguments.first().and_then(|word| spec.subcommand(word));
    let keys = subcommand.and_then(|it| it.keys).unwrap_or(spec.keys);
    let mut positions: Vec<usize> = match keys {
        Keys::Script if parse_integer(&arguments[1]) == Some(0) => {
            return Ok(Reply::List(Vec::new()));
        }
        Keys::Script => Positions::Counted(1).among(arguments).collect(),
        _ => keys.listed().iter().flat_map(|(it, _)| it.among(arguments)).collect(),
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
