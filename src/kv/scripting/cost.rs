//! What a script pays for a command beyond the command's own charges.
//!
//! A command does not charge for work in proportion to its arguments, because a client has to send
//! them and its request is limited. A script repeats them for nothing, so it pays for those that
//! are slow to handle. The numbers are part of the log format.

use super::parse::ScriptCommand;
use crate::kv::collections::Form;
use crate::kv::execution::{Exceeded, Execution};
use crate::kv::request::Action;
use crate::kv::store::{Store, Value};

/// A packed collection is searched linearly. This many of its elements count as one visit.
const PACKED_ELEMENTS_PER_VISIT: usize = 32;

/// XDEL decodes a block for each id, and may rewrite it.
const DELETED_ID_WORK: usize = 16;

/// Parsing a float with a large exponent in software. It may be the stored one.
const FLOAT_WORK: usize = 512;

/// This many bytes of a glob count as one visit when it is compiled.
const PATTERN_BYTES_PER_VISIT: usize = 4;

/// About the memory of a stream with one short entry.
const NEW_STREAM_BYTES: usize = 2048;

/// Charges for a command, whose words have `bytes` in total, before it runs on `store`.
pub(super) fn charge(
    execution: &Execution,
    store: &Store,
    parsed: &ScriptCommand,
    bytes: usize,
) -> Result<(), Exceeded> {
    let (value, other_arguments) = match &parsed.action {
        Action::Call(call) => {
            let found = call.keys().next().and_then(|(key, _)| store.find(key));
            (found.map(|it| it.value), call.arguments().len().saturating_sub(1))
        }
        _ => (None, 0),
    };
    let work = match (parsed.spec.name, value) {
        ("INCRBYFLOAT" | "HINCRBYFLOAT", _) => FLOAT_WORK,
        ("KEYS" | "SCAN" | "HSCAN" | "SSCAN" | "ZSCAN", _) => bytes / PATTERN_BYTES_PER_VISIT,
        ("XDEL", _) => other_arguments * DELETED_ID_WORK,
        ("XADD" | "XGROUP", None) => return execution.charge_created(0, NEW_STREAM_BYTES),
        (_, Some(Value::Collection(it))) if is_packed(it.form()) => {
            other_arguments * (it.len() / PACKED_ELEMENTS_PER_VISIT)
        }
        _ => 0,
    };
    execution.charge_work(work, 0)
}

fn is_packed(form: Form) -> bool {
    matches!(form, Form::PackedHash | Form::IntegerSet | Form::PackedSet | Form::PackedSortedSet)
}
