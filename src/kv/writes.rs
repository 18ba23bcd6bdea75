//! Executes the proposal in a log entry: one statement, a transaction, or a statement under ONCE.

use super::cluster::ClusterVersion;
use super::command::Bytes;
use super::execution::{Exceeded, Execution};
use super::machine::StateMachine;
use super::request::encoding::legacy;
use super::request::{Action, Command, Proposal, Statement};
use super::scripting::{self, Scripting};
use super::store::{Databases, EntryContext};
use crate::kv::reply::Reply;

impl StateMachine {
    /// `revision` is that of the user who has sent the proposal.
    pub(super) fn execute(
        &mut self,
        entry: &mut EntryContext<'_>,
        revision: u64,
        mut proposal: Proposal,
    ) -> Reply {
        if entry.version < ClusterVersion::V6 && !legacy::can_express(&proposal) {
            return Reply::error("ERR this command needs cluster version 6");
        }
        if let Err(refusal) = scripting::restore_texts(&self.databases.scripts, &mut proposal) {
            return refusal;
        }
        let mut scripting = Scripting::new(&self.users, revision, &mut self.script_log);
        match proposal {
            Proposal::Single(statement) => {
                self.databases.execute_single(entry, &mut scripting, statement).0
            }
            Proposal::Transaction { watches, statements } => {
                self.databases.execute_transaction(entry, &mut scripting, &watches, statements)
            }
            Proposal::Once { client, sequence, statement } => {
                self.execute_once(entry, revision, (client, sequence), statement)
            }
        }
    }

    fn execute_once(
        &mut self,
        entry: &mut EntryContext<'_>,
        revision: u64,
        (client, sequence): (Bytes, u64),
        statement: Statement,
    ) -> Reply {
        let clock_ms = self.clock_ms();
        let mut scripting = Scripting::new(&self.users, revision, &mut self.script_log);
        if let Some(cached) = self.once.lookup(entry.index, clock_ms, &client, sequence) {
            return cached;
        }
        // After NOSCRIPT and NOSPACE the client sends the same sequence number again.
        if let Some(error) = scripting::missing_script(&self.databases.scripts, &statement) {
            return error;
        }
        let (outcome, exceeded) = self.databases.execute_single(entry, &mut scripting, statement);
        if !matches!(exceeded, Some(Exceeded::Space)) {
            self.once.record(entry.index, clock_ms, entry.version, (client, sequence), &outcome);
        }
        outcome
    }
}

impl Databases {
    /// Returns the outcome, and the limit that it reports, if any.
    fn execute_single(
        &mut self,
        entry: &mut EntryContext<'_>,
        scripting: &mut Scripting<'_>,
        statement: Statement,
    ) -> (Reply, Option<Exceeded>) {
        let request = match statement.action {
            // Any other command handles no stored data but one string, which is within the budget.
            Action::Command(command) if !matches!(command, Command::Copy { .. }) => {
                return (self.execute_command(entry, statement.database, command), None);
            }
            Action::Script(_) => "script",
            _ => "command",
        };
        entry.merge_events();
        match scripting.run(&mut Execution::new(entry, self), self, entry, statement) {
            Ok(outcome) => (outcome, None),
            Err(exceeded) => (exceeded.refusal(request), Some(exceeded)),
        }
    }
}
