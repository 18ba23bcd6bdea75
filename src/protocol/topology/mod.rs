//! The cluster, described as Redis clients expect it: the replies to SENTINEL, CLUSTER and ROLE.
//!
//! The leader is the *master*, the other voters are its *replicas*, and every server is also a
//! *sentinel*. This only helps clients to find a live server. Every server executes every command,
//! so a client that has been given an outdated master still gets correct results. [`RedisRole`]
//! says what a server calls itself.

mod cluster;
mod events;
mod sentinel;
#[cfg(test)]
mod tests;

use std::fmt::Display;

use super::types::{Reply, TopologyQuery};
use crate::kv::reply::{integer, map};

pub use events::{Event, MasterChange};
pub use sentinel::unknown_master;

/// One server's view of the cluster.
#[derive(Clone, Debug)]
pub struct Topology {
    /// `[redis] sentinel_name`.
    pub name: String,
    /// `[redis] cluster_mode`.
    pub is_cluster_mode: bool,
    /// Whether the query has come to the Sentinel port.
    pub is_sentinel_port: bool,
    /// Whether the client ports accept TLS.
    pub has_tls: bool,
    /// The current term.
    pub epoch: u64,
    /// The longest election timeout.
    pub down_after_ms: u64,
    /// The size of a majority.
    pub quorum: usize,
    /// The server that answers.
    pub myself: Instance,
    pub role: RedisRole,
    /// The leader. If there is none, the last one, which is then not up.
    pub master: Option<Instance>,
    /// The other voters.
    pub replicas: Vec<Instance>,
}

/// What a server calls itself.
///
/// Clients send ROLE to check what a sentinel has told them, so only the leader is its master. They
/// read INFO and HELLO to decide whether to send writes, which a follower accepts too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RedisRole {
    /// The master, in every reply.
    Leader,
    /// It forwards writes, or holds them during an election. The master in INFO and HELLO only.
    Follower,
    /// It cannot complete a write. The master in no reply, so that clients choose another server.
    Unavailable,
}

impl RedisRole {
    pub fn accepts_writes(self) -> bool {
        self != RedisRole::Unavailable
    }
}

/// A server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Instance {
    /// See [`node_id`].
    pub id: String,
    /// The client address.
    pub endpoint: Endpoint,
    /// The Sentinel address, if it has one.
    pub sentinel: Option<Endpoint>,
    /// The port for other servers.
    pub peer_port: u16,
    /// Whether clients should use it.
    pub is_up: bool,
    /// The last log index that it is known to have, or 0.
    pub offset: u64,
}

/// An address in the two parts that Redis sends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// A name or an IP address, without brackets.
    pub host: String,
    pub port: u16,
}

impl Endpoint {
    /// Splits `host:port` or `[address]:port`. The port of an invalid address is 0.
    pub fn of(address: &str) -> Endpoint {
        let (host, port) = address.rsplit_once(':').unwrap_or((address, ""));
        Endpoint { host: host.trim_matches(['[', ']']).to_owned(), port: port.parse().unwrap_or(0) }
    }

    /// How Sentinel names a replica.
    fn name(&self) -> String {
        let Endpoint { host, port } = self;
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
    }
}

/// The 40 hexadecimal digits by which Redis clients know a server. All servers compute the same.
pub fn node_id(cluster: &str, server: u32) -> String {
    sha1_smol::Sha1::from(format!("{cluster}/{server}")).digest().to_string()
}

impl Topology {
    /// The reply to a query.
    pub fn answer(&self, query: &TopologyQuery) -> Reply {
        match query {
            TopologyQuery::Role if self.is_sentinel_port => {
                Reply::List(vec![text("sentinel"), Reply::List(vec![text(&self.name)])])
            }
            TopologyQuery::Role => self.role(),
            TopologyQuery::Sentinel { query, name } => {
                self.answer_sentinel(*query, name.as_deref())
            }
            TopologyQuery::Cluster(query) => self.answer_cluster(*query),
        }
    }

    /// A client that checks the role leaves a server that has lost the leadership.
    fn role(&self) -> Reply {
        let offset = integer(self.myself.offset);
        Reply::List(match self.live_master() {
            _ if self.role == RedisRole::Leader => {
                let replicas = self.live_replicas().map(|Instance { endpoint, offset, .. }| {
                    Reply::List(vec![text(&endpoint.host), text(endpoint.port), text(offset)])
                });
                vec![text("master"), offset, Reply::List(replicas.collect())]
            }
            Some(Instance { endpoint: Endpoint { host, port }, .. }) => {
                vec![text("slave"), text(host), integer(*port), text("connected"), offset]
            }
            None => vec![text("slave"), text("?"), Reply::Integer(0), text("connect"), offset],
        })
    }

    /// The lines of INFO about the role. Clients expect a replica to name its master.
    /// `silent_s` is the time since this server was in contact with a leader.
    pub fn role_info(&self, silent_s: u64) -> Vec<String> {
        if self.role.accepts_writes() {
            return vec!["role:master".to_owned()];
        }
        let master = self.live_master().map(|master| &master.endpoint);
        let (host, port) = master.map_or(("?", 0), |it| (it.host.as_str(), it.port));
        vec![
            "role:slave".to_owned(),
            format!("master_host:{host}"),
            format!("master_port:{port}"),
            "master_link_status:down".to_owned(),
            "master_last_io_seconds_ago:-1".to_owned(),
            "master_sync_in_progress:0".to_owned(),
            format!("slave_read_repl_offset:{}", self.myself.offset),
            format!("slave_repl_offset:{}", self.myself.offset),
            format!("master_link_down_since_seconds:{silent_s}"),
            "slave_priority:100".to_owned(),
            "slave_read_only:1".to_owned(),
            "replica_announced:1".to_owned(),
        ]
    }

    /// The leader, unless this server has lost contact with it.
    pub fn live_master(&self) -> Option<&Instance> {
        self.master.as_ref().filter(|master| master.is_up)
    }

    fn live_replicas(&self) -> impl Iterator<Item = &Instance> {
        self.replicas.iter().filter(|replica| replica.is_up)
    }

    /// The master first.
    fn instances(&self) -> impl Iterator<Item = &Instance> {
        self.master.iter().chain(&self.replicas)
    }
}

fn text(value: impl Display) -> Reply {
    Reply::Value(value.to_string().into())
}
