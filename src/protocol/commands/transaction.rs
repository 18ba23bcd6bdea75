//! MULTI, EXEC, WATCH and ONCE.

use super::parse::{parse_arguments, take_command};
use super::{Context, Invocation, Parsed, Server, SessionCommand};
use crate::kv::commands::{Arguments, BlockingCall, CommandRow, Flag, commands};
use crate::kv::database::Database;
use crate::kv::request::Proposal;
use crate::protocol::types::{ClientRequest, InvalidRequest};

pub(super) const COMMANDS: &[CommandRow<Server>] = commands! {
    since V1 in Transactions;
    "MULTI" "", exactly(0), Server(|_, _| Ok(Invocation::Session(SessionCommand::Multi))),
        [Fast Transaction] [Keyless],
        "starts a transaction: commands are queued until EXEC",
        help: MULTI_HELP;
    "EXEC" "", exactly(0), Server(|_, _| Ok(Invocation::Session(SessionCommand::Exec))),
        [Slow Transaction] [Inner] + ExecutesTransaction,
        "executes the queued commands atomically; _ if a watched key has changed",
        help: MULTI_HELP;
    "DISCARD" "", exactly(0), Server(|_, _| Ok(Invocation::Session(SessionCommand::Discard))),
        [Fast Transaction] [Keyless],
        "discards the queued commands",
        help: MULTI_HELP;
    "WATCH" "key [key ...]", at_least(1), Server(watch),
        [Fast Transaction] [From(0): ReadOrWrite] + WatchesKeys,
        "makes the next EXEC abort if any of these keys changes before it",
        help: &[
            "If a watched key is written, deleted or expires before EXEC, EXEC executes nothing",
            "and returns _: read again and retry. EXEC, DISCARD and UNWATCH clear the watches.",
            "Example: WATCH color, GET color, MULTI, SET color green, EXEC",
        ];
    "UNWATCH" "", exactly(0), Server(|_, _| Ok(Invocation::Session(SessionCommand::Unwatch))),
        [Fast Transaction] [Keyless],
        "stops watching all keys";
    "ONCE" "client sequence command [argument ...]", at_least(3), Server(once),
        [Write Fast Transaction] [Inner],
        "executes a write exactly once, however often it is sent",
        writes: true,
        help: &[
            "client is a name that you choose, and sequence numbers its commands from 1. If the",
            "reply was lost or UNKNOWN, send the same line again: a command that was already",
            "executed is not repeated, and you get its original reply. Old replies expire: a retry",
            "is then not executed either, and gets UNKNOWN immediately. Never start a name at 1",
            "again. An error such as NOTINT counts as the command's reply: send the corrected",
            "command with the next sequence number.",
            "Example: ONCE till-7 1 INCRBY balance 10, then ONCE till-7 2 INCRBY balance 5",
        ];
};

const MULTI_HELP: &[&str] = &[
    "After MULTI, each command that reads or writes keys returns QUEUED. EXEC executes",
    "them atomically and returns a list of their replies. A command that fails does not",
    "roll back the others. Commands such as SELECT, INFO and CONFIG can be queued too.",
    "ONCE, WATCH, AUTH, HELLO, subscriptions and commands that act on the cluster cannot.",
    "If a command fails to queue, EXEC executes nothing (EXECABORT).",
    "Example: MULTI, INCR visits, GET color, EXEC",
];

/// An attempt that finds nothing would use up the sequence number.
const ONCE_CANNOT_WAIT: &str = "ONCE cannot wait; use the command that does not block, such as \
    LPOP, LMOVE or XREADGROUP without BLOCK, or LOCK without WAIT";

/// WATCH key…
fn watch(context: &Context<'_>, mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    Ok(Invocation::Request(ClientRequest::Watch {
        database: Database::FIRST,
        keys: arguments.keys(context.parse_limits())?,
    }))
}

/// ONCE client sequence command…
fn once(context: &Context<'_>, mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    let client = arguments.key(context.parse_limits())?;
    if client.is_empty() {
        return Err(InvalidRequest::other("ONCE: the client name is empty"));
    }
    let sequence = arguments.position(1)?;
    let id = take_command(context, &mut arguments)?;
    let spec = id.spec();
    let not_a_write = || {
        let name = spec.name;
        InvalidRequest::Other(format!("ONCE takes a single write command, and {name} is not one"))
    };
    // Checked before parsing the inner command, so that nested ONCEs cannot recurse deeply.
    if !(spec.writes || spec.has(Flag::IsLogged)) || spec.wraps_write() {
        return Err(not_a_write());
    }
    match parse_arguments(id, arguments.rest(), context)?.1 {
        Invocation::Request(ClientRequest::Write(Proposal::Single(statement))) => {
            if BlockingCall::of(&statement.action).is_some() {
                return Err(InvalidRequest::other(ONCE_CANNOT_WAIT));
            }
            let once = Proposal::Once { client, sequence, statement };
            Ok(Invocation::Request(ClientRequest::Write(once)))
        }
        _ => Err(not_a_write()),
    }
}
