//! What a script pays for a command beyond the command's own charges.
//!
//! A command does not charge for work in proportion to its arguments, because a client has to send
//! them and its request is limited. A script repeats them for nothing, so it pays for those that
//! are slow to handle. The numbers are part of the log format.

use super::footprint::Write;
use super::lua::STEPS_PER_MS;
use super::parse::ScriptCommand;
use crate::kv::access::AclCategory;
use crate::kv::bytes::Bytes;
use crate::kv::collections::Form;
use crate::kv::commands::{BLOCK_BYTES, Budget, Flag, Step, VISITS_PER_MS, is as is_word};
use crate::kv::execution::{Exceeded, Execution};
use crate::kv::request::Action;
use crate::kv::store::{Store, Value};

/// From cluster version 7 on, steps of Lua and visits are drawn from the same budget.
pub(super) const STEPS_PER_VISIT: u64 = STEPS_PER_MS / VISITS_PER_MS as u64;

/// The visits of any write at version 7, of each key that it names, and of a key that it creates
/// or that the entry has not written before.
const WRITE_WORK: usize = 10;
pub(super) const KEY_WORK: usize = 8;
pub(super) const FIRST_WRITE_WORK: usize = 20;

/// A write to a stream encodes an entry or copies a block.
const STREAM_WORK: usize = 30;

/// An entry is encoded, put into a block, and stored, and all three exist for a moment.
const STREAM_ENTRY_COPIES: usize = 3;

/// Trimming a stream rewrites its first block.
const TRIM_WORK: usize = 50;

/// A packed collection is searched linearly. This many of its elements count as one visit.
const PACKED_ELEMENTS_PER_VISIT: usize = 32;

/// The same from version 7 on, and for a sorted set, whose scores are decoded too.
const PRICED_ELEMENTS_PER_VISIT: usize = 12;
const PRICED_SCORES_PER_VISIT: usize = 4;

/// XDEL decodes a block for each id, and may rewrite it.
const DELETED_ID_WORK: usize = 16;

/// Parsing a float with a large exponent in software. It may be the stored one.
const FLOAT_WORK: usize = 512;

/// From version 7 on, the command charges for a large exponent, and this is for any other float.
const SHORT_FLOAT_WORK: usize = 90;

/// This many bytes of a glob count as one visit when it is compiled.
const PATTERN_BYTES_PER_VISIT: usize = 4;

/// About the memory of a stream with one short entry.
const NEW_STREAM_BYTES: usize = 2048;

/// What remains of an entry's work, in steps.
pub(super) fn steps_left(budget: &Budget) -> u64 {
    budget.work_left() as u64 * STEPS_PER_VISIT
}

/// Charges for a command, whose words have `bytes` in total, before it runs on `store`.
pub(super) fn charge(
    execution: &Execution,
    store: &Store,
    parsed: &ScriptCommand,
    bytes: usize,
) -> Result<(), Exceeded> {
    let (value, other_arguments) = match &parsed.action {
        // The charges that depend on the value all need an argument besides the key.
        Action::Call(call) if call.arguments().len() > 1 => {
            let found = call.keys().next().and_then(|(key, _)| store.find(key));
            (found.map(|it| it.value), call.arguments().len() - 1)
        }
        _ => (None, 0),
    };
    // With prices, the commands charge for globs and new streams themselves.
    let has_prices = execution.budget().has_prices();
    let has = |flag| parsed.spec.has(flag);
    let work = match value {
        _ if has(Flag::DeletesEntries) => other_arguments * DELETED_ID_WORK,
        _ if has(Flag::ComputesFloat) && has_prices => SHORT_FLOAT_WORK,
        _ if has(Flag::ComputesFloat) => FLOAT_WORK,
        _ if has(Flag::MatchesGlob) && !has_prices => bytes / PATTERN_BYTES_PER_VISIT,
        None if has(Flag::CreatesStream) && !has_prices => {
            return execution.charge_created(0, NEW_STREAM_BYTES);
        }
        Some(Value::Collection(it)) if is_packed(it.form()) => {
            let elements_per_visit = match it.form() {
                _ if !has_prices => PACKED_ELEMENTS_PER_VISIT,
                Form::PackedSortedSet => PRICED_SCORES_PER_VISIT,
                _ => PRICED_ELEMENTS_PER_VISIT,
            };
            other_arguments * (it.len() / elements_per_visit)
        }
        _ => 0,
    };
    execution.charge_work(work, 0)
}

/// Charges for the elements that a write names, at version 7. Its words have `bytes` in total.
pub(super) fn charge_write(
    budget: &Budget,
    parsed: &ScriptCommand,
    words: &[Bytes],
    bytes: usize,
) -> Result<Write, Exceeded> {
    let is = |category| parsed.spec.is_in(category);
    let stores = parsed.action.needs_space();
    let arguments = words.len().saturating_sub(2);
    // The deadline of a field counts as an element too.
    let is_plain_hash = is(AclCategory::Hash) && !parsed.spec.has(Flag::SetsDeadline);
    let are_pairs = stores && (is_plain_hash || is(AclCategory::SortedSet));
    let element_words = if is(AclCategory::Geo) { 3 } else { 1 + usize::from(are_pairs) };
    let elements = (arguments / element_words).max(1);
    let is_sorted_set = is(AclCategory::SortedSet) || is(AclCategory::Geo);
    let work = if is_sorted_set {
        elements * budget.visits_of(Step::AddToSortedSet)
    } else if is(AclCategory::Hash) || is(AclCategory::Set) {
        elements * budget.visits_of(Step::AddToSet)
    } else if is(AclCategory::Stream) {
        let trims = |word: &Bytes| ["MAXLEN", "MINID"].iter().any(|it| is_word(word, it));
        let trim_work = if words.iter().take(4).any(trims) { TRIM_WORK } else { 0 };
        STREAM_WORK + trim_work + elements * budget.visits_of(Step::PushToList)
    } else {
        elements * budget.visits_of(Step::PushToList)
    };
    budget.visit(WRITE_WORK + work)?;
    budget.charge(Step::CopyBlock, bytes / BLOCK_BYTES)?;
    if parsed.spec.has(Flag::AddsEntry) {
        budget.hold(STREAM_ENTRY_COPIES * bytes)?;
    } else if stores {
        budget.hold(bytes)?; // the stored copy exists before `Footprint::after` charges for it
    }
    let is_at_end = parsed.spec.has(Flag::WritesAtEnd)
        || is(AclCategory::List) && !parsed.spec.has(Flag::WritesAnywhere);
    let argument_bytes = if stores { Budget::size_of_elements(elements, bytes) } else { 0 };
    // A sorted set has each member in two trees.
    let trees = if is_sorted_set { 2 } else { 1 };
    Ok(Write { argument_bytes, elements: elements * trees, is_at_end })
}

fn is_packed(form: Form) -> bool {
    matches!(form, Form::PackedHash | Form::IntegerSet | Form::PackedSet | Form::PackedSortedSet)
}
