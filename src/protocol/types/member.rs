//! The requests behind `raft-server member` and `raft-server leader`.

use serde::{Deserialize, Serialize};

use crate::kv::roster::Addresses;

/// Starts the reply to a [`MemberRequest`] that must be repeated until it is complete.
pub const WAITING: &str = "waiting: ";

/// A request that the leader executes, whichever server has received it. It is sent between
/// servers: add variants at the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum MemberRequest {
    /// RAFT MEMBERS RELAY: the leader's report.
    List,
    /// RAFT TRANSFER \[id\] RELAY
    Transfer {
        /// The next leader, or `None` for the most up-to-date follower.
        to: Option<u32>,
    },
    /// RAFT REMOVE id RELAY
    Remove {
        /// The server to remove.
        server: u32,
    },
    /// RAFT ADMIT place \[REPLACES id\] \[addresses\]: gives a place to a new server.
    Admit {
        /// The place.
        place: u32,
        /// Exactly the server that may be removed first.
        replaces: Option<u32>,
        /// `None` keeps the known addresses.
        addresses: Option<Addresses>,
    },
    /// RAFT ADDRESS place addresses: replicates new addresses for the server in a place.
    Address {
        /// The place.
        place: u32,
        /// The new addresses.
        addresses: Addresses,
    },
}
