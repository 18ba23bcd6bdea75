//! Outcomes that a server may choose: an order, a random sample, or the wording of an error.

use std::collections::BTreeSet;

use crate::kv::bytes::Bytes;
use crate::kv::reply::Reply;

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
pub(super) fn values_in(outcome: &Reply) -> impl Iterator<Item = &Bytes> {
    let items = if let Reply::Value(_) = outcome {
        std::slice::from_ref(outcome)
    } else {
        outcome.children()
    };
    items.iter().filter_map(|item| if let Reply::Value(value) = item { Some(value) } else { None })
}

/// One item of a list, or `Nothing` if there is none.
pub(super) fn item(outcome: &Reply, position: usize) -> &Reply {
    outcome.children().get(position).unwrap_or(&Reply::Nothing)
}

/// Whether the outcome is an error whose text begins with `start`.
pub(super) fn is_error(outcome: &Reply, start: &str) -> bool {
    outcome.as_coded_error().is_some_and(|text| text.starts_with(start.as_bytes()))
}

/// An error whose text begins with `start`, and if possible continues like `seen`.
pub(super) fn error_like(start: &str, seen: &Reply) -> Reply {
    if is_error(seen, start) { seen.clone() } else { Reply::error(start) }
}
