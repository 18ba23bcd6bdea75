//! MEMORY USAGE below cluster version 6, derived from the outcomes of ordinary queries.
//!
//! From version 6 on it is a call. A call cannot be part of a transaction while a server of an
//! older version has to execute that transaction too.

use crate::kv::reply::{Reply, integer};
use crate::kv::request::MEMORY_KEY_BYTES;
use crate::protocol::UsageStep;
use crate::server::gateway::answer::Answer;

/// Turns the answer to a GETV into that of MEMORY USAGE. STRLEN could not tell an empty value from
/// a missing key, and the outcome of GETV only refers to the value.
pub fn of_key(answer: Answer, key_bytes: usize) -> Answer {
    match &answer {
        Answer::Done(Reply::List(items)) if let Some(Reply::Value(value)) = items.first() => {
            Answer::Done(usage(key_bytes + value.len()))
        }
        _ => answer,
    }
}

/// Combines the two outcomes of each MEMORY USAGE in the answer to an EXEC.
pub fn in_transaction(answer: &mut Answer, steps: Vec<UsageStep>) {
    let Answer::Done(Reply::List(items)) = answer else { return };
    // From the end, so that the positions of the remaining steps stay valid.
    for UsageStep { position, key_bytes } in steps.into_iter().rev() {
        let length = items.remove(position);
        let exists = &mut items[position - 1];
        *exists = match (&*exists, length) {
            (Reply::Integer(0), _) => Reply::Nothing,
            (_, Reply::Integer(length)) => usage(key_bytes + length as usize),
            (_, error) => error,
        };
    }
}

/// What a key and its value of `bytes` together count against `limits.store_bytes`.
fn usage(bytes: usize) -> Reply {
    integer(bytes as u64 + MEMORY_KEY_BYTES)
}
