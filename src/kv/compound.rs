//! Executes the proposals that are more than one command: scripts, transactions, ONCE, and the
//! writes with annotations.

use super::bytes::Bytes;
use super::cluster::since;
use super::dedup::Capacity;
use super::execution::{Exceeded, Execution};
use super::machine::{Applied, StateMachine};
use super::reply::Reply;
use super::request::encoding::{Annotated, Header};
use super::request::{Action, PopHold, Proposal, Statement, StoreLimit};
use super::scripting::{self, Scripting};
use super::store::{EntryContext, Event, Host, PopId};
use super::users::UsersError;
use crate::config::limits::EXPIRED_PER_ENTRY_MAX;

impl StateMachine {
    /// Applies the entry with this index and timestamp, like any other proposal.
    pub(super) fn apply_annotated(
        &mut self,
        (index, timestamp_ms): (u64, u64),
        Header { request, low_water_mark, revision }: Header,
        Annotated { annotations, proposal }: Annotated,
        events: &mut Vec<Event>,
    ) -> Applied {
        let mut entry = self.advance_to(index, timestamp_ms, EXPIRED_PER_ENTRY_MAX, events);
        entry.store_limit = annotations.limit;
        let reply = self.sessions.admit(request, low_water_mark).then(|| {
            if !self.users.allows_write(revision, timestamp_ms) {
                UsersError::Revoked.into()
            } else if entry.version < since::ANNOTATIONS {
                Reply::error("ERR this command needs cluster version 7")
            } else {
                if let Some(PopHold { number, confirmed }) = annotations.hold {
                    let host = Host { server: request.server, incarnation: request.incarnation };
                    for number in confirmed {
                        self.databases.confirm_pop(PopId { host, number });
                    }
                    entry.pop_id = Some(PopId { host, number });
                }
                self.execute_compound(&mut entry, revision, proposal)
            }
        });
        Applied { request, reply }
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
        if !matches!(exceeded, Some(Exceeded::Space)) {
            let is_full = |it: &StoreLimit| self.databases.open_claim(*it).is_store_full();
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
            execution.within_store_limit(&mut self.databases, entry, |it, databases, entry| {
                scripting.run(it, databases, entry, statement)
            })
        } else {
            self.execute_statement(entry, statement)
        };
        match executed {
            Ok(reply) => (reply, None),
            Err(exceeded) => (exceeded.refusal(request, entry), Some(exceeded)),
        }
    }
}
