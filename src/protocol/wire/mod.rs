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

pub(crate) use array::ArgumentKind;
pub use close::{CloseReason, Malformed};
pub use encode::Protocol;
pub use line::LineEnd;
pub(crate) use parser::InputBuffer;
pub use parser::{Framing, Parser};
pub(crate) use value::{DeferredValue, Sink};

#[doc(hidden)]
pub use crate::compat::protocol::wire::*;
