//! MULTI … EXEC: several operations in one entry, with optimistic concurrency control.
//!
//! An entry is applied as a whole, so isolation is free. That leaves WATCH: the client has read
//! some keys and wants its operations executed only if they have not changed since. For each
//! watched key the entry carries the log index at which WATCH ran and whether the key existed.
//! Every server aborts the transaction if any of these holds:
//!
//! - A key was written or deleted after that index, according to its version or tombstone. Deleting
//!   and recreating a key does not bring back the old version.
//! - A key's existence differs. Expiry is caused by no entry and leaves the version alone, so this
//!   is checked separately. Removing a key that had already expired at WATCH is not a change.
//! - WATCH is older than the tombstone horizon, so a deletion could have been missed.
//!
//! A transaction that exceeds its budget does not execute at all. If only its later statements
//! failed, a DEL could remove what a COPY or an LRANGE was meant to save. So one that may be over
//! its budget starts by taking a copy-on-write view of the databases, and returns to it if so.

mod estimate;
mod version_1;

use super::cluster::since;
use super::database::Database;
use super::execution::{Exceeded, Execution};
use super::request::{Statement, Watch};
use super::scripting::Scripting;
use super::store::{Databases, EntryContext};
use crate::kv::reply::Reply;

pub(super) use estimate::may_exceed_budget;

impl Databases {
    /// Executes the statements in order, unless a watched key has changed.
    pub(super) fn execute_transaction(
        &mut self,
        entry: &mut EntryContext<'_>,
        scripting: &mut Scripting<'_>,
        watches: &[(Database, Watch)],
        statements: Vec<Statement>,
    ) -> Reply {
        if watches.iter().any(|(database, watch)| self.has_changed(*database, watch)) {
            return Reply::NullList;
        }
        self.run_statements(entry, scripting, statements)
    }

    fn run_statements(
        &mut self,
        entry: &mut EntryContext<'_>,
        scripting: &mut Scripting<'_>,
        statements: Vec<Statement>,
    ) -> Reply {
        entry.merge_events();
        if entry.version < since::PROPOSALS {
            return self.select(entry, Database::FIRST).run_at_version_1(entry, statements);
        }
        let mut execution = Execution::new(entry, self);
        let outcome = execution.within_store_limit(self, entry, |execution, databases, entry| {
            databases.run_within_budget(execution, entry, scripting, statements)
        });
        outcome.unwrap_or_else(|exceeded| exceeded.refusal("transaction", entry))
    }

    /// After an error, nothing has been executed.
    fn run_within_budget(
        &mut self,
        execution: &mut Execution,
        entry: &mut EntryContext<'_>,
        scripting: &mut Scripting<'_>,
        statements: Vec<Statement>,
    ) -> Result<Reply, Exceeded> {
        let may_exceed = may_exceed_budget(self, &statements, execution.budget());
        let mut checkpoint = may_exceed.then(|| self.clone());
        let mut outcomes = Vec::with_capacity(statements.len());
        for statement in statements {
            match scripting.run(execution, self, entry, statement) {
                Ok(outcome) => outcomes.push(outcome),
                Err(exceeded) => match checkpoint.take() {
                    Some(checkpoint) => {
                        self.roll_back(checkpoint);
                        entry.discard_merged_events();
                        return Err(exceeded);
                    }
                    // Only a wrong estimate leads here, and it is wrong on every server alike.
                    None => outcomes.push(exceeded.refusal("command", entry)),
                },
            }
        }
        Ok(Reply::List(outcomes))
    }

    fn has_changed(&self, database: Database, watch: &Watch) -> bool {
        let exists = self.get(database).find(&watch.key).is_some();
        self.last_modified(database, &watch.key) > watch.seen_at || exists != watch.existed
    }
}
