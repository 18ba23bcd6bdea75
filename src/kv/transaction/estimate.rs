//! Rules out, without executing anything, that a transaction exceeds its budget.
//!
//! No key can become larger than it is now, plus all that the statements so far add to any key. The
//! sum of these bounds, over all keys whose contents a statement handles, bounds the reply. If it
//! is within that limit, then it is within the limits on work and on created bytes too.
//!
//! From cluster version 7 on the limits are settings, so the sum must also be small enough for the
//! highest price that any such statement pays for a byte.

use crate::config::limits::ENTRY_REPLY_BYTES_MAX;
use crate::kv::commands::{Budget, Flag};
use crate::kv::request::{Action, Command, Complexity, Query, Statement};
use crate::kv::store::Databases;

/// The most visits and memory that a statement of bounded complexity is charged for each byte of
/// the sum, in which an element has at least 48 bytes and an argument at least 40.
const VISITS_PER_BYTE_MAX: usize = 2;
const MEMORY_PER_BYTE_MAX: usize = 8;

/// What a call that may create a stream and a group adds to the sum.
const NEW_STREAM_BYTES: usize = 512;

/// Whether the statements might have to be rolled back.
pub(in crate::kv) fn may_exceed_budget(
    databases: &Databases,
    statements: &[Statement],
    budget: &Budget,
) -> bool {
    if budget.has_prices() {
        let bytes_max = (budget.work_left() / VISITS_PER_BYTE_MAX)
            .min(budget.memory_left() / MEMORY_PER_BYTE_MAX)
            .min(ENTRY_REPLY_BYTES_MAX);
        let bytes_left = bytes_max.checked_sub(statements.iter().map(charged_bytes).sum());
        return bytes_left.is_none_or(|it| may_handle_more(databases, statements, it));
    }
    // A GET whose value does not fit in the reply fails alone.
    let may_fail = |Statement { action, .. }: &Statement| match action.complexity() {
        Complexity::Arguments => false,
        Complexity::Element => matches!(action, Action::Call(_)),
        Complexity::Linear | Complexity::Unbounded => true,
    };
    statements.iter().any(may_fail) && may_handle_more(databases, statements, ENTRY_REPLY_BYTES_MAX)
}

/// The part of the sum that covers the charges for a statement's own arguments.
fn charged_bytes(statement: &Statement) -> usize {
    match &statement.action {
        Action::Call(call) if call.spec().has(Flag::CreatesStream) => {
            statement.bytes() + NEW_STREAM_BYTES
        }
        Action::Call(_) => statement.bytes(),
        _ => 0,
    }
}

/// Whether the sum for the statements may exceed `bytes_max`.
fn may_handle_more(databases: &Databases, statements: &[Statement], bytes_max: usize) -> bool {
    let mut total_bytes = 0_usize;
    let mut added_bytes = 0_usize;
    for statement in statements {
        let action = &statement.action;
        if action.needs_space() {
            added_bytes += statement.bytes();
        }
        match action {
            Action::Command(Command::SetRange { offset, .. }) => {
                added_bytes += (*offset).min(ENTRY_REPLY_BYTES_MAX as u64) as usize;
            }
            Action::Query(Query::Echo { .. }) => total_bytes += statement.bytes(),
            _ => {}
        }
        let (keys, uses) = match action.complexity() {
            Complexity::Arguments => continue,
            Complexity::Element | Complexity::Linear => (action.keys(), uses(action)),
            Complexity::Unbounded => return true,
        };
        let store = databases.get(statement.database);
        // As in RENAME and LMOVE, a write to several keys may move data between them.
        let may_move = keys.len() > 1 && action.needs_space();
        for key in keys {
            let bytes = store.find(key).map_or(0, |found| Budget::size_of(found.value));
            total_bytes = total_bytes.saturating_add((bytes + added_bytes).saturating_mul(uses));
            added_bytes += if may_move { bytes } else { 0 };
            if total_bytes > bytes_max {
                return true;
            }
        }
    }
    total_bytes > bytes_max
}

/// How many times an action may return or copy the contents of each of its keys.
fn uses(action: &Action) -> usize {
    match action {
        Action::Call(call) if call.spec().has(Flag::RepeatsValues) => call.arguments().len(),
        _ => 1,
    }
}
