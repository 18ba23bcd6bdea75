//! Executes the proposals that are more than one command: scripts, transactions, ONCE, and the
//! writes with annotations.

use super::bytes::Bytes;
use super::cluster::since;
use super::dedup::Capacity;
use super::execution::{Exceeded, Execution};
use super::machine::StateMachine;
use super::reply::Reply;
use super::request::encoding::{Annotated, Header};
use super::request::{Action, Proposal, Statement, StoreLimit};
use super::scripting::{self, Scripting};
use super::store::{EntryContext, Host, PopId};

impl StateMachine {
    pub(super) fn execute_annotated(
        &mut self,
        entry: &mut EntryContext<'_>,
        Header { request, revision, .. }: Header,
        Annotated { annotations, proposal }: Annotated,
    ) -> Reply {
        if entry.version < since::ANNOTATIONS {
            return Reply::error("ERR this command needs cluster version 7");
        }
        entry.store_limit = annotations.limit;
        if entry.version >= since::DATABASE_LIMITS && !annotations.database_limits.is_empty() {
            entry.drained_databases = proposal.databases();
            entry.database_limits = annotations.database_limits;
        }
        let host = Host { server: request.server, incarnation: request.incarnation };
        for number in annotations.confirmed {
            self.databases.confirm_pop(PopId { host, number });
        }
        entry.pop_id = annotations.hold.map(|number| PopId { host, number });
        self.execute_compound(entry, revision, proposal)
    }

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
        entry.author = self.author(revision);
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
        if !matches!(exceeded, Some(Exceeded::Space(_))) {
            let is_full = |it: &StoreLimit| self.databases.open_claims(*it).is_any_full();
            let reserve_bytes = entry.store_limit.filter(is_full).map(|it| it.reserve_bytes);
            let capacity = Capacity { version: entry.version, budget: entry.budget, reserve_bytes };
            self.once.record(entry.index, clock_ms, capacity, (client, sequence), &reply);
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
        let is_script = matches!(statement.action, Action::Script(_));
        let request = if is_script { "script" } else { "command" };
        let executed = if is_script || entry.store_limit.is_some() {
            entry.merge_events();
            let mut execution = Execution::new(entry, &self.databases);
            let mut scripting =
                Scripting::new(&self.users, revision, &mut self.script_log, entry.version);
            execution.within_store_limit(
                &mut self.databases,
                entry,
                |execution, databases, entry| scripting.run(execution, databases, entry, statement),
            )
        } else {
            self.execute_statement(entry, statement)
        };
        match executed {
            Ok(reply) => (reply, None),
            Err(exceeded) => (exceeded.refusal(request, entry), Some(exceeded)),
        }
    }
}
