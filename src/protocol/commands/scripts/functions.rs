//! FUNCTION, FCALL and FCALL_RO. Libraries are replicated state, so these go through the log.
//!
//! As in Redis, an invalid option is a reply, which does not abort a transaction.

use super::{call_of, not_busy, propose};
use crate::kv::bytes::{Bytes, parse_integer};
use crate::kv::commands::{Arguments, CommandRow, commands, is};
use crate::kv::request::{FunctionAction, RestorePolicy, ScriptAction, ScriptCall};
use crate::protocol::commands::{Context, Invocation, Parsed, Server, help};
use crate::protocol::types::{InvalidRequest, excerpt};

pub(in crate::protocol::commands) const COMMANDS: &[CommandRow<Server>] = commands! {
    since V1 in Transactions;
    "FUNCTION" "LOAD|DELETE|LIST|FLUSH|STATS|DUMP|RESTORE|KILL|HELP [argument ...]", at_least(1),
        Server(function),
        [Slow] [Keyless] + IsLogged,
        "stores, lists or removes libraries of Lua functions for FCALL",
        "LOAD" at_least(1) [Write Slow Scripting],
        "DELETE" exactly(1) [Write Slow Scripting],
        "LIST" at_least(0) [Slow Scripting],
        "FLUSH" at_least(0) [Write Slow Scripting],
        "STATS" exactly(0) [Slow Scripting],
        "DUMP" exactly(0) [Slow Scripting],
        "RESTORE" at_least(1) [Write Slow Scripting],
        "KILL" exactly(0) [Slow Scripting],
        "HELP" at_least(0) [Slow Scripting],
        help: &[
            "FUNCTION LOAD [REPLACE] code   stores a library that starts with #!lua name=NAME",
            "FUNCTION DELETE library        removes a library",
            "FUNCTION LIST [LIBRARYNAME glob] [WITHCODE]   shows libraries and their functions",
            "FUNCTION FLUSH [ASYNC|SYNC]    removes all libraries",
            "FUNCTION STATS                 counts the libraries and the functions",
            "FUNCTION DUMP                  returns all libraries as a payload",
            "FUNCTION RESTORE payload [APPEND|REPLACE|FLUSH]   loads the libraries of a payload",
            "FUNCTION KILL                  always fails: a function ends at its limit instead",
        ];
    since V9 in Transactions;
    "FCALL" "function numkeys [key ...] [argument ...]", at_least(2), Server(call),
        [Slow Scripting] [Script],
        "runs a function of a library atomically, with these keys and arguments",
        writes: true;
    "FCALL_RO" "function numkeys [key ...] [argument ...]", at_least(2), Server(call),
        [Slow Scripting] [Script] + IsLogged,
        "like FCALL, for a function with the flag no-writes";
};

fn refuse(text: String) -> Invocation {
    Invocation::Reply(InvalidRequest::Other(text).into())
}

/// FCALL|FCALL_RO function numkeys [key …] [argument …]
fn call(context: &Context<'_>, mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    let name = arguments.word()?.clone();
    if arguments.rest().first().and_then(|count| parse_integer(count)).is_none() {
        return Ok(refuse("Bad number of keys provided".into()));
    }
    call_of(context, arguments, |keys, values| Ok(ScriptCall::of_function(name, keys, values)))
}

fn function(_: &Context<'_>, mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    let all = arguments.rest();
    let name = arguments.subcommand()?;
    let words = arguments.rest();
    let action = match (name, words) {
        ("LOAD", [options @ .., text]) => match options.iter().find(|it| !is(it, "REPLACE")) {
            Some(option) => Err(format!("Unknown option given: {}", excerpt(option))),
            None => Ok(FunctionAction::Load { text: text.clone(), replaces: !options.is_empty() }),
        },
        ("DELETE", [name]) => Ok(FunctionAction::Delete { name: name.clone() }),
        ("LIST", _) => list(words),
        ("FLUSH", []) => Ok(FunctionAction::Flush),
        ("FLUSH", [mode]) if is(mode, "SYNC") || is(mode, "ASYNC") => Ok(FunctionAction::Flush),
        ("FLUSH", [_]) => Err("FUNCTION FLUSH only supports SYNC|ASYNC option".into()),
        ("STATS", _) => Ok(FunctionAction::Stats),
        ("DUMP", _) => Ok(FunctionAction::Dump),
        ("RESTORE", [payload]) => restore(payload, b"APPEND"),
        ("RESTORE", [payload, policy]) => restore(payload, policy),
        ("KILL", _) => return Ok(not_busy()),
        ("HELP", _) => return Ok(Invocation::Reply(help::subcommands(arguments.spec))),
        _ => Err(format!(
            "unknown subcommand or wrong number of arguments for '{}'. Try FUNCTION HELP.",
            excerpt(&all[0])
        )),
    };
    Ok(match action {
        Ok(action) => propose(ScriptAction::Function(Box::new(action))),
        Err(text) => refuse(text),
    })
}

fn list(words: &[Bytes]) -> Result<FunctionAction, String> {
    let mut words = words.iter();
    let mut pattern = None;
    let mut with_code = false;
    while let Some(word) = words.next() {
        if is(word, "WITHCODE") && !with_code {
            with_code = true;
        } else if is(word, "LIBRARYNAME") && pattern.is_none() {
            pattern = Some(words.next().ok_or("library name argument was not given")?.clone());
        } else {
            return Err(format!("Unknown argument {}", excerpt(word)));
        }
    }
    Ok(FunctionAction::List { pattern, with_code })
}

fn restore(payload: &Bytes, policy: &[u8]) -> Result<FunctionAction, String> {
    let policy = RestorePolicy::ALL.into_iter().find(|it| is(policy, it.name()));
    let policy = policy
        .ok_or("Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.")?;
    Ok(FunctionAction::Restore { payload: payload.clone(), policy })
}
