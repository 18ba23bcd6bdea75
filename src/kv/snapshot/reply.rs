//! The replies that ONCE has cached, as records.
//!
//! A list is flattened: a record with its length, and then those of its items. No record is then
//! larger than one value, and decoding does not recurse.

use serde::{Deserialize, Serialize};

use super::byte_slice::ByteSlice;
use crate::kv::command::{Bytes, Outcome, Shape};
use crate::kv::validate::ensure;
use crate::limits::CACHED_REPLY_DEPTH_MAX;

/// The outcomes that ONCE can cache.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::kv) enum Reply<'a> {
    Done,
    Nothing,
    Integer(i64),
    Value(#[serde(borrow)] ByteSlice<'a>),
    NotInteger,
    Overflow,
    BadDeadline,
    TooBig {
        bytes: usize,
        bytes_max: usize,
    },
    TooMany {
        keys_max: usize,
    },
    NoSuchKey,
    List {
        len: usize,
    },
    /// The mark of the shape at this position of [`Shape::ALL`].
    Mark(usize),
    Aborted,
}

impl<'a> From<&'a Outcome> for Reply<'a> {
    fn from(outcome: &'a Outcome) -> Reply<'a> {
        match outcome {
            Outcome::Done => Reply::Done,
            Outcome::Nothing => Reply::Nothing,
            Outcome::Integer(number) => Reply::Integer(*number),
            Outcome::Value(value) => Reply::Value(ByteSlice(value)),
            Outcome::NotInteger => Reply::NotInteger,
            Outcome::Overflow => Reply::Overflow,
            Outcome::BadDeadline => Reply::BadDeadline,
            Outcome::TooBig { bytes, bytes_max } => {
                Reply::TooBig { bytes: *bytes, bytes_max: *bytes_max }
            }
            Outcome::TooMany { keys_max } => Reply::TooMany { keys_max: *keys_max },
            Outcome::NoSuchKey => Reply::NoSuchKey,
            Outcome::List(items) => Reply::List { len: items.len() },
            Outcome::Text(text) => {
                let position = Shape::ALL.iter().position(|shape| shape.mark() == *text);
                Reply::Mark(position.expect("ONCE caches no text but the marks of shapes"))
            }
            Outcome::Aborted => Reply::Aborted,
            Outcome::ReplyTooBig { .. }
            | Outcome::Watched { .. }
            | Outcome::Frozen(_)
            | Outcome::OnceUnknownClient
            | Outcome::OnceGap { .. }
            | Outcome::OnceForgotten { .. } => unreachable!("ONCE does not cache {outcome:?}"),
        }
    }
}

impl Reply<'_> {
    /// Whether encodings before 5 lack it.
    pub(super) fn needs_encoding_6(&self) -> bool {
        matches!(self, Reply::List { .. } | Reply::Mark(_) | Reply::Aborted)
    }
}

/// Calls `each` on the records of an outcome, stopping at the first error.
pub(super) fn flatten<E>(
    outcome: &Outcome,
    each: &mut dyn FnMut(Reply<'_>) -> Result<(), E>,
) -> Result<(), E> {
    each(outcome.into())?;
    let Outcome::List(items) = outcome else { return Ok(()) };
    items.iter().try_for_each(|item| flatten(item, each))
}

/// Puts an outcome together from its records.
#[derive(Debug, Default)]
pub(super) struct ReplyBuilder {
    /// The lists that lack items, outermost first, each with its full length.
    open: Vec<(Vec<Outcome>, usize)>,
}

impl ReplyBuilder {
    pub(super) fn is_within_list(&self) -> bool {
        !self.open.is_empty()
    }

    /// Consumes the next record. Returns the outcome that it completes, if any.
    pub(super) fn push(&mut self, reply: Reply<'_>) -> Result<Option<Outcome>, &'static str> {
        let mut outcome = match reply {
            Reply::Done => Outcome::Done,
            Reply::Nothing => Outcome::Nothing,
            Reply::Integer(number) => Outcome::Integer(number),
            Reply::Value(ByteSlice(value)) => Outcome::Value(Bytes::from(value)),
            Reply::NotInteger => Outcome::NotInteger,
            Reply::Overflow => Outcome::Overflow,
            Reply::BadDeadline => Outcome::BadDeadline,
            Reply::TooBig { bytes, bytes_max } => Outcome::TooBig { bytes, bytes_max },
            Reply::TooMany { keys_max } => Outcome::TooMany { keys_max },
            Reply::NoSuchKey => Outcome::NoSuchKey,
            Reply::List { len: 0 } => Outcome::List(Vec::new()),
            Reply::List { len } => {
                ensure(self.open.len() < CACHED_REPLY_DEPTH_MAX, "a reply is nested too deeply")?;
                self.open.push((Vec::new(), len));
                return Ok(None);
            }
            Reply::Mark(position) => Outcome::Text(
                Shape::ALL.get(position).ok_or("a reply has an unknown shape")?.mark(),
            ),
            Reply::Aborted => Outcome::Aborted,
        };
        while let Some((mut items, len)) = self.open.pop() {
            items.push(outcome);
            if items.len() < len {
                self.open.push((items, len));
                return Ok(None);
            }
            items.shrink_to_fit();
            outcome = Outcome::List(items);
        }
        Ok(Some(outcome))
    }
}
