//! Runs one statement, whichever kind it is: a command, a query or a call.

use super::cluster::ClusterVersion;
use super::command::{Database, QueryContext};
use super::reply::Reply;
use super::request::{Action, Command, Statement};
use super::store::{Databases, EntryContext, Store};
use super::types::{Budget, Random};

impl Databases {
    /// Executes a statement as part of `entry`. A query is charged to `context`, a call to
    /// `budget`.
    pub(super) fn execute(
        &mut self,
        entry: &mut EntryContext<'_>,
        Statement { database, action }: Statement,
        context: &mut QueryContext,
        budget: &Budget,
        random: &Random,
    ) -> Reply {
        match action {
            Action::Command(command) => self.execute_command(entry, database, command),
            Action::Call(call) if call.writes() || call.inspects() => {
                call.execute(self, database, entry, budget, random)
            }
            read => self.get(database).evaluate_action(&read, context, budget, random),
        }
    }

    /// Executes a command as part of `entry`.
    pub(super) fn execute_command(
        &mut self,
        entry: &mut EntryContext<'_>,
        database: Database,
        command: Command,
    ) -> Reply {
        // A server that has not applied version 6 yet proposes the same command for FLUSHDB and
        // for FLUSHALL. Guessing would delete too much or too little.
        if matches!(command, Command::Flush)
            && entry.version >= ClusterVersion::V6
            && database == Database::FIRST
            && self.iter().any(|(other, store)| other != database && !store.is_empty())
        {
            return Reply::error("TRYAGAIN the cluster was being upgraded; nothing was deleted");
        }
        self.select(entry, database).execute(entry, command)
    }
}

impl Store {
    /// Evaluates an action that only reads. Returns `TooMany` if it runs out of work.
    pub(super) fn evaluate_action(
        &self,
        action: &Action,
        context: &mut QueryContext,
        budget: &Budget,
        random: &Random,
    ) -> Reply {
        match action {
            Action::Query(query) => self.evaluate(query, context),
            Action::Call(call) => call.evaluate(self, None, budget, random),
            Action::Command(_) | Action::Script(_) => {
                Reply::error("ERR a write must go through the log")
            }
        }
    }
}
