//! The lines that a client sends for a request, and their words.

use super::ClientRequest;
use crate::config::limits::TICK_MS;
use crate::kv::database::Database;
use crate::kv::request::{Action, Proposal, Query, Statement};

/// The words of a line. The workload's words need quotes at most, and no escapes.
pub(crate) fn words_of(line: &str) -> impl Iterator<Item = &str> {
    let parts = line.split('"').enumerate();
    parts.flat_map(|(position, part)| match position % 2 {
        0 => part.split_whitespace().collect(),
        _ => vec![part],
    })
}

/// The command of a statement, without its database.
pub(crate) fn line_of(statement: &Statement) -> String {
    let line = format!("{statement:#}");
    match line.split_once("] ").filter(|_| statement.database != Database::FIRST) {
        Some((_, command)) => command.to_owned(),
        None => line,
    }
}

/// What stands for a SELECT in the entry of a transaction.
fn select() -> Statement {
    Statement::in_first(Action::Query(Query::Acknowledge))
}

/// Inserts a SELECT wherever the statements of a transaction change their database.
pub(super) fn with_selects(statements: Vec<Statement>) -> Vec<Statement> {
    let mut all: Vec<Statement> = Vec::new();
    for statement in statements {
        all.extend(all.last().is_some_and(|it| it.database != statement.database).then(select));
        all.push(statement);
    }
    all
}

impl ClientRequest {
    /// The database that must be selected, and the lines. The last one gets the request's reply.
    pub(crate) fn lines(&self) -> (Database, Vec<String>) {
        let one = |statement: &Statement, line| (statement.database, vec![line]);
        match self {
            ClientRequest::Read(it) | ClientRequest::Write(Proposal::Single(it)) => {
                one(it, line_of(it))
            }
            ClientRequest::Stale(it) => one(it, line_of(it) + " STALE"),
            ClientRequest::Wait { index, ticks } => {
                (Database::FIRST, vec![format!("WAITINDEX {index} {}", ticks * TICK_MS)])
            }
            ClientRequest::Write(Proposal::Once { client, sequence, statement }) => {
                let client = client.escape_ascii();
                one(statement, format!("ONCE {client} {sequence} {}", line_of(statement)))
            }
            ClientRequest::Write(Proposal::Transaction { statements, .. }) => {
                let line = |(position, statement): (usize, &Statement)| match *statement == select()
                {
                    true => format!("SELECT {}", statements[position + 1].database.number()),
                    false => line_of(statement),
                };
                let lines = statements.iter().enumerate().map(line);
                let lines = ["MULTI".to_owned()].into_iter().chain(lines).chain(["EXEC".into()]);
                (statements[0].database, lines.collect())
            }
        }
    }
}
