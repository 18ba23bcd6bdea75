//! A request for a place, and its answers.

use std::fmt;

use thiserror::Error;

use crate::config::naming::{PLACE_MAX, list};
use crate::kv::roster::Addresses;
use crate::raft::Refused;
use crate::raft::types::ServerId;

/// A request to give a place to a new server. See [`Server::admit`](crate::server::Server::admit).
///
/// | request | `directory` | `replaces` | `is_claim_only` | may remove |
/// |---|---|---|---|---|
/// | `member add` | none | none | no | nobody |
/// | `member replace` | none | the server | no | that server, if it is silent |
/// | `serve --bootstrap` | its own | none | no | the place's server, if it is silent |
/// | `serve --join` | its own | none | yes | nobody |
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Admission {
    /// The place.
    pub place: u32,
    /// The new server's addresses; `None` keeps those of the place. An operator's are pinned. Those
    /// of a joining server are pinned if they differ from the known ones, unless those are pinned.
    pub addresses: Option<Addresses>,
    /// The id of the new server's empty data directory, if the request comes from that server.
    pub directory: Option<u64>,
    /// The only server that may be removed. Its id is not handed out again.
    pub replaces: Option<ServerId>,
    /// Only take an id that an operator has had admitted.
    pub is_claim_only: bool,
    /// Admit a read replica. The successor of a read replica is one in any case.
    pub(crate) is_read_replica: bool,
}

impl Admission {
    /// A request to add a server in this place, at the known addresses.
    pub fn new(place: u32) -> Admission {
        Admission { place, ..Admission::default() }
    }
}

/// How far an admission has come. Repeat the request until it is `Admitted`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AdmissionStep {
    /// A committed entry has given the place to this id, and to the request's directory if any.
    Admitted(ServerId),
    /// This server has not been silent for long enough to count as lost.
    Listening(ServerId),
    /// The place's former server is being removed.
    Removing(ServerId),
    /// The cluster version is about to rise.
    RaisingVersion,
    /// An entry must be committed and applied first.
    Committing,
    /// The request only claims an id, and the place has none to claim.
    NotAdmitted,
    /// This read replica must catch up before it is promoted.
    CatchingUp(ServerId),
}

impl fmt::Display for AdmissionStep {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AdmissionStep::Admitted(server) => write!(out, "admitted as {server}"),
            AdmissionStep::Listening(server) => {
                write!(out, "waiting to see whether {server} responds")
            }
            AdmissionStep::Removing(server) => write!(out, "removing {server}"),
            AdmissionStep::CatchingUp(server) => write!(out, "waiting for {server} to catch up"),
            AdmissionStep::RaisingVersion => {
                out.write_str("waiting for the cluster version to rise")
            }
            AdmissionStep::Committing => out.write_str("waiting for a log entry to commit"),
            AdmissionStep::NotAdmitted => out.write_str(
                "waiting for `raft-server member add` or `raft-server member replace` to admit \
                 this place",
            ),
        }
    }
}

/// Why a change to the servers was refused. The call that returned it has changed nothing.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum AdmissionError {
    /// This server is not the leader.
    #[error("this server is not the leader")]
    NotLeader {
        /// The leader, if known.
        hint: Option<ServerId>,
    },
    /// The number is not that of a place.
    #[error("{0} is not a place; places are numbered from 1 to {PLACE_MAX}")]
    InvalidPlace(u32),
    /// An address is malformed, or is given twice.
    #[error("{0}")]
    InvalidAddresses(String),
    /// Neither the request, the roster nor the leader's file has addresses for this place.
    #[error("no addresses are known for place {0}; give its client and peer addresses")]
    NoAddresses(u32),
    /// An address belongs to another place.
    #[error("the address {address} belongs to {server}")]
    AddressInUse {
        /// The address.
        address: String,
        /// The server that has it.
        server: ServerId,
    },
    /// The place has a server, which the request may not remove.
    #[error("the place is taken by {0}; use `raft-server member replace` if that server is lost")]
    Occupied(ServerId),
    /// The place has no server.
    #[error("place {0} has no server")]
    Vacant(u32),
    /// The server that would be replaced is running.
    #[error("{0} is running and responding; stop it before it is replaced")]
    Responding(ServerId),
    /// The request's directory has taken part under this id. If it is empty, it has lost its votes,
    /// and needs a new directory id.
    #[error("this data directory has already been used by {0}, and has lost its data")]
    DirectoryUsed(ServerId),
    /// Too few voters would be working after the change.
    #[error(
        "the cluster would be left without a majority: it needs {needed} working voters, and \
         would have {working}; not responding, behind or out of disk space: {}",
        list(.unavailable, " ")
    )]
    NoMajority {
        /// The majority after the change.
        needed: usize,
        /// The voters that could be counted on.
        working: usize,
        /// Those that cannot.
        unavailable: Vec<ServerId>,
    },
    /// The place has used all of its ids.
    #[error("place {0} has no ids left; use another place")]
    NoIdsLeft(u32),
    /// The leader's disk, or a majority of the disks, has no space for the change.
    #[error("the cluster is out of disk space; free some first")]
    DiskFull,
    /// The core has refused the change.
    #[error("{0}")]
    Refused(Refused),
    /// The request is for a read replica, and this server is not one.
    #[error("{0} is not a read replica; see `raft-server member list`")]
    NotReadReplica(ServerId),
    /// The read replica could not help to commit entries.
    #[error("{0} does not respond or has a full disk, so it cannot become a voter")]
    ReplicaUnfit(ServerId),
}

impl From<Refused> for AdmissionError {
    fn from(refused: Refused) -> AdmissionError {
        match refused {
            Refused::NotLeader { hint } => AdmissionError::NotLeader { hint },
            Refused::NoSpace { .. } => AdmissionError::DiskFull,
            other => AdmissionError::Refused(other),
        }
    }
}
