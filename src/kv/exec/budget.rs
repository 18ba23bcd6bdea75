//! The budget of a transaction, from cluster version 2 on.
//!
//! Most operations cost about as much as their text is long. But APPEND, SETRANGE, COPY, RENAME and
//! GETRANGE handle whole stored values, so 20 KiB of them could create a gigabyte, or block the
//! applier of every server for seconds. A single command handles one value, which is bounded. A
//! transaction has a budget: for the bytes that it creates, and for the bytes that it processes.
//!
//! A transaction over its budget does not execute at all. If only its later operations failed, a
//! DEL could remove what a COPY was meant to save. The store cannot roll back, so a transaction
//! that may be over its budget is first tried on a copy-on-write view.

use crate::kv::command::{Bytes, Command, Operation, Outcome, Query};
use crate::kv::store::Store;
use crate::limits::{TRANSACTION_CREATED_BYTES_MAX, TRANSACTION_PROCESSED_BYTES_MAX};

/// An upper bound on the length of the value that INCR writes.
const INTEGER_BYTES_MAX: usize = 20;

/// What a transaction has used so far.
#[derive(Default)]
pub(super) struct Usage {
    created_bytes: usize,
    processed_bytes: usize,
}

/// How to charge an operation once it has executed.
pub(super) enum Charge {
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
    pub(super) fn add(
        &mut self,
        charge: Charge,
        store: &Store,
        outcome: &Outcome,
    ) -> Result<(), Outcome> {
        match charge {
            Charge::Nothing => {}
            Charge::Returned => self.processed_bytes += outcome.bytes(),
            Charge::Moved { key } => self.processed_bytes += store.value_bytes(&key),
            Charge::Written { key, bytes_before } => {
                let bytes = store.value_bytes(&key);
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
    /// Call this before `operation` executes.
    pub(super) fn charge_for(&self, operation: &Operation) -> Charge {
        match operation {
            Operation::Query(Query::GetRange { .. }) => Charge::Returned,
            Operation::Command(Command::Rename { new_key, .. }) => {
                Charge::Moved { key: new_key.clone() }
            }
            Operation::Command(
                Command::Append { key, .. }
                | Command::SetRange { key, .. }
                | Command::Copy { new_key: key, .. },
            ) => Charge::Written { key: key.clone(), bytes_before: self.value_bytes(key) },
            _ => Charge::Nothing,
        }
    }

    /// Whether the operations might be over the budget. For short values this rules it out without
    /// executing anything.
    pub(super) fn may_exceed_budget(&self, operations: &[Operation]) -> bool {
        // No value that is charged can be longer than `longest + appended`.
        let (mut charged, mut longest, mut appended) = (0_usize, INTEGER_BYTES_MAX, 0);
        for operation in operations {
            let (is_charged, bytes) = match operation {
                Operation::Query(Query::GetRange { key, .. }) => (true, self.value_bytes(key)),
                Operation::Query(_) => (false, 0),
                Operation::Command(Command::Append { key, value, .. }) => {
                    appended += value.len();
                    (true, self.value_bytes(key))
                }
                Operation::Command(Command::SetRange { key, offset, value, .. }) => {
                    let start = usize::try_from(*offset).unwrap_or(usize::MAX);
                    (true, self.value_bytes(key).max(start.saturating_add(value.len())))
                }
                Operation::Command(
                    Command::Copy { key, new_key, .. } | Command::Rename { key, new_key, .. },
                ) => (true, self.value_bytes(key).max(self.value_bytes(new_key))),
                Operation::Command(command) => (false, command.bytes()),
            };
            charged += usize::from(is_charged);
            longest = longest.max(bytes);
        }
        let smaller_budget = TRANSACTION_CREATED_BYTES_MAX.min(TRANSACTION_PROCESSED_BYTES_MAX);
        charged.saturating_mul(longest.saturating_add(appended)) > smaller_budget
    }

    fn value_bytes(&self, key: &Bytes) -> usize {
        self.get(key).map_or(0, |found| found.value.len())
    }
}
