//! EVAL, EVALSHA, their read-only forms, and SCRIPT.
//!
//! Here a script is only hashed. The state machine compiles, stores and runs it, so every one of
//! these commands goes through the log.

pub(super) mod functions;

use super::parse::request;
use super::{Context, Invocation, Parsed, Server, help};
use crate::config::limits::SCRIPT_TEXT_BYTES_MAX;
use crate::kv::arity::Arity;
use crate::kv::bytes::Bytes;
use crate::kv::commands::{Arguments, CommandRow, commands, is};
use crate::kv::request::{Action, ScriptAction, ScriptCall, digest_from_hex};
use crate::protocol::types::InvalidRequest;

pub(super) const COMMANDS: &[CommandRow<Server>] = commands! {
    since V1 in Transactions;
    "EVAL" "script numkeys [key ...] [argument ...]", at_least(2),
        Server(|c, a| eval(c, a, false)),
        [Slow Scripting] [Script],
        "runs a Lua script atomically, with the keys in KEYS and the arguments in ARGV",
        writes: true,
        help: EVAL_HELP;
    "EVALSHA" "digest numkeys [key ...] [argument ...]", at_least(2),
        Server(|c, a| eval(c, a, true)),
        [Slow Scripting] [Script],
        "like EVAL, for the stored script with this SHA-1",
        writes: true,
        help: EVAL_HELP;
    "EVAL_RO" "script numkeys [key ...] [argument ...]", at_least(2),
        Server(|c, a| eval(c, a, false)),
        [Slow Scripting] [Script] + IsLogged,
        "like EVAL, for a script that only reads",
        help: EVAL_HELP;
    "EVALSHA_RO" "digest numkeys [key ...] [argument ...]", at_least(2),
        Server(|c, a| eval(c, a, true)),
        [Slow Scripting] [Script] + IsLogged,
        "like EVALSHA, for a script that only reads",
        help: EVAL_HELP;
    "SCRIPT" "LOAD script|EXISTS digest [digest ...]|FLUSH [ASYNC|SYNC]|KILL|HELP", at_least(1),
        Server(script),
        [Slow] [Keyless] + IsLogged,
        "stores a script for EVALSHA, looks scripts up, or removes them all",
        "LOAD" at_least(0) [Slow Scripting],
        "EXISTS" at_least(1) [Slow Scripting],
        "FLUSH" at_least(0) [Slow Scripting],
        "KILL" exactly(0) [Slow Scripting],
        "HELP" exactly(0) [Slow Scripting],
        help: &[
            "SCRIPT LOAD script         stores the script on all servers and returns its SHA-1",
            "SCRIPT EXISTS digest...    1 for each script that is stored, otherwise 0",
            "SCRIPT FLUSH [ASYNC|SYNC]  removes all scripts",
            "SCRIPT KILL                always fails: a script ends at its limit instead",
            "Example: SCRIPT LOAD \"return 1\"",
        ];
};

const EVAL_HELP: &[&str] = &[
    "The script is Lua 5.1, and runs commands with redis.call. One that fails keeps its",
    "earlier writes. One that reaches a limit on its work or memory is undone.",
    "Example: EVAL \"return redis.call('INCRBY', KEYS[1], ARGV[1])\" 1 visits 5",
];

/// EVAL|EVALSHA|EVAL_RO|EVALSHA_RO script numkeys [key …] [argument …]
fn eval(
    context: &Context<'_>,
    mut arguments: Arguments<'_>,
    is_by_digest: bool,
) -> Parsed<Invocation> {
    let script = arguments.word()?;
    call_of(context, arguments, |keys, values| match is_by_digest {
        true => {
            let digest = digest_from_hex(script).ok_or(InvalidRequest::NoScript)?;
            Ok(ScriptCall::of_digest(digest, keys, values))
        }
        false => Ok(ScriptCall::of_text(check_length(script.clone())?, keys, values)),
    })
}

/// Parses `numkeys [key …] [argument …]`, and proposes the call that `make` returns for them.
fn call_of(
    context: &Context<'_>,
    mut arguments: Arguments<'_>,
    make: impl FnOnce(Vec<Bytes>, Vec<Bytes>) -> Parsed<ScriptCall>,
) -> Parsed<Invocation> {
    let limits = context.parse_limits();
    let error = |text: &str| InvalidRequest::Other(format!("Number of keys can't be {text}"));
    let key_count = usize::try_from(arguments.integer()?).map_err(|_| error("negative"))?;
    let value_count = arguments.len().checked_sub(key_count);
    let value_count = value_count.ok_or_else(|| error("greater than number of args"))?;
    let keys = (0..key_count).map(|_| arguments.key(limits)).collect::<Result<_, _>>()?;
    let values = (0..value_count).map(|_| arguments.value(limits)).collect::<Result<_, _>>()?;
    let mut call = make(keys, values)?;
    call.is_read_only = !arguments.spec.writes;
    call.limits.key_bytes_max = limits.key_bytes as u64;
    call.limits.value_bytes_max = limits.value_bytes as u64;
    Ok(propose(ScriptAction::Run(Box::new(call))))
}

/// SCRIPT LOAD script | EXISTS digest… | FLUSH [ASYNC|SYNC] | KILL | HELP
fn script(_: &Context<'_>, mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    let name = arguments.subcommand()?;
    Ok(match (name, arguments.rest()) {
        ("LOAD", words) => {
            Arity::exactly(1).check("SCRIPT LOAD", words.len())?;
            propose(ScriptAction::load(check_length(words[0].clone())?))
        }
        ("EXISTS", names) => propose(ScriptAction::Exists { names: names.to_vec() }),
        ("FLUSH", []) => propose(ScriptAction::Flush),
        ("FLUSH", [mode]) if is(mode, "SYNC") || is(mode, "ASYNC") => propose(ScriptAction::Flush),
        ("FLUSH", _) => {
            return Err(InvalidRequest::other("SCRIPT FLUSH only support SYNC|ASYNC option"));
        }
        ("KILL", _) => not_busy(),
        _ => Invocation::Reply(help::subcommands(arguments.spec)),
    })
}

/// The reply to KILL. A script that one server stopped would go on at the others.
fn not_busy() -> Invocation {
    let text = "NOTBUSY No scripts in execution right now.";
    Invocation::Reply(InvalidRequest::Coded(text.into()).into())
}

/// Hashing a long text would hold up the other clients of this thread.
fn check_length(text: Bytes) -> Parsed<Bytes> {
    let bytes = text.len();
    let max = SCRIPT_TEXT_BYTES_MAX;
    match bytes <= max {
        true => Ok(text),
        false => {
            Err(InvalidRequest::TooBig(format!("bytes of the script: {bytes}, the limit is {max}")))
        }
    }
}

fn propose(action: ScriptAction) -> Invocation {
    request(Action::Script(action))
}
