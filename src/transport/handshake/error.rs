//! Why a handshake fails.

use std::io;

use thiserror::Error;

use crate::config::naming::list;
use crate::raft::types::ServerId;

/// What a refusal of an older server advises.
pub(super) const UPGRADE_STEP: &str = "From a release before 0.2.0, upgrade every server to 0.2.0 \
                                       first, or stop all servers and start the new release";

/// Why one server refuses another. The text is sent to the dialler, so both sides log it.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Refusal {
    /// The protocol versions differ.
    #[error(
        "their peer-protocol version is {theirs}, ours is {ours}: upgrade the older one. \
         {UPGRADE_STEP}"
    )]
    Version {
        /// The peer's.
        theirs: u32,
        /// This server's.
        ours: u32,
    },
    /// The peer belongs to another cluster (S92).
    #[error(
        "their cluster id is {theirs:?}, ours is {ours:?}: check the addresses in cluster.toml"
    )]
    Cluster {
        /// The peer's.
        theirs: String,
        /// This server's.
        ours: String,
    },
    /// The cluster ids match, but only one server was restored, or each from a different backup.
    #[error(
        "two servers of one cluster do not begin with the same data: {} has {:?}, {} has {:?}. \
         Create all with `restore` of the same file by the same version, or all with `init` (then \
         the name has no +). Recreate only the one that differs, in an empty directory. A server \
         that joins a running cluster or has lost its data needs a new id, `init --join` and \
         `RAFT ADD`",
        theirs.0, theirs.1, ours.0, ours.1
    )]
    Origin {
        /// The peer, and its cluster id including the backup.
        theirs: (ServerId, String),
        /// The same for this server.
        ours: (ServerId, String),
    },
    /// Another server answers at this address.
    #[error("{expected} was expected here, this is {found}: check the addresses in cluster.toml")]
    Server {
        /// The dialled server.
        expected: ServerId,
        /// The answering server.
        found: ServerId,
    },
    /// The server has connected to itself.
    #[error("{0} has dialled itself: check the addresses in cluster.toml")]
    Itself(ServerId),
    /// Two processes run under one id (S20).
    #[error("{server} runs twice, as {theirs:016x} and as {ours:016x}: stop the copy")]
    Twice {
        /// The id both claim.
        server: ServerId,
        /// The peer's run id.
        theirs: u64,
        /// This server's run id.
        ours: u64,
    },
    /// The dialler is not a member of the cluster.
    #[error("{server} is not among our peers ({}): check cluster.toml", list(peers, ", "))]
    Unknown {
        /// The dialler.
        server: ServerId,
        /// The servers that may dial us.
        peers: Vec<ServerId>,
    },
    /// The two servers have different lists of initial members.
    #[error(
        "{} was initialized for a cluster of {}, and {} for one of {}: they would count different \
         majorities. Keep the one that has served. Recreate the other in an empty directory, with \
         `init --join` if it is to join a running cluster, or else with the right list",
        theirs.0, list(&theirs.1, ", "), ours.0, list(&ours.1, ", ")
    )]
    Membership {
        /// The peer, and its list.
        theirs: (ServerId, Vec<ServerId>),
        /// This server, and its list.
        ours: (ServerId, Vec<ServerId>),
    },
    /// An initial member claims to have joined later.
    #[error(
        "{0} is an initial member of the cluster, so it cannot be created with `init --join`: if \
         its disk is lost, give it an id that was never used; if it is new, create it the same way \
         as the others"
    )]
    Founder(ServerId),
    /// The peer has failed the proof.
    #[error(
        "the cluster has a password, and one of the two servers does not know it, or is of another \
         cluster. A server that has no data needs the current password of a user who may run \
         BACKUP in [auth] password_file, and then a restart. If the user default has lost that \
         right, as by -@dangerous, give it back with `ACL SETUSER default +backup`"
    )]
    Secret,
    /// The peer's report contradicts the `PeerHistory`; the text says how.
    #[error("{0}")]
    History(String),
}

impl Refusal {
    /// Whether a peer's reason is that of [`Refusal::Unknown`].
    pub(crate) fn is_unknown(text: &str) -> bool {
        text.contains(" is not among our peers (")
    }

    /// Whether an error, this server's or a peer's, contains the text of [`Refusal::Cluster`].
    pub(crate) fn is_other_cluster(text: &str) -> bool {
        text.contains("their cluster id is ")
    }

    /// Whether such an error says that one of the two servers lacks the cluster version.
    pub(crate) fn is_too_old(text: &str) -> bool {
        text.contains(" is too old: it supports only cluster version ")
    }
}

/// Why a handshake failed.
#[derive(Debug, Error)]
pub enum HandshakeError {
    /// This server refused the peer. An acceptor has also sent the reason to the dialler.
    #[error("refused: {0}")]
    Refused(Refusal),
    /// The dialler has been told to try again with a proof.
    #[error("the peer has not proved the cluster's secret")]
    NeedsProof,
    /// The acceptor has no data, and has not got the cluster's secret from a member yet.
    #[error("the peer has no data, and has not been given the cluster's secret yet")]
    NoSecretYet,
    /// The peer refused this server. Its reason is escaped so that it cannot forge a log line.
    #[error("refused by the peer: {0}")]
    RefusedByPeer(String),
    /// The other side is not a server, but perhaps a client, a browser or a port scanner (S94).
    #[error("not a peer: the first bytes are \"{0}\"")]
    NotAPeer(String),
    /// The message has the right magic but is invalid.
    #[error("malformed handshake message: {0}")]
    Malformed(&'static str),
    /// The handshake took too long.
    #[error("the handshake timed out")]
    TimedOut,
    /// The connection failed.
    #[error("the handshake failed: {0}")]
    Io(#[from] io::Error),
}
