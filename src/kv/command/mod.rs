//! What clients can request.
//!
//! A log entry carries one [`Write`]: a [`Command`], a transaction, or a command that its client
//! may retry. A [`Query`] changes nothing and enters the log only as a step of a transaction. The
//! result of either is a `Reply`. This module only defines them; `kv/exec` executes them.
//!
//! The outcome of a write depends only on the write, the state and the constants in
//! [`limits`](crate::limits). If it depended on a server's settings or clock, servers would
//! diverge. Time is always *log time*: the timestamps that leaders put on entries, in milliseconds.

mod access;
mod arity;
pub mod coalesce;
mod compat;
mod context;
mod cost;
pub mod encoding;
mod proposal;
mod query;
pub(crate) mod range;
mod render;
mod script;
mod size;
mod time;
mod write;

pub use super::bytes::Bytes;
pub use super::database::Database;
pub(crate) use super::store::Notifications;
pub use super::store::{Change, Effect, Event};
pub(crate) use access::{AclCategory, KeyAccess};
pub use arity::Arity;
#[doc(hidden)]
pub use compat::*;
pub(super) use context::QueryContext;
pub use context::ReadClock;
pub(super) use cost::Cost;
pub use proposal::{Action, Call, Proposal, Statement};
pub(crate) use query::KeySubset;
pub use query::{DeadlineFormat, Query};
pub use range::RangeLimit;
pub use script::{ScriptAction, ScriptCall, ScriptDigest};
pub(crate) use script::{ScriptLimits, ScriptSource, digest_from_hex, digest_to_hex};
pub use write::{
    Command, Condition, Deadline, ExpireCondition, Expiry, Operation, RequestId, SetReply, Watch,
    Write,
};

/// Parses an integer in canonical form, exactly as the server would print it. `007`, `+7`, ` 7` and
/// `-0` are rejected: otherwise INCR would rewrite bytes that the client never meant as a number.
pub fn parse_integer(bytes: &[u8]) -> Option<i64> {
    let (sign, digits) = match bytes {
        b"0" => return Some(0),
        [b'-', digits @ ..] => (-1, digits),
        digits => (1, digits),
    };
    // Accumulate with the sign, because `i64::MIN` has no positive counterpart.
    let add = |number: i64, digit: &u8| {
        let digit = digit.is_ascii_digit().then(|| i64::from(digit - b'0'))?;
        number.checked_mul(10)?.checked_add(sign * digit)
    };
    digits.first().filter(|first| **first != b'0')?;
    digits.iter().try_fold(0, add)
}
