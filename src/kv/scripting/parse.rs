//! Turns the words of a script's command into an action, with the rows that clients use.

use crate::kv::bytes::Bytes;
use crate::kv::cluster::since;
use crate::kv::commands::{self, Arguments, ParseLimits, Spec, TABLE, is};
use crate::kv::reply::InvalidRequest;
use crate::kv::request::{Action, Call};

/// The names that get [`ParseError::NotInScripts`]: the commands about a connection or a server
/// that cluster version 6 has. A script can store the text of an error, so this list belongs to the
/// log format and does not follow the protocol's table. A later command is unknown to scripts.
const SERVER_COMMANDS_OF_VERSION_6: &str = "\
    ACL ASKING AUTH BACKUP CLIENT CLUSTER COMMAND CONFIG DISCARD EVAL EVALSHA EVALSHA_RO EVAL_RO \
    EXEC EXPLAIN FAULT FEED FUNCTION HELLO HELP INFO LASTINDEX LOG MEMORY MULTI ONCE PSUBSCRIBE \
    PUNSUBSCRIBE QUIT RAFT READONLY READWRITE RESET ROLE SCRIPT SENTINEL SLOWLOG SSUBSCRIBE \
    STATUS SUBSCRIBE SUNSUBSCRIBE UNSUBSCRIBE UNWATCH WAIT WAITAOF WAITINDEX WATCH WHY";

/// A command that is ready to be checked against a user's rights and executed.
pub(in crate::kv) struct ScriptCommand {
    pub(in crate::kv) spec: &'static Spec,
    pub(in crate::kv) action: Action,
}

impl ScriptCommand {
    /// Its name, followed by that of its subcommand if it has one.
    pub(super) fn full_name(&self) -> &'static str {
        let Action::Call(call) = &self.action else { return self.spec.name };
        let subcommand = call.arguments().first().and_then(|it| self.spec.logged_subcommand(it));
        subcommand.map_or(self.spec.name, |it| it.full_name)
    }
}

/// Why words are not a data command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::kv) enum ParseError {
    /// The cluster version has no such command.
    Unknown,
    /// Only a client can send the command.
    NotInScripts,
    /// No form of the command has this many arguments.
    Arity,
    Invalid(InvalidRequest),
}

/// The first word is the name of the command, in any case.
pub(in crate::kv) fn parse(
    words: &[Bytes],
    limits: ParseLimits,
) -> Result<ScriptCommand, ParseError> {
    let (name, words) = words.split_first().ok_or(ParseError::Unknown)?;
    let row = commands::find(name).filter(|row| TABLE[*row].spec.since <= limits.cluster_version);
    match (row, words) {
        (Some(row), _) if !TABLE[row].spec.arity.allows(words.len()) => Err(ParseError::Arity),
        (Some(row), _) => {
            let action = commands::parse(row, limits, words).map_err(ParseError::Invalid)?;
            Ok(ScriptCommand { spec: &TABLE[row].spec, action })
        }
        (None, [usage, rest @ ..]) if is(name, "MEMORY") && is(usage, "USAGE") => {
            memory_usage(usage, rest, limits)
        }
        _ if SERVER_COMMANDS_OF_VERSION_6.split(' ').any(|it| is(name, it)) => {
            Err(ParseError::NotInScripts)
        }
        _ if limits.cluster_version >= since::FUNCTIONS
            && (is(name, "FCALL") || is(name, "FCALL_RO")) =>
        {
            Err(ParseError::NotInScripts)
        }
        _ => Err(ParseError::Unknown),
    }
}

/// MEMORY USAGE is the only subcommand of a command about the server that is a command on data.
fn memory_usage(
    usage: &Bytes,
    words: &[Bytes],
    limits: ParseLimits,
) -> Result<ScriptCommand, ParseError> {
    let spec = Call::spec_named(b"MEMORY").ok_or(ParseError::Unknown)?;
    if words.is_empty() {
        return Err(ParseError::Arity);
    }
    let arguments = Arguments::new(spec, words);
    let action = commands::sampled_key(limits, arguments)
        .and_then(|key| commands::form(limits, arguments, vec![usage.clone(), key]));
    Ok(ScriptCommand { spec, action: action.map_err(ParseError::Invalid)? })
}
