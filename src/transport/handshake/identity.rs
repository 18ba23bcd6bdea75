//! What a server reports about itself, and what it remembers about its peers.

use serde::{Deserialize, Serialize};

use super::introduction::Introduction;
use super::standing::{Standing, Verdict};
use crate::raft::types::ServerId;

/// One run of a server, from a start to the next crash or shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    /// The server's durable count of starts.
    pub incarnation: u64,
    /// Chosen at random at each start.
    pub run_id: u64,
}

/// A server's identity. The fields that serde skips are encoded separately, later in the message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The cluster's id, then `+` and the backup if the cluster was restored from one. At most
    /// `CLUSTER_NAME_BYTES_MAX` bytes.
    pub cluster_id: String,
    /// The server's id.
    pub server: ServerId,
    /// The server's durable count of starts.
    pub incarnation: u64,
    /// Chosen at random at each start. Distinguishes clones of one data directory.
    pub run_id: u64,
    /// Chosen at random when the data directory was created. Reveals a recreated directory.
    #[serde(skip)]
    pub directory: Option<u64>,
    /// The cluster's initial members, in order. Empty if the server joined later, or if its
    /// protocol version does not send the list.
    #[serde(skip)]
    pub membership: Vec<ServerId>,
    /// Whether the server joined a running cluster, and so is not an initial member.
    #[serde(skip)]
    pub has_joined: bool,
}

/// The cluster versions that matter to a handshake (`kv::cluster`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClusterVersions {
    /// The highest version that this server supports.
    pub supported: u32,
    /// The version that a peer must support.
    pub required: u32,
}

/// A server's durable record of its peers.
pub trait PeerHistory {
    /// The latest run of this peer that the server has seen.
    fn last_met(&self, peer: ServerId) -> Option<Run>;

    /// Checks the peer's identity against the record, and checks that `met_us`, the run of this
    /// server that the peer saw last, is a known one. After `Ok` the peer may record this server's
    /// current run. An error is the reason for refusing, which both sides log.
    fn recognise(&self, theirs: &Identity, met_us: Option<Run>) -> Result<(), String>;

    /// Whether a server that is missing from the list of peers has become a member since.
    fn has_become_a_peer(&self, _server: ServerId) -> bool {
        false
    }

    /// What this server's hello to `peer` says for the case that `peer` does not know it.
    fn introduction(&self, _peer: ServerId) -> Option<Introduction> {
        None
    }

    /// Whether a server that is missing from the list of peers has shown that it is a member.
    fn accepts_introduction(&self, _theirs: &Identity, _: &Standing, _: &Introduction) -> bool {
        false
    }

    /// The later server that has been given the place of `server`, if there is one.
    fn replacement_of(&self, _server: ServerId) -> Option<ServerId> {
        None
    }

    /// The version that this server reports, and the one that it requires of the peer.
    fn cluster_versions(&self) -> ClusterVersions {
        ClusterVersions { supported: 1, required: 1 }
    }

    /// Called with the highest cluster version that a recognized peer supports, even if it is then
    /// refused as too old.
    fn note_cluster_version(&self, _peer: ServerId, _supported: u32) {}

    /// What this server reports to `peer` about its log.
    fn standing(&self, _peer: ServerId) -> Option<Standing> {
        None
    }

    /// Called at the end of a handshake with a server of the same cluster id, with what that server
    /// has reported.
    fn observe(&self, _peer: ServerId, _verdict: Verdict, _theirs: Option<Standing>) {}
}
