//! The parts of requests and replies that released programs can name. The requests themselves are
//! in `kv::request`.

mod access;
mod arity;
mod compat;
mod context;

pub use super::bytes::{Bytes, parse_integer};
pub use super::database::Database;
pub use super::request::{
    Call, Condition, Deadline, DeadlineFormat, ExpireCondition, Expiry, RangeLimit, RequestId,
    ScriptAction, ScriptCall, ScriptDigest, SetReply, Watch,
};
pub(crate) use super::request::{
    KeySubset, ScriptLimits, ScriptSource, digest_from_hex, digest_to_hex,
};
pub(crate) use super::store::Notifications;
pub use super::store::{Change, Effect, Event};
pub(crate) use access::{AclCategory, KeyAccess};
pub use arity::Arity;
#[doc(hidden)]
pub use compat::*;
pub(super) use context::QueryContext;
pub use context::ReadClock;
