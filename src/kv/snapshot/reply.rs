//! The replies that ONCE has cached, as records.
//!
//! A list is flattened: a record with its length, and then those of its items. No record is then
//! larger than one value, and decoding does not recurse.

use serde::{Deserialize, Serialize};

use super::byte_slice::ByteSlice;
use crate::config::limits::CACHED_REPLY_DEPTH_MAX;
use crate::kv::bytes::Bytes;
use crate::kv::reply::stored_form::Shape;
use crate::kv::reply::{InvalidRequest, Reply};
use crate::kv::validate::ensure;

/// One part of a reply that ONCE has cached.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::kv) enum ReplyRecord<'a> {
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

impl ReplyRecord<'_> {
    /// Whether encodings before 6 lack it.
    pub(super) fn needs_encoding_6(&self) -> bool {
        matches!(self, ReplyRecord::List { .. } | ReplyRecord::Mark(_) | ReplyRecord::Aborted)
    }
}

/// Calls `each` on the records of a reply, stopping at the first error.
pub(super) fn flatten<E>(
    reply: &Reply,
    each: &mut dyn FnMut(ReplyRecord<'_>) -> Result<(), E>,
) -> Result<(), E> {
    if let Some((shape, items)) = reply.marked() {
        each(ReplyRecord::List { len: 1 + items.len() })?;
        each(ReplyRecord::Mark(shape as usize))?;
        return items.iter().try_for_each(|item| flatten(item, each));
    }
    each(match reply {
        Reply::Ok => ReplyRecord::Done,
        Reply::Nothing => ReplyRecord::Nothing,
        Reply::NullList => ReplyRecord::Aborted,
        Reply::Integer(number) => ReplyRecord::Integer(*number),
        Reply::Value(value) => ReplyRecord::Value(ByteSlice(value)),
        Reply::List(items) => ReplyRecord::List { len: items.len() },
        _ => match reply.as_invalid() {
            Some(InvalidRequest::NotInteger) => ReplyRecord::NotInteger,
            Some(InvalidRequest::Overflow) => ReplyRecord::Overflow,
            Some(InvalidRequest::ExpireTime { command: None }) => ReplyRecord::BadDeadline,
            Some(&InvalidRequest::ValueTooBig { bytes, bytes_max }) => {
                ReplyRecord::TooBig { bytes, bytes_max }
            }
            Some(&InvalidRequest::TooManyKeys { keys_max }) => ReplyRecord::TooMany { keys_max },
            Some(InvalidRequest::NoSuchKey) => ReplyRecord::NoSuchKey,
            _ => unreachable!("ONCE does not cache {reply:?}"),
        },
    })?;
    reply.children().iter().try_for_each(|item| flatten(item, each))
}

/// Puts a reply together from its records.
#[derive(Debug, Default)]
pub(super) struct ReplyBuilder {
    /// The lists that lack items, outermost first.
    open: Vec<OpenList>,
}

#[derive(Debug)]
struct OpenList {
    shape: Option<Shape>,
    items: Vec<Reply>,
    /// The full length, without the mark.
    len: usize,
}

impl ReplyBuilder {
    pub(super) fn is_within_list(&self) -> bool {
        !self.open.is_empty()
    }

    /// Consumes the next record. Returns the reply that it completes, if any.
    pub(super) fn push(&mut self, record: ReplyRecord<'_>) -> Result<Option<Reply>, &'static str> {
        let mut complete = match record {
            ReplyRecord::Done => Some(Reply::Ok),
            ReplyRecord::Nothing => Some(Reply::Nothing),
            ReplyRecord::Aborted => Some(Reply::NullList),
            ReplyRecord::Integer(number) => Some(Reply::Integer(number)),
            ReplyRecord::Value(ByteSlice(value)) => Some(Reply::Value(Bytes::from(value))),
            ReplyRecord::NotInteger => Some(Reply::not_integer()),
            ReplyRecord::Overflow => Some(Reply::overflow()),
            ReplyRecord::BadDeadline => Some(Reply::bad_deadline()),
            ReplyRecord::TooBig { bytes, bytes_max } => {
                Some(Reply::value_too_big(bytes, bytes_max))
            }
            ReplyRecord::TooMany { keys_max } => Some(Reply::too_many_keys(keys_max)),
            ReplyRecord::NoSuchKey => Some(Reply::no_such_key()),
            ReplyRecord::List { len: 0 } => Some(Reply::List(Vec::new())),
            ReplyRecord::List { len } => {
                ensure(self.open.len() < CACHED_REPLY_DEPTH_MAX, "a reply is nested too deeply")?;
                self.open.push(OpenList { shape: None, items: Vec::new(), len });
                None
            }
            ReplyRecord::Mark(position) => {
                let shape = *Shape::ALL.get(position).ok_or("a reply has an unknown shape")?;
                let list =
                    self.open.last_mut().filter(|it| it.shape.is_none() && it.items.is_empty());
                let list = list.ok_or("a reply has a misplaced mark")?;
                list.shape = Some(shape);
                list.len -= 1;
                None
            }
        };
        while let Some(list) = self.open.last_mut() {
            list.items.extend(complete);
            let Some(list) = self.open.pop_if(|list| list.items.len() == list.len) else {
                return Ok(None);
            };
            complete = Some(list.close()?);
        }
        Ok(complete)
    }
}

impl OpenList {
    fn close(mut self) -> Result<Reply, &'static str> {
        self.items.shrink_to_fit();
        let Some(shape) = self.shape else { return Ok(Reply::List(self.items)) };
        shape.assemble(self.items).map_err(|_| "a reply does not fit its shape")
    }
}
