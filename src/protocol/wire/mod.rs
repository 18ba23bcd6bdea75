//! The wire formats: the line protocol, RESP2 and RESP3.
//!
//! [`Parser`] splits a byte stream into the arguments of requests, and [`Protocol`] encodes
//! replies. Neither knows any command.

mod array;
mod close;
mod encode;
pub mod line;
pub(crate) mod parser;
pub mod quoting;
mod text;
mod value;

pub(crate) use self::array::ArgumentKind;
pub use self::close::CloseReason;
pub use self::encode::Protocol;
pub(crate) use self::parser::InputBuffer;
pub use self::parser::{Framing, Parser};
pub use self::value::{DeferredValue, Sink};
#[cfg(test)]
pub(crate) use self::{close::Malformed, line::LineEnd};
