//! Formats proposals, in the same way as writes.

use std::fmt;

use super::{SHOWN_ITEMS_MAX, Shown, show_all};
use crate::kv::command::{
    Action, Command, Database, Proposal, ScriptAction, ScriptSource, Statement, digest_to_hex,
};

/// For example `[9] LPUSH jobs a`, where 9 is the database. A [`Write`](crate::kv::command::Write)
/// reads the same as the proposal that it converts into.
impl fmt::Display for Proposal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Proposal::Single(statement) => statement.fmt(formatter),
            Proposal::Transaction { watches, statements } => {
                for (database, watch) in watches.iter().take(SHOWN_ITEMS_MAX) {
                    show_database(formatter, *database)?;
                    write!(formatter, "WATCH {}@{}; ", Shown(&watch.key), watch.seen_at)?;
                }
                if watches.len() > SHOWN_ITEMS_MAX {
                    write!(formatter, "…(+{}); ", watches.len() - SHOWN_ITEMS_MAX)?;
                }
                formatter.write_str("MULTI")?;
                for statement in statements.iter().take(SHOWN_ITEMS_MAX) {
                    write!(formatter, "; {statement}")?;
                }
                let hidden = statements.len().saturating_sub(SHOWN_ITEMS_MAX);
                if hidden > 0 { write!(formatter, "; …(+{hidden})") } else { Ok(()) }
            }
            Proposal::Once { client, sequence, statement } => {
                write!(formatter, "ONCE {} {sequence} {statement}", Shown(client))
            }
        }
    }
}

impl fmt::Display for Statement {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        show_database(formatter, self.database)?;
        match &self.action {
            Action::Command(Command::Flush) if self.database != Database::FIRST => {
                formatter.write_str("FLUSHDB")
            }
            Action::Command(command) => command.fmt(formatter),
            // No server nests statements, but a peer could send any depth.
            Action::Query(query) if query.carried_bytes().is_some() => formatter.write_str("…"),
            Action::Query(query) => query.fmt(formatter),
            Action::Call(call) => {
                formatter.write_str(call.name())?;
                show_all(formatter, call.arguments().iter())
            }
            Action::Script(action) => action.fmt(formatter),
        }
    }
}

/// An EVAL shows the digest in place of a text that is not in the entry.
impl fmt::Display for ScriptAction {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ScriptAction::Run(call) => {
                write!(formatter, "{} ", call.name())?;
                match &call.source {
                    ScriptSource::Text(text) => Shown(text).fmt(formatter)?,
                    _ => formatter.write_str(&digest_to_hex(&call.digest))?,
                }
                write!(formatter, " {}", call.keys.len())?;
                show_all(formatter, call.keys.iter().chain(&call.arguments))
            }
            ScriptAction::Load { text, .. } => write!(formatter, "SCRIPT LOAD {}", Shown(text)),
            ScriptAction::Exists { names } => {
                formatter.write_str("SCRIPT EXISTS")?;
                show_all(formatter, names.iter())
            }
            ScriptAction::Flush => formatter.write_str("SCRIPT FLUSH"),
        }
    }
}

fn show_database(formatter: &mut fmt::Formatter<'_>, database: Database) -> fmt::Result {
    match database.number() {
        0 => Ok(()),
        number => write!(formatter, "[{number}] "),
    }
}
