//! Outcomes that have no variant of their own, because [`Outcome`] cannot get new ones.
//!
//! Each is a list whose first item is the mark of its [`Shape`]. No other text equals a mark, and a
//! client's bytes are always an [`Outcome::Value`], so they cannot imitate one.

use super::{Bytes, Outcome};

/// What a marked list stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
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

    /// The shape with this mark.
    pub fn with_mark(mark: &str) -> Option<Shape> {
        Shape::ALL.iter().copied().find(|shape| shape.mark() == mark)
    }

    /// An outcome of this shape.
    pub fn of(self, items: impl IntoIterator<Item = Outcome>) -> Outcome {
        Outcome::List(std::iter::once(Outcome::Text(self.mark())).chain(items).collect())
    }
}

impl Outcome {
    /// The null array of RESP, as for LPOP with a count on an absent key.
    pub const NULL_LIST: Outcome = Outcome::Aborted;

    /// An error, given as in RESP without the minus sign: `ERR no such key`.
    pub fn error(text: &str) -> Outcome {
        Shape::Error.of([Outcome::Value(Bytes::from(text))])
    }

    /// The error of a command on a key of another type.
    pub fn wrong_type() -> Outcome {
        Outcome::error("WRONGTYPE Operation against a key holding the wrong kind of value")
    }

    /// The shape and the items after the mark, if this is a marked list.
    pub fn shape(&self) -> Option<(Shape, &[Outcome])> {
        let Outcome::List(list) = self else { return None };
        let (Outcome::Text(mark), items) = list.split_first()? else { return None };
        Some((Shape::with_mark(mark)?, items))
    }
}
