//! The client protocol: turns a client's bytes into requests, and replies into bytes.
//!
//! A person types lines into netcat and gets lines back. A Redis client sends arrays and gets RESP.
//! Both use the same port and the same code:
//!
//! ```text
//! bytes ──▶ wire::Parser ──▶ commands ──▶ Session ──▶ ClientRequest ──▶ (the server)
//!           arguments        one table    MULTI, WATCH,                      │
//!                                         HELLO, FEED                        ▼
//! bytes ◀───────────────────── Protocol::encode_into ◀──────────────────── Reply
//! ```
//!
//! Start with [`Session`], the state of one connection. [`wire`] has the formats, [`commands`] the
//! syntax of each command, [`acl`] the rights of users, and [`introspect`] the replies to STATUS,
//! WHY and EXPLAIN. `topology` has those to SENTINEL, CLUSTER and ROLE.
//!
//! # Invariants
//!
//! - The module is pure: no sockets, clocks or threads. The caller does all I/O.
//! - Replies do not depend on how the network fragments the input, and a partial request is never
//!   executed.
//! - Memory use follows the bytes received, never a length that a client declares.
//! - The [`Protocol`] belongs to each request, not to the connection. It travels with the request
//!   to the code that encodes the reply.
//! - A request that the session returns is within its user's rights. No error quotes a password.
//! - An error says by its type whether the request may have been executed.

pub mod acl;
pub mod commands;
pub mod introspect;
pub(crate) mod session;
#[cfg(test)]
mod tests;
pub(crate) mod topology;
pub(crate) mod types;
pub mod wire;

pub use self::session::Session;
pub(crate) use self::session::{LocalSteps, SessionReport, SubscriptionRequest};
pub(crate) use self::types::MemberOutcome;
pub(crate) use self::types::excerpt;
pub use self::types::{AdminCommand, Fault, Introspection, Limits, Route};
pub use self::types::{ClientFilter, ClientKind, Settings, SlowLogSettings};
pub use self::types::{FaultAction, FaultScope};
pub use self::types::{MemberRequest, WAITING};
pub use self::types::{SentinelQuery, TopologyQuery};
pub use self::wire::{CloseReason, Protocol};
