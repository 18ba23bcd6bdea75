//! Transactions at cluster version 1. Old entries must replay with the same outcomes, so these
//! rules never change. Such a transaction has no budget, only limits on its queries and its reply.

use crate::kv::command::{Operation, Query, QueryContext, Statement};
use crate::kv::reply::{InvalidRequest, Reply};
use crate::kv::store::{EntryContext, Store};
use crate::limits::{TRANSACTION_WORK_MAX, V1_REPLY_BYTES_MAX};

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
        for operation in statements.into_iter().filter_map(Statement::into_operation) {
            let mut reply_bytes = None;
            let outcome = match operation {
                // Check before executing, because GETDEL deletes the only copy of the value.
                Operation::Command(command) if self.returned_bytes(&command) > bytes_left => {
                    Reply::reply_too_big(reply_bytes_max)
                }
                Operation::Command(command) => self.execute(entry, command),
                Operation::Query(ref query @ Query::Range { ref from, ref to, pairs_max }) => {
                    let (outcome, bytes) =
                        self.range_at_version_1(from, to.as_ref(), pairs_max, &mut context);
                    reply_bytes = Some(bytes);
                    if query.is_time() { InvalidRequest::NoTimeOfDay.into() } else { outcome }
                }
                Operation::Query(query) => self.evaluate(&query, &mut context),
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
