//! The requests, replies and errors that the rest of the module shares.

mod acl;
mod error;
mod fault;
mod inspection;
mod limits;
mod member;
mod reply;
pub(crate) mod request;
mod topology;

pub use crate::kv::command::Arity;
pub use acl::{AclCommand, Credential, ParsedRule, Secret};
pub use error::{Error, InvalidRequest, Refused, TransactionError, Unknown, excerpt};
pub use fault::{Fault, FaultAction, FaultScope};
pub use inspection::{ClientFilter, ClientKind, Settings, SlowLogSettings};
pub use limits::Limits;
pub(crate) use member::MemberOutcome;
pub use member::{MemberRequest, WAITING};
pub use reply::Reply;
pub use request::{AdminCommand, Introspection, Route};
pub(crate) use request::{ClientRequest, ServerCommand};
pub use topology::{ClusterQuery, SentinelQuery, TopologyQuery};
