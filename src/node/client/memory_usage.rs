//! MEMORY USAGE below cluster version 6, derived from the outcomes of ordinary queries.
//!
//! From version 6 on it is a call. A call cannot be part of a transaction while a server of an
//! older version has to execute that transaction too.

use std::collections::BTreeMap;

use crate::gateway::{Answer, Slot};
use crate::kv::command::{Bytes, Outcome};
use crate::kv::request::{MEMORY_KEY_BYTES, Query};
use crate::protocol::UsageStep;

/// A connection's unanswered requests that include a MEMORY USAGE.
#[derive(Default)]
pub struct PendingUsages(BTreeMap<Slot, Pending>);

enum Pending {
    Alone { key_bytes: usize },
    Transaction(Vec<UsageStep>),
}

impl PendingUsages {
    /// The query for a MEMORY USAGE in `slot`. STRLEN could not tell an empty value from a missing
    /// key, and the outcome of GETV only refers to the value.
    pub fn query(&mut self, slot: Slot, key: Bytes) -> Query {
        self.0.insert(slot, Pending::Alone { key_bytes: key.len() });
        Query::GetVersioned { key }
    }

    /// Remembers the steps of the EXEC in `slot`.
    pub fn add_transaction(&mut self, slot: Slot, steps: Vec<UsageStep>) {
        if !steps.is_empty() {
            self.0.insert(slot, Pending::Transaction(steps));
        }
    }

    /// Turns the answer to such a request into the one for the client.
    pub fn convert(&mut self, slot: Slot, answer: &mut Answer) {
        let Some(pending) = self.0.remove(&slot) else { return };
        let Answer::Done(outcome) = answer else { return };
        let Outcome::List(items) = outcome else { return };
        match pending {
            Pending::Alone { key_bytes } => {
                if let Some(Outcome::Value(value)) = items.first() {
                    *outcome = usage(key_bytes + value.len());
                }
            }
            Pending::Transaction(steps) => {
                // From the end, so that the positions of the remaining steps stay valid.
                for UsageStep { position, key_bytes } in steps.into_iter().rev() {
                    let length = items.remove(position);
                    let exists = &mut items[position - 1];
                    *exists = match (&*exists, length) {
                        (Outcome::Integer(0), _) => Outcome::Nothing,
                        (_, Outcome::Integer(length)) => usage(key_bytes + length as usize),
                        (_, error) => error,
                    };
                }
            }
        }
    }
}

/// What a key and its value of `bytes` together count against `limits.store_bytes`.
fn usage(bytes: usize) -> Outcome {
    Outcome::Integer(i64::try_from(bytes as u64 + MEMORY_KEY_BYTES).unwrap_or(i64::MAX))
}
