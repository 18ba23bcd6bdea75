//! The results that a register can return.

use crate::kv::bytes::Bytes;
use crate::kv::reply::{InvalidRequest, Reply};

/// The result of an [`Action`](super::Action).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Success without a value.
    Done,
    /// The key does not exist, or a condition did not hold.
    Nothing,
    Integer(i64),
    Value(Bytes),
    /// Not executed: the value is not a 64-bit integer.
    NotInteger,
    /// Not executed: the value would have this many bytes, which is too long.
    TooBig {
        bytes: usize,
        bytes_max: usize,
    },
    /// A reply that no register returns, so no order explains it.
    Other(Reply),
}

impl From<Reply> for Outcome {
    fn from(reply: Reply) -> Outcome {
        match reply {
            Reply::Ok => Outcome::Done,
            Reply::Nothing => Outcome::Nothing,
            Reply::Integer(number) => Outcome::Integer(number),
            Reply::Value(value) => Outcome::Value(value),
            _ => match reply.as_invalid() {
                Some(InvalidRequest::NotInteger) => Outcome::NotInteger,
                Some(&InvalidRequest::ValueTooBig { bytes, bytes_max }) => {
                    Outcome::TooBig { bytes, bytes_max }
                }
                _ => Outcome::Other(reply),
            },
        }
    }
}
