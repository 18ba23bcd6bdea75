//! Outcomes that a server may choose: an order, or a random sample.

use std::collections::BTreeSet;

use crate::kv::command::{Bytes, Outcome};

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
