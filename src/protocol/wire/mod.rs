//! The wire formats: the line protocol, RESP2 and RESP3.
//!
//! [`Parser`] splits a byte stream into the arguments of requests, and [`Protocol`] encodes
//! replies. Neither knows any command.

mod aggregate;
mod array;
mod close;
pub mod line;
mod parser;
mod protocol;
pub mod quoting;
pub mod resp;
mod text;
mod value;

pub use close::{CloseReason, Malformed};
pub use line::LineEnd;
pub(crate) use parser::InputBuffer;
pub use parser::{Decoded, DecodedKind, Framing, Parser};
pub use protocol::Protocol;
pub(crate) use value::{DeferredValue, Sink};
