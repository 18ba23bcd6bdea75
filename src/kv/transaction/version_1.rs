//! Transactions at cluster version 1. Old entries must replay with the same outcomes, so these
//! rules never change. Such a transaction has no budget, only limits on its queries and its reply.

use crate::config::limits::{TRANSACTION_WORK_MAX, V1_REPLY_BYTES_MAX};
use crate::kv::read_context::QueryContext;
use crate::kv::reply::{InvalidRequest, Reply};
use crate::kv::request::{Action, Query, Statement};
use crate::kv::store::{EntryContext, Store};

impl Store {
    /// Executes statements that are all in database 0, and none of which is a call.
    pub(super) fn run_at_version_1(
        &mut self,
        entry: &mut EntryContext<'_>,
        statements: Vec<Statement>,
    ) -> Reply {
        let applied_index = entry.index;
        let now_ms = self.clock_ms();
        // Not the configured limit: this decides which operations execute, so servers must agree.
        let reply_bytes_max = V1_REPLY_BYTES_MAX;
        let work_left = TRANSACTION_WORK_MAX;
        let version = entry.version;
        let mut context =
            QueryContext { applied_index, now_ms, work_left, reply_bytes_max, version };
        let mut bytes_left = reply_bytes_max;
        let mut outcomes = Vec::with_capacity(statements.len());
        for statement in statements {
            let mut reply_bytes = None;
            let outcome = match statement.action {
                // Check before executing, because GETDEL deletes the only copy of the value.
                Action::Command(command) if self.returned_bytes(&command) > bytes_left => {
                    Reply::reply_too_big(reply_bytes_max)
                }
                Action::Command(command) => self.execute(entry, command),
                Action::Query(Query::Range { from, to, limit }) => {
                    let (outcome, bytes) =
                        self.range_at_version_1(&from, to.as_ref(), limit, &mut context);
                    reply_bytes = Some(bytes);
                    outcome
                }
                Action::Query(Query::Time) => {
                    reply_bytes = Some(0);
                    InvalidRequest::NoTimeOfDay.into()
                }
                Action::Query(query) => {
                    self.evaluate(&query, &mut context).unwrap_or_else(Reply::from)
                }
                Action::Call(_) | Action::Script(_) => unreachable!("the entry was refused"),
            };
            // The outcome only references its values, so nothing large has been allocated yet.
            outcomes.push(match bytes_left.checked_sub(reply_bytes.unwrap_or(outcome.bytes())) {
                Some(left) => {
                    bytes_left = left;
                    outcome
                }
                None => Reply::reply_too_big(reply_bytes_max),
            });
        }
        Reply::List(outcomes)
    }
}
