//! Executes the proposals that are more than one command: scripts, transactions and ONCE.

use super::bytes::Bytes;
use super::execution::{Exceeded, Execution};
use super::machine::StateMachine;
use super::reply::Reply;
use super::request::{Action, Proposal, Statement};
use super::scripting::{self, Scripting};
use super::store::EntryContext;

impl StateMachine {
    /// `revision` is that of the user who has sent the proposal.
    pub(super) fn execute_compound(
        &mut self,
        entry: &mut EntryContext<'_>,
        revision: u64,
        mut proposal: Proposal,
    ) -> Reply {
        if let Err(refusal) = scripting::restore_texts(&self.databases.scripts, &mut proposal) {
            return refusal;
        }
        match proposal {
            Proposal::Single(statement) => self.execute_single(entry, revision, statement).0,
            Proposal::Transaction { watches, statements } => {
                let mut scripting =
                    Scripting::new(&self.users, revision, &mut self.script_log, entry.version);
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
        if let Some(cached) = self.once.lookup(entry.index, clock_ms, &client, sequence) {
            return cached;
        }
        // After NOSCRIPT and NOSPACE the client sends the same sequence number again.
        if let Some(error) = scripting::missing_script(&self.databases.scripts, &statement) {
            return error;
        }
        let (reply, exceeded) = self.execute_single(entry, revision, statement);
        if !matches!(exceeded, Some(Exceeded::Space)) {
            self.once.record(entry.index, clock_ms, entry.version, (client, sequence), &reply);
        }
        reply
    }

    /// Executes a script or any other statement. Also returns the limit that it exceeds, if any.
    fn execute_single(
        &mut self,
        entry: &mut EntryContext<'_>,
        revision: u64,
        statement: Statement,
    ) -> (Reply, Option<Exceeded>) {
        let (request, executed) = if let Action::Script(_) = statement.action {
            entry.merge_events();
            let mut execution = Execution::new(entry, &self.databases);
            let mut scripting =
                Scripting::new(&self.users, revision, &mut self.script_log, entry.version);
            ("script", scripting.run(&mut execution, &mut self.databases, entry, statement))
        } else {
            ("command", self.execute_statement(entry, statement))
        };
        match executed {
            Ok(reply) => (reply, None),
            Err(exceeded) => (exceeded.refusal(request, entry), Some(exceeded)),
        }
    }
}
