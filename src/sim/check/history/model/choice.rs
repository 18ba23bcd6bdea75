//! Outcomes that a server may choose: an order, a random sample, or the wording of an error.

use std::collections::BTreeSet;

use crate::kv::command::{Bytes, Outcome, Shape};

/// `count` different ones of the `candidates`, or all if there are fewer. They are those of `seen`
/// and in its order, as far as that is possible.
pub(super) fn sample<'a>(
    candidates: impl IntoIterator<Item = &'a Bytes>,
    count: usize,
    seen: impl Iterator<Item = &'a Bytes>,
) -> Vec<Bytes> {
    let mut left: BTreeSet<&Bytes> = candidates.into_iter().collect();
    let followed: Vec<&Bytes> = seen.filter(|it| left.remove(it)).collect();
    followed.into_iter().chain(left).take(count).cloned().collect()
}

/// The values in an outcome, whether it is one value or a list of any shape.
pub(super) fn values_in(outcome: &Outcome) -> impl Iterator<Item = &Bytes> {
    let items =
        if let Outcome::List(items) = outcome { items } else { std::slice::from_ref(outcome) };
    items
        .iter()
        .filter_map(|item| if let Outcome::Value(value) = item { Some(value) } else { None })
}

/// One item of a list, or `Nothing` if there is none.
pub(super) fn item(outcome: &Outcome, position: usize) -> &Outcome {
    let items = if let Outcome::List(items) = outcome { &items[..] } else { &[] };
    items.get(position).unwrap_or(&Outcome::Nothing)
}

/// Whether the outcome is an error whose text begins with `start`.
pub(super) fn is_error(outcome: &Outcome, start: &str) -> bool {
    match outcome.shape() {
        Some((Shape::Error, [Outcome::Value(text)])) => text.starts_with(start.as_bytes()),
        _ => false,
    }
}

/// An error whose text begins with `start`, and if possible continues like `seen`.
pub(super) fn error_like(start: &str, seen: &Outcome) -> Outcome {
    if is_error(seen, start) { seen.clone() } else { Outcome::error(start) }
}
