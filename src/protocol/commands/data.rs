//! The data commands, which [`kv::syntax`](crate::kv::syntax) parses: their requests, and the two
//! forms that only a client can send.

use super::arguments::{Arguments, is};
use super::{Invocation, help};
use crate::kv::command::Database;
use crate::kv::request::{Action, Command, Proposal, Query, Statement};
use crate::kv::syntax::Parse;
use crate::kv::types::subcommand_arity;
use crate::protocol::types::{Arity, ClientRequest, InvalidRequest};

pub fn write(command: Command) -> Result<Invocation, InvalidRequest> {
    Ok(request(Action::Command(command)))
}

pub fn read(query: Query) -> Result<Invocation, InvalidRequest> {
    Ok(request(Action::Query(query)))
}

/// Parses a data command with the function in its row.
pub(super) fn build(
    mut arguments: Arguments<'_>,
    parse: Parse,
) -> Result<Invocation, InvalidRequest> {
    match (arguments.command, arguments.words()) {
        ("GET", [_, option]) if is(option, "STALE") => {
            let action = Action::Query(Query::Get { key: arguments.key()? });
            let statement = Statement { database: Database::FIRST, action };
            Ok(Invocation::Request(ClientRequest::StaleRead(statement)))
        }
        ("OBJECT", [word, rest @ ..]) if is(word, "HELP") => match rest.len() {
            0 => Ok(Invocation::Reply(help::subcommands("OBJECT"))),
            got => {
                Err(InvalidRequest::Arity { command: "OBJECT HELP", arity: Arity::exactly(0), got })
            }
        },
        // As in Redis, this aborts a transaction.
        (command, [word, rest @ ..])
            if subcommand_arity(command, word).is_some_and(|it| !it.allows(rest.len())) =>
        {
            let name = format!("{command}|{}", word.escape_ascii()).to_ascii_lowercase();
            Err(InvalidRequest::Other(format!("wrong number of arguments for '{name}' command")))
        }
        _ => Ok(request(parse(arguments.cursor)?)),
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

#[cfg(test)]
mod tests {
    use crate::kv::cluster::ClusterVersion;
    use crate::kv::syntax::{ParseError, Sizes, parse};
    use crate::protocol::commands::COMMANDS;

    /// The interpreter's host runs the three that remain.
    #[test]
    fn a_script_is_not_told_that_a_command_is_unknown_if_it_exists() {
        let sizes = Sizes { key_bytes: 0, value_bytes: 0 };
        let is_unknown = |name: &&str| {
            parse(vec![(*name).into()], sizes, ClusterVersion::LATEST) == Err(ParseError::Unknown)
        };
        let unknown: Vec<_> = COMMANDS.iter().map(|it| it.name).filter(is_unknown).collect();
        assert_eq!(unknown, ["PING", "ECHO", "SELECT"]);
    }
}
