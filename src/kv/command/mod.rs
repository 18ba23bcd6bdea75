//! The paths at which released programs name requests and replies. The server uses none of them:
//! its own types are in `kv::request` and `kv::reply`.

mod compat;

pub use super::arity::Arity;
pub use super::bytes::{Bytes, parse_integer};
pub use super::database::Database;
pub use super::read_context::ReadClock;
pub use super::request::{
    Call, Condition, Deadline, DeadlineFormat, ExpireCondition, Expiry, RangeLimit, RequestId,
    ScriptAction, ScriptCall, ScriptDigest, SetReply, Watch,
};
pub use super::store::{Change, Effect, Event};
#[doc(hidden)]
pub use compat::*;
