//! EVAL, EVALSHA, their read-only forms, and SCRIPT.
//!
//! Here a script is only hashed. The state machine compiles, stores and runs it, so every one of
//! these commands goes through the log. Below cluster version 6, [`known`] stands in for Lua.

mod known;

use super::arguments::{Arguments, is};
use super::inspection::check_arity;
use super::{Invocation, data, help};
use crate::kv::cluster::ClusterVersion;
use crate::kv::command::{Arity, Bytes, ScriptAction, ScriptCall, digest_from_hex};
use crate::kv::request::Action;
use crate::limits::SCRIPT_TEXT_BYTES_MAX;
use crate::protocol::types::InvalidRequest;

pub(in crate::protocol) use known::writing_commands;
pub use known::{ScriptCache, ScriptKind};

/// EVAL|EVALSHA|EVAL_RO|EVALSHA_RO script numkeys [key …] [argument …]
pub(super) fn eval(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let is_by_digest = arguments.command.starts_with("EVALSHA");
    let is_read_only = arguments.command.ends_with("_RO");
    if arguments.cluster_version < ClusterVersion::V6 && !is_read_only {
        return if is_by_digest { known::eval_sha(arguments) } else { known::eval(arguments) };
    }
    let script = arguments.word();
    let error = |text: &str| InvalidRequest::Other(format!("Number of keys can't be {text}"));
    let key_count = usize::try_from(arguments.number()?).map_err(|_| error("negative"))?;
    let value_count = arguments.count().checked_sub(key_count);
    let value_count = value_count.ok_or_else(|| error("greater than number of args"))?;
    let keys = (0..key_count).map(|_| arguments.key()).collect::<Result<_, _>>()?;
    let values = (0..value_count).map(|_| arguments.value()).collect::<Result<_, _>>()?;
    let mut call = if is_by_digest {
        let digest = digest_from_hex(&script).ok_or(InvalidRequest::NoScript)?;
        ScriptCall::of_digest(digest, keys, values)
    } else {
        ScriptCall::of_text(check_length(script)?, keys, values)
    };
    call.is_read_only = is_read_only;
    call.limits.key_bytes_max = arguments.limits.key_bytes as u64;
    call.limits.value_bytes_max = arguments.limits.value_bytes as u64;
    Ok(propose(ScriptAction::Run(Box::new(call))))
}

/// SCRIPT LOAD script | EXISTS digest… | FLUSH [ASYNC|SYNC] | KILL | HELP
pub(super) fn script(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let is_named = |name| is(&arguments.words()[0], name);
    let (name, arity) = [
        ("SCRIPT LOAD", Arity::exactly(1)),
        ("SCRIPT EXISTS", Arity::at_least(1)),
        ("SCRIPT FLUSH", Arity::at_least(0)),
        ("SCRIPT KILL", Arity::exactly(0)),
    ]
    .into_iter()
    .find(|(name, _)| is_named(&name["SCRIPT ".len()..]))
    .unwrap_or(("SCRIPT HELP", Arity::exactly(0)));
    let is_known_form = matches!(name, "SCRIPT LOAD" | "SCRIPT EXISTS") && arguments.count() > 1;
    if arguments.cluster_version < ClusterVersion::V6 && is_known_form {
        return known::script(arguments);
    }
    arguments.word();
    check_arity(&arguments, name, arity)?;
    Ok(match (name, arguments.words()) {
        ("SCRIPT LOAD", [text]) => propose(ScriptAction::load(check_length(text.clone())?)),
        ("SCRIPT EXISTS", names) => propose(ScriptAction::Exists { names: names.to_vec() }),
        ("SCRIPT FLUSH", []) => propose(ScriptAction::Flush),
        ("SCRIPT FLUSH", [mode]) if is(mode, "SYNC") || is(mode, "ASYNC") => {
            propose(ScriptAction::Flush)
        }
        ("SCRIPT FLUSH", _) => {
            let text = "SCRIPT FLUSH only support SYNC|ASYNC option";
            return Err(InvalidRequest::Other(text.to_owned()));
        }
        // A script that one server stopped would go on at the others.
        ("SCRIPT KILL", _) => {
            let text = "NOTBUSY No scripts in execution right now.";
            Invocation::Reply(InvalidRequest::from_text(text).into())
        }
        _ => Invocation::Reply(help::subcommands("SCRIPT")),
    })
}

/// Hashing a long text would hold up the other clients of this thread.
fn check_length(text: Bytes) -> Result<Bytes, InvalidRequest> {
    let (bytes, max) = (text.len(), SCRIPT_TEXT_BYTES_MAX);
    match bytes <= max {
        true => Ok(text),
        false => {
            Err(InvalidRequest::TooBig(format!("bytes of the script: {bytes}, the limit is {max}")))
        }
    }
}

fn propose(action: ScriptAction) -> Invocation {
    data::request(Action::Script(action))
}
