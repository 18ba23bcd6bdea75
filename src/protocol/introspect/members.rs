//! RAFT MEMBERS: a server's view of who belongs to the cluster, as one JSON object.
//!
//! `raft-server member list --json` prints the leader's. Only a leader knows the learner, and how
//! far the other servers are.

use serde::{Deserialize, Serialize};

use super::{PeerState, RoleName, StatusDetails, StatusReport};
use crate::config::naming;

/// The members of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MembersReport {
    /// The cluster id.
    pub cluster: String,
    /// The cluster version that the reporting server has applied.
    pub cluster_version: u32,
    /// The server that reports.
    pub server: u32,
    /// Its current term.
    pub term: u64,
    /// The leader of that term, if it knows one.
    pub leader: Option<u32>,
    /// Its commit index.
    pub commit: u64,
    /// The last index in its log.
    pub last_index: u64,
    /// Whether it knows an entry of the current term to be committed. Unless the report is made
    /// from STATUS, it has also applied one.
    pub committed_in_term: bool,
    /// Its longest election timeout; `None` in a report that is made from STATUS.
    pub election_timeout_ms: Option<u64>,
    /// The voters, the servers that are to join them and the read replicas, in the order of their
    /// places.
    pub members: Vec<MemberReport>,
    /// The last server of each place that is vacant.
    pub removed: Vec<u32>,
    /// Those of them that were removed to be replaced.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub vacated: Vec<u32>,
    /// From a leader, the followers that are up to date, the nearest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) successors: Vec<u32>,
}

/// One member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberReport {
    /// The server's id, such as 1002.
    pub id: u32,
    /// The id of its `[[server]]` block, such as 2.
    pub place: u32,
    /// How far it has come.
    pub state: MemberState,
    /// Its address for clients, if known.
    pub client: Option<String>,
    /// Its address for the other servers, if known.
    pub peer: Option<String>,
    /// Its address for probes and metrics, if it has one.
    pub http: Option<String>,
    /// Whether a data directory has taken the id. An admitted server may not exist yet.
    pub claimed: bool,
    /// Whether it is connected to the reporting server, or is that server.
    pub connected: bool,
    /// On a leader: the milliseconds since its last reply.
    pub last_contact_ms: Option<u64>,
    /// On a leader: the highest index known to be durable on it.
    pub match_index: Option<u64>,
    /// On a leader: how much it has of the snapshot that it is being sent.
    pub snapshot_percent: Option<u64>,
    /// Whether it is a learner that stays one until an operator promotes it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub read_replica: bool,
    /// Why the reporting server cannot connect to its peer address, if it cannot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dial_error: Option<String>,
}

/// The stages of joining a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MemberState {
    /// It may join, and is not running or waits for its turn.
    Admitted,
    /// It is catching up, or is a read replica.
    Learner,
    /// It votes.
    Voter,
}

impl MemberState {
    /// The name in JSON.
    pub fn name(self) -> &'static str {
        match self {
            MemberState::Admitted => "admitted",
            MemberState::Learner => "learner",
            MemberState::Voter => "voter",
        }
    }
}

impl MembersReport {
    /// What STATUS tells about the members.
    pub fn from_status(status: &StatusReport, details: &StatusDetails) -> MembersReport {
        let member = |id: u32, state| {
            let peer = status.peers.iter().find(|peer| peer.id == id);
            let is_leader = id == status.server && status.role == RoleName::Leader;
            let own_index = is_leader.then_some(status.durable_index);
            MemberReport {
                id,
                place: naming::place(id),
                state,
                client: details.client_addresses.get(&id).cloned(),
                peer: None,
                http: None,
                claimed: true,
                connected: id == status.server
                    || peer.is_some_and(|it| it.state != PeerState::Down),
                last_contact_ms: peer.and_then(|it| it.last_contact_ms).or(is_leader.then_some(0)),
                match_index: peer.and_then(|it| it.match_index).or(own_index),
                snapshot_percent: None,
                read_replica: details.read_replicas.contains(&id),
                dial_error: None,
            }
        };
        let own = status.votes.then(|| member(status.server, MemberState::Voter));
        // Besides the voters, a leader tracks only its learners.
        let peers = status.peers.iter().filter(|it| it.votes || it.match_index.is_some());
        let peers = peers.map(|peer| {
            member(peer.id, if peer.votes { MemberState::Voter } else { MemberState::Learner })
        });
        let admitted = details.admitted.iter().map(|id| member(*id, MemberState::Admitted));
        let replicas = details.read_replicas.iter().map(|id| member(*id, MemberState::Learner));
        let mut members: Vec<_> = peers.chain(own).chain(admitted).chain(replicas).collect();
        members.sort_by_key(|member| (member.place, member.id));
        members.dedup_by_key(|member| member.id); // the roster has the learners too
        MembersReport {
            cluster: status.cluster.clone(),
            cluster_version: details.cluster_version,
            server: status.server,
            term: status.term,
            leader: status.leader,
            commit: status.commit,
            last_index: status.last_index,
            committed_in_term: status.committed_in_term,
            election_timeout_ms: None,
            members,
            removed: Vec::new(),
            vacated: details.vacated.clone(),
            successors: Vec::new(),
        }
    }

    /// Whether this is the report of a leader that has committed an entry of its term (§8).
    pub fn is_from_leader(&self) -> bool {
        self.leader == Some(self.server) && self.committed_in_term
    }

    /// The member with exactly this id.
    pub fn member(&self, id: u32) -> Option<&MemberReport> {
        self.members.iter().find(|member| member.id == id)
    }

    /// The current server of a place.
    pub fn occupant(&self, place: u32) -> Option<&MemberReport> {
        self.members.iter().rfind(|member| member.place == place)
    }

    /// The members that vote.
    pub fn voters(&self) -> impl Iterator<Item = &MemberReport> {
        self.members.iter().filter(|member| member.state == MemberState::Voter)
    }
}
