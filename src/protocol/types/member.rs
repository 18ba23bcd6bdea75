//! The requests behind `raft-server member` and `raft-server leader`.

use serde::{Deserialize, Serialize};

use crate::kv::roster::Addresses;

/// Starts the reply to a [`MemberRequest`] that must be repeated until it is complete.
pub const WAITING: &str = "waiting: ";

/// A request that the leader executes, whichever server has received it. It is sent between
/// servers: add variants at the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
    /// RAFT ADMIT place LEARNER \[addresses\]: gives a place to a new read replica.
    AdmitReadReplica {
        /// The place.
        place: u32,
        /// `None` keeps the known addresses.
        addresses: Option<Addresses>,
    },
    /// RAFT PROMOTE id: makes a read replica a voter.
    Promote {
        /// The read replica.
        server: u32,
    },
}

/// The result of a [`MemberRequest`]. It is sent between servers: add variants at the end.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum MemberOutcome {
    Done(String),
    Admitted(u32),
    /// The request must be repeated. It may have taken a step.
    Waiting(String),
    /// Nothing was done.
    Refused(String),
    /// Nothing was done.
    NotLeader,
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Servers of different versions relay to each other.
    #[test]
    fn requests_and_outcomes_keep_their_bytes() {
        let addresses = Addresses { client: "a".into(), peer: "b".into(), http: None };
        let requests = [
            MemberRequest::List,
            MemberRequest::Transfer { to: Some(7) },
            MemberRequest::Remove { server: 7 },
            MemberRequest::Admit { place: 7, replaces: Some(8), addresses: None },
            MemberRequest::Address { place: 7, addresses },
            MemberRequest::AdmitReadReplica { place: 7, addresses: None },
            MemberRequest::Promote { server: 7 },
        ];
        let bytes = postcard::to_vec(&requests).expect("it is in memory");
        let (released, version_7) = bytes.split_at(18);
        assert_eq!(released, [0, 1, 1, 7, 2, 7, 3, 7, 1, 8, 0, 4, 7, 1, b'a', 1, b'b', 0]);
        assert_eq!(version_7, [5, 7, 0, 6, 7]);
        let outcomes = [
            MemberOutcome::Done(String::new()),
            MemberOutcome::Admitted(7),
            MemberOutcome::Waiting(String::new()),
            MemberOutcome::Refused(String::new()),
            MemberOutcome::NotLeader,
        ];
        let bytes = postcard::to_vec(&outcomes).expect("it is in memory");
        assert_eq!(bytes, [0, 0, 1, 7, 2, 0, 3, 0, 4]);
    }
}
