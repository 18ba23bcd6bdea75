//! Transactions below cluster version 5. Old entries must replay with the same outcomes, so these
//! rules never change. The budget applies from version 2 on.
//!
//! Most operations cost about as much as their text is long. But APPEND, SETRANGE, COPY, RENAME and
//! GETRANGE handle whole stored values, so 20 KiB of them could create a gigabyte, or block the
//! applier of every server for seconds. A single command handles one value, which is bounded. A
//! transaction has a budget: for the bytes that it creates, and for the bytes that it processes.
//!
//! A transaction over its budget does not execute at all. If only its later operations failed, a
//! DEL could remove what a COPY was meant to save. The store cannot roll back, so a transaction
//! that may be over its budget is first tried on a copy-on-write view.

use crate::kv::cluster::ClusterVersion;
use crate::kv::command::{Bytes, Command, Operation, Outcome, Query, QueryContext, Statement};
use crate::kv::store::{EntryContext, Store};
use crate::limits::{
    TRANSACTION_CREATED_BYTES_MAX, TRANSACTION_PROCESSED_BYTES_MAX, TRANSACTION_WORK_MAX,
    V4_REPLY_BYTES_MAX,
};

/// An upper bound on the length of the value that INCR writes.
const INTEGER_BYTES_MAX: usize = 20;

/// What a transaction has used so far.
#[derive(Default)]
struct Usage {
    created_bytes: usize,
    processed_bytes: usize,
}

/// How to charge an operation once it has executed.
enum Charge {
    Nothing,
    /// It processes the value that it returns.
    Returned,
    /// It processes the value that it leaves under `key`, and creates what that has grown by.
    Written {
        key: Bytes,
        bytes_before: usize,
    },
    /// It processes the value that it leaves under `key`, but creates nothing.
    Moved {
        key: Bytes,
    },
}

impl Usage {
    /// Charges an executed operation. The error is the outcome of the whole transaction.
    fn add(&mut self, charge: Charge, store: &Store, outcome: &Outcome) -> Result<(), Outcome> {
        match charge {
            Charge::Nothing => {}
            Charge::Returned => self.processed_bytes += outcome.bytes(),
            Charge::Moved { key } => self.processed_bytes += store.string_bytes(&key),
            Charge::Written { key, bytes_before } => {
                let bytes = store.string_bytes(&key);
                self.processed_bytes += bytes;
                self.created_bytes += bytes.saturating_sub(bytes_before);
            }
        }
        let check = |bytes, bytes_max| match bytes > bytes_max {
            true => Err(Outcome::TooBig { bytes, bytes_max }),
            false => Ok(()),
        };
        check(self.created_bytes, TRANSACTION_CREATED_BYTES_MAX)?;
        check(self.processed_bytes, TRANSACTION_PROCESSED_BYTES_MAX)
    }
}

impl Store {
    /// Executes statements that are all in database 0, and none of which is a call.
    pub(super) fn run_at_version_4(
        &mut self,
        entry: &mut EntryContext<'_>,
        statements: Vec<Statement>,
    ) -> Outcome {
        let operations: Vec<_> =
            statements.into_iter().filter_map(Statement::into_operation).collect();
        if entry.version >= ClusterVersion::V2 && self.may_exceed_budget(&operations) {
            let mut events = Vec::new();
            let mut trial = EntryContext::new(entry.index, entry.version, &mut events);
            trial.merge_events();
            let usage = Some(Usage::default());
            let outcome = self.clone().run_operations(&mut trial, operations.clone(), usage);
            if matches!(outcome, Outcome::TooBig { .. }) {
                return outcome;
            }
        }
        self.run_operations(entry, operations, None)
    }

    /// Returns the `List` of outcomes. With `usage`, it stops with `TooBig` at the first operation
    /// that is over the budget.
    fn run_operations(
        &mut self,
        entry: &mut EntryContext<'_>,
        operations: Vec<Operation>,
        mut usage: Option<Usage>,
    ) -> Outcome {
        let applied_index = entry.index;
        let now_ms = self.clock_ms();
        // Not the configured limit: this decides which operations execute, so servers must agree.
        let reply_bytes_max = V4_REPLY_BYTES_MAX;
        let work_left = TRANSACTION_WORK_MAX;
        let version = entry.version;
        let mut context =
            QueryContext { applied_index, now_ms, work_left, reply_bytes_max, version };
        let mut bytes_left = reply_bytes_max;
        let mut outcomes = Vec::with_capacity(operations.len());
        for operation in operations {
            let charge = usage.as_mut().map(|usage| (usage, self.charge_for(&operation)));
            let mut reply_bytes = None;
            let outcome = match operation {
                // Check before executing, because GETDEL deletes the only copy of the value.
                Operation::Command(command) if self.returned_bytes(&command) > bytes_left => {
                    Outcome::ReplyTooBig { bytes_max: reply_bytes_max }
                }
                Operation::Command(command) => self.execute(entry, command),
                Operation::Query(ref query @ Query::Range { ref from, ref to, pairs_max })
                    if entry.version == ClusterVersion::V1 =>
                {
                    let (outcome, bytes) =
                        self.range_at_version_1(from, to.as_ref(), pairs_max, &mut context);
                    reply_bytes = Some(bytes);
                    if query.is_time() { Outcome::NO_TIME_OF_DAY } else { outcome }
                }
                Operation::Query(query) => self.evaluate(&query, &mut context),
            };
            if let Some((usage, charge)) = charge
                && let Err(too_big) = usage.add(charge, self, &outcome)
            {
                return too_big;
            }
            // The outcome only references its values, so nothing large has been allocated yet.
            outcomes.push(match bytes_left.checked_sub(reply_bytes.unwrap_or(outcome.bytes())) {
                Some(left) => {
                    bytes_left = left;
                    outcome
                }
                None => Outcome::ReplyTooBig { bytes_max: reply_bytes_max },
            });
        }
        Outcome::List(outcomes)
    }

    /// Call this before `operation` executes.
    fn charge_for(&self, operation: &Operation) -> Charge {
        match operation {
            Operation::Query(Query::GetRange { .. }) => Charge::Returned,
            Operation::Command(Command::Rename { new_key, .. }) => {
                Charge::Moved { key: new_key.clone() }
            }
            Operation::Command(
                Command::Append { key, .. }
                | Command::SetRange { key, .. }
                | Command::Copy { new_key: key, .. },
            ) => Charge::Written { key: key.clone(), bytes_before: self.string_bytes(key) },
            _ => Charge::Nothing,
        }
    }

    /// Whether the operations might be over the budget. For short values this rules it out without
    /// executing anything.
    fn may_exceed_budget(&self, operations: &[Operation]) -> bool {
        // No value that is charged can be longer than `longest + appended`.
        let (mut charged, mut longest, mut appended) = (0_usize, INTEGER_BYTES_MAX, 0);
        for operation in operations {
            let (is_charged, bytes) = match operation {
                Operation::Query(Query::GetRange { key, .. }) => (true, self.string_bytes(key)),
                Operation::Query(_) => (false, 0),
                Operation::Command(Command::Append { key, value, .. }) => {
                    appended += value.len();
                    (true, self.string_bytes(key))
                }
                Operation::Command(Command::SetRange { key, offset, value, .. }) => {
                    let start = usize::try_from(*offset).unwrap_or(usize::MAX);
                    (true, self.string_bytes(key).max(start.saturating_add(value.len())))
                }
                Operation::Command(
                    Command::Copy { key, new_key, .. } | Command::Rename { key, new_key, .. },
                ) => (true, self.string_bytes(key).max(self.string_bytes(new_key))),
                Operation::Command(command) => (false, command.bytes()),
            };
            charged += usize::from(is_charged);
            longest = longest.max(bytes);
        }
        let smaller_budget = TRANSACTION_CREATED_BYTES_MAX.min(TRANSACTION_PROCESSED_BYTES_MAX);
        charged.saturating_mul(longest.saturating_add(appended)) > smaller_budget
    }
}
