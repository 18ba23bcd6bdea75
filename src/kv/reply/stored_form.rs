//! The form in which a reply is stored in a snapshot, hashed, and counted against a budget.
//!
//! That form has only plain lists. A reply of any other [`Shape`] is a list whose first item is the
//! mark of the shape. Snapshots, state hashes and the results of old entries depend on this, so it
//! never changes.

use std::borrow::Cow;

use super::{Error, InvalidRequest, Reply, Verbatim, in_pairs};
use crate::kv::digest::{Digest, Kind};

/// What a marked list stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// One value: an error code such as `WRONGTYPE`, a space and a message. Nothing was executed,
    /// unless it comes from a script.
    Error,
    /// One value: a floating-point number as text.
    Double,
    /// The members of a set.
    Set,
    /// Names and values, alternating.
    Map,
    /// Like `Map`, but in RESP3 a list of pairs, because names may repeat.
    Pairs,
    /// Members and scores as text, alternating. In RESP3 a list of pairs of a member and a double.
    Scored,
    /// One value: a script's status reply, without CR or LF.
    Status,
    /// The integer 1 or 0. In RESP3 true or false.
    Boolean,
    /// One value: the digits of an integer of any size, without CR or LF.
    BigNumber,
    /// Two values: a format of three bytes such as `txt`, and a text.
    Verbatim,
    /// Keys and values, alternating. In RESP3 a map, and otherwise a list of pairs.
    Keyed,
}

impl Shape {
    /// Every shape. The positions are part of the snapshot format and of the state hash.
    pub const ALL: &[Shape] = &[
        Shape::Error,
        Shape::Double,
        Shape::Set,
        Shape::Map,
        Shape::Pairs,
        Shape::Scored,
        Shape::Status,
        Shape::Boolean,
        Shape::BigNumber,
        Shape::Verbatim,
        Shape::Keyed,
    ];

    /// The first item of a list of this shape.
    pub fn mark(self) -> &'static str {
        match self {
            Shape::Error => "<error>",
            Shape::Double => "<double>",
            Shape::Set => "<set>",
            Shape::Map => "<map>",
            Shape::Pairs => "<pairs>",
            Shape::Scored => "<scored>",
            Shape::Status => "<status>",
            Shape::Boolean => "<boolean>",
            Shape::BigNumber => "<big number>",
            Shape::Verbatim => "<verbatim>",
            Shape::Keyed => "<keyed>",
        }
    }

    /// The reply of this shape, or the items again if no reply has them after this mark.
    pub(crate) fn assemble(self, items: Vec<Reply>) -> Result<Reply, Vec<Reply>> {
        let has_pairs = items.len().is_multiple_of(2);
        Ok(match (self, &items[..]) {
            (Shape::Set, _) => Reply::Set(items),
            (Shape::Map, _) if has_pairs => Reply::Map(in_pairs(items)),
            (Shape::Pairs, _) if has_pairs => Reply::Pairs(in_pairs(items)),
            (Shape::Scored, _) if has_pairs => Reply::Scored(in_pairs(items)),
            (Shape::Keyed, _) if has_pairs => Reply::Keyed(in_pairs(items)),
            (Shape::Error, [Reply::Value(text)]) => InvalidRequest::Coded(text.clone()).into(),
            (Shape::Double, [Reply::Value(text)]) => Reply::Double(text.clone()),
            (Shape::Status, [Reply::Value(text)]) => Reply::Status(text.clone()),
            (Shape::BigNumber, [Reply::Value(digits)]) => Reply::BigNumber(digits.clone()),
            (Shape::Boolean, [Reply::Integer(holds)]) => Reply::Boolean(*holds != 0),
            (Shape::Verbatim, [Reply::Value(format), Reply::Value(text)]) => {
                Reply::Verbatim(Box::new(Verbatim { format: format.clone(), text: text.clone() }))
            }
            _ => return Err(items),
        })
    }
}

impl Reply {
    /// The shape and the items after its mark, if the reply is stored as a marked list.
    pub fn marked(&self) -> Option<(Shape, Cow<'_, [Reply]>)> {
        let one = |item| Cow::Owned(vec![item]);
        Some(match self {
            Reply::Set(_) => (Shape::Set, self.children().into()),
            Reply::Map(_) => (Shape::Map, self.children().into()),
            Reply::Pairs(_) => (Shape::Pairs, self.children().into()),
            Reply::Scored(_) => (Shape::Scored, self.children().into()),
            Reply::Keyed(_) => (Shape::Keyed, self.children().into()),
            Reply::Error(error) => (Shape::Error, one(Reply::Value(error.coded()?.clone()))),
            Reply::Double(text) => (Shape::Double, one(Reply::Value(text.clone()))),
            Reply::Status(text) => (Shape::Status, one(Reply::Value(text.clone()))),
            Reply::BigNumber(digits) => (Shape::BigNumber, one(Reply::Value(digits.clone()))),
            Reply::Boolean(holds) => (Shape::Boolean, one(Reply::Integer((*holds).into()))),
            Reply::Verbatim(it) => {
                let items = vec![Reply::Value(it.format.clone()), Reply::Value(it.text.clone())];
                (Shape::Verbatim, items.into())
            }
            _ => return None,
        })
    }

    /// The number of items in the stored form, at any depth, marks included.
    pub(in crate::kv) fn items(&self) -> usize {
        let count = |items: &[Reply]| items.iter().map(|item| 1 + item.items()).sum();
        self.marked().map_or_else(|| count(self.children()), |(_, items)| 1 + count(&items))
    }

    /// A copy that has a stored form. Only the reply to a read can lack one, and no server proposes
    /// a read under ONCE.
    pub(in crate::kv) fn storable(&self) -> Reply {
        let pairs = || in_pairs(self.children().iter().map(Reply::storable));
        match self {
            Reply::List(items) => Reply::List(items.iter().map(Reply::storable).collect()),
            Reply::Map(_) => Reply::Map(pairs()),
            Reply::Keyed(_) => Reply::Keyed(pairs()),
            Reply::Text(text) => Reply::Value((*text).into()),
            _ => match self.as_invalid() {
                Some(error @ InvalidRequest::NoTimeOfDay) => Reply::Value(error.to_string().into()),
                Some(InvalidRequest::ReplyTooBig { .. }) => {
                    Reply::error("TOOBIG the reply would be too large")
                }
                _ => self.clone(),
            },
        }
    }

    /// Hashes a [storable](Self::storable) reply for the ONCE table.
    pub(in crate::kv) fn stored_hash(&self) -> u64 {
        let digest = Digest::of(Kind::Reply);
        let add = |digest: Digest, item: &Reply| digest.number(item.stored_hash());
        if let Some((shape, items)) = self.marked() {
            let mark = Digest::of(Kind::Reply).number(11).bytes(shape.mark().as_bytes());
            return items.iter().fold(digest.number(10).number(mark.value()), add).value();
        }
        let digest = match self {
            Reply::Ok => digest.number(0),
            Reply::Nothing => digest.number(1),
            Reply::Integer(number) => digest.number(2).number(number.cast_unsigned()),
            Reply::Value(value) => digest.number(3).bytes(value),
            Reply::List(items) => items.iter().fold(digest.number(10), add),
            Reply::NullList => digest.number(12),
            Reply::Error(error) if let Error::Invalid(invalid) = &**error => match *invalid {
                InvalidRequest::NotInteger => digest.number(4),
                InvalidRequest::Overflow => digest.number(5),
                InvalidRequest::ExpireTime { command: None } => digest.number(6),
                InvalidRequest::ValueTooBig { bytes, bytes_max } => {
                    digest.number(7).number(bytes as u64).number(bytes_max as u64)
                }
                InvalidRequest::TooManyKeys { keys_max } => {
                    digest.number(8).number(keys_max as u64)
                }
                InvalidRequest::NoSuchKey => digest.number(9),
                _ => unreachable!("ONCE does not cache {self:?}"),
            },
            _ => unreachable!("ONCE does not cache {self:?}"),
        };
        digest.value()
    }
}
