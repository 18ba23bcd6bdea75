//! How Redis clients find the leader, which they call the master: SENTINEL, CLUSTER and ROLE.
//!
//! | file | contents |
//! |---|---|
//! | [`topology`] | the commands, and the announcement of a new master |
//! | [`failover`] | SENTINEL FAILOVER |
//! | [`role`] | whether this server calls itself master |
//! | [`master_watch`] | which server is named, and the queries that wait for an election |
//! | [`send_away`], [`connection`] | sending Redis clients away from a server that cannot serve |
//! | [`write_pause`] | keeping a planned failover from executing a write twice |

pub(crate) mod connection;
pub(crate) mod failover;
pub mod master_watch;
pub(crate) mod role;
pub(crate) mod send_away;
pub mod topology;
pub mod write_pause;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use self::master_watch::MasterWatch;
use self::write_pause::WritePause;
use crate::locks::Mutex;
use crate::node::context::Node;

pub fn start() -> Arc<Sentinel> {
    Arc::default()
}

#[derive(Default)]
pub struct Sentinel {
    watch: Mutex<MasterWatch>,
    /// Held while a thread prepares a leadership transfer. It is locked before `write_pause`.
    starting_transfer: Mutex<()>,
    /// It is locked before `watch` and the server.
    write_pause: Mutex<Option<WritePause>>,
    /// The server is cut off from the majority, is far behind, or has been removed.
    sends_clients_away: AtomicBool,
    /// The server's role at the last tick, for connections, which may not take its mutex.
    is_unavailable: AtomicBool,
}

impl Sentinel {
    pub fn accepts_writes(&self) -> bool {
        !self.is_unavailable.load(Relaxed)
    }
}

pub fn tick(node: &Node) {
    topology::tick(node);
    write_pause::tick(node);
    send_away::tick(node);
    let is_replica =
        node.config.redis.cluster_mode && !node.server.read(|it| it.raft().is_leader());
    node.pubsub.status.is_cluster_replica.store(is_replica, Relaxed);
}
