//! What an empty server asks, and what it is answered. The field order is the wire format.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::config::limits::RESTORED_CLUSTER_ID_BYTES_MAX;
use crate::config::naming;
use crate::kv::roster::Addresses;
use crate::raft::quorum::Membership;
use crate::raft::types::{EntryId, ServerId, Term};

/// What an empty server is allowed to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Mode {
    /// Found the cluster, or take over its place from a server that does not respond.
    Bootstrap,
    /// Only take an id that an operator has had admitted.
    Join,
}

/// The data directories that were all empty at one instant: a token for each place.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct FoundingRecord {
    pub(crate) tokens: BTreeMap<u32, u64>,
}

impl FoundingRecord {
    /// The cluster's initial members: the first server of each place.
    pub(crate) fn members(&self) -> impl Iterator<Item = ServerId> + '_ {
        self.tokens.keys().map(|place| ServerId(*place))
    }
}

/// An empty server's request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Inquiry {
    /// The cluster's id in the sender's file.
    pub(crate) cluster: String,
    /// The sender's place. Under TLS, the receiver must check it against the certificate.
    pub(crate) place: u32,
    pub(crate) admission: Option<AdmissionRequest>,
}

/// Asks the leader for a server id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AdmissionRequest {
    pub(crate) mode: Mode,
    pub(crate) token: u64,
    /// The sender's addresses, if its file has them.
    pub(crate) addresses: Option<Addresses>,
    /// The leader's [`Initialized::cluster`].
    pub(crate) cluster: String,
    /// The leader's [`Initialized::occupant`]. It makes the request conditional: a delayed
    /// request from a directory that has since been lost cannot displace its successor.
    pub(crate) occupant: Option<ServerId>,
}

/// The reply to an [`Inquiry`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Answer {
    Empty(Empty),
    Initialized(Box<Initialized>),
    /// The inquiry or its answer was invalid. That says nothing about the place, so it counts as no
    /// answer.
    Refused(String),
}

/// The answer of a server that has no server id yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Empty {
    pub(crate) place: u32,
    pub(crate) token: u64,
    pub(crate) mode: Mode,
    /// The places in the sender's file.
    pub(crate) places: BTreeSet<u32>,
    /// The tokens of the sender's previous round, if it found nothing against founding.
    pub(crate) seen: Option<FoundingRecord>,
}

/// The answer of a running server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Initialized {
    /// The cluster's id in the data directory, which has a suffix after a restore.
    pub(crate) cluster: String,
    pub(crate) server: ServerId,
    /// Present if the sender has founded the cluster by this rule.
    pub(crate) founding: Option<FoundingRecord>,
    pub(crate) term: Term,
    pub(crate) is_leader: bool,
    pub(crate) last_entry: EntryId,
    /// The latest membership in the sender's log.
    pub(crate) voters: Membership,
    /// The peer addresses of the voters and of the leader, by place.
    pub(crate) peer_addresses: BTreeMap<u32, String>,
    /// The server that has the inquirer's place, as far as the sender knows.
    pub(crate) occupant: Option<ServerId>,
    /// A leader's reply to [`Inquiry::admission`].
    pub(crate) admission: Option<AdmissionReply>,
}

/// How far an admission has come.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum AdmissionReply {
    /// A committed entry binds this id to the token.
    Admitted { server: ServerId, addresses: Addresses },
    /// What the leader is waiting for.
    Pending(String),
    /// Why the leader does nothing. That may change, so the server asks again later.
    Refused(String),
    /// The token is bound to a server that has since become a member, or was removed.
    TokenUsed,
    /// The leader has committed this entry, which contradicts the entry that a damaged server has
    /// named. Only a server that has sent a [`Former`](super::Former) gets this reply.
    Contradicts(EntryId),
}

impl Inquiry {
    /// The answer if this inquiry is not for a server of `cluster`, or is invalid.
    pub(super) fn refusal(&self, cluster: &str) -> Option<Answer> {
        let cluster = naming::configured_cluster(cluster);
        if self.cluster != cluster {
            return Some(Answer::Refused(format!("it belongs to the cluster {cluster}")));
        }
        (!is_place(self.place)).then(|| Answer::Refused(format!("{} is no place", self.place)))
    }
}

impl Answer {
    /// Turns an answer that is invalid, or not from `place` of `cluster`, into a refusal.
    pub(super) fn check(self, cluster: &str, place: u32) -> Answer {
        let found = match &self {
            Answer::Empty(empty) => empty.place,
            Answer::Initialized(server) if server.is_valid_in(cluster) => {
                naming::place(server.server.0)
            }
            Answer::Initialized(_) => return Answer::Refused("its answer is invalid".to_owned()),
            Answer::Refused(_) => place,
        };
        if found == place { self } else { Answer::Refused(format!("place {found} answers there")) }
    }
}

impl Initialized {
    fn is_valid_in(&self, cluster: &str) -> bool {
        let founders = self.founding.iter().flat_map(|record| record.tokens.keys());
        naming::configured_cluster(&self.cluster) == cluster
            // A server that joins stores the id, logs it, and sends it in every handshake.
            && self.cluster.len() <= RESTORED_CLUSTER_ID_BYTES_MAX
            && self.cluster.bytes().all(|byte| byte.is_ascii_graphic())
            && self.voters.servers().all(|voter| naming::is_server_id(voter.0))
            && founders.chain(self.peer_addresses.keys()).all(|place| is_place(*place))
    }
}

fn is_place(number: u32) -> bool {
    (1..=naming::PLACE_MAX).contains(&number)
}
