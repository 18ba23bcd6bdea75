//! The requests that the rest of the module shares.

mod acl;
mod fault;
mod inspection;
mod limits;
mod member;
pub(crate) mod request;
mod topology;
mod tracking;

pub use crate::kv::arity::Arity;
pub(crate) use crate::kv::commands::excerpt;
pub(crate) use crate::kv::reply::{InvalidRequest, Reply, TransactionError};
pub use acl::{AclCommand, Credential, ParsedRule, Secret};
pub use fault::{Fault, FaultAction, FaultScope};
pub use inspection::{ClientFilter, ClientKind, Settings, SlowLogSettings};
pub use limits::Limits;
pub(crate) use member::MemberOutcome;
pub use member::{MemberRequest, WAITING};
pub use request::{AdminCommand, ClientRequest, Introspection, Route, ServerCommand};
pub use topology::{ClusterQuery, SentinelQuery, TopologyQuery};
pub(crate) use tracking::Invalidation;
pub use tracking::{TrackingMode, TrackingOptions};
