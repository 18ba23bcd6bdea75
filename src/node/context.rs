//! What the threads of a running server share.

use std::ops::Deref;
use std::sync::Arc;
use std::time::Instant;

use super::client::{Clients, Pollers, RuntimeSettings};
use super::ext::{
    backups, blocking, client_list, dashboard, disk, faults, feed, http, membership, monitor,
    pubsub, redelivery, replay, rollback, scripts, sentinel, tracking,
};
use super::links::Links;
use super::logging::sampler::LogSampler;
use super::peers::Peers;
use super::services::memory::shares::{PoolLimit, Shares};
use super::services::{auth, conditions, memory, problems, readiness, stats};
use super::shared_server::SharedServer;
use super::snapshots::files::SnapshotFiles;
use super::snapshots::handoff::SharedHandoff;
use super::spawner::Spawner;
use crate::config::ServerConfig;
use crate::config::memory::{MemoryPlan, Pool};
use crate::kv::StateMachine;
use crate::kv::store::Host;
use crate::locks::Mutex;
use crate::server::Unhealthy;
use crate::transport::tls::TlsCredentials;

pub struct Node {
    pub config: ServerConfig,
    /// When the server began to serve.
    pub started: Instant,
    /// The Raft state, behind the one mutex.
    pub server: Arc<SharedServer>,
    /// The key-value store. The thread that executes the current `ApplyBatch` locks it. Any other
    /// thread may lock it only for a moment.
    pub state_machine: Mutex<StateMachine>,
    /// The server's health as of the last tick, for threads that must not wait for its mutex.
    pub health: Mutex<Result<(), Unhealthy>>,
    pub settings: Arc<RuntimeSettings>,
    pub clients: Clients,
    /// Limits the log lines about misbehaving clients.
    pub client_warnings: LogSampler,
    pub pollers: Pollers,
    pub peers: RealOnly<Arc<Peers>>,
    pub links: Arc<Links>,
    pub snapshot_files: SnapshotFiles,
    pub snapshot_handoff: SharedHandoff,

    // Each of these fields has the name of its folder in `services`.
    pub auth: Arc<auth::Auth>,
    pub memory: memory::Memory,
    pub conditions: conditions::Conditions,
    pub problems: problems::Problems,
    pub readiness: readiness::Readiness,
    pub stats: Arc<stats::Stats>,

    // Each of these fields has the name of its folder in `ext`.
    pub backups: backups::Backups,
    pub blocking: blocking::SharedWaiters,
    pub client_list: client_list::Inquiries,
    pub dashboard: dashboard::Records,
    pub disk: disk::Scrub,
    pub faults: Arc<faults::Faults>,
    pub feed: feed::Feeds,
    pub http: http::HttpPort,
    pub membership: RealOnly<membership::Discovery>,
    pub monitor: Arc<monitor::Monitors>,
    pub pubsub: pubsub::PubSub,
    pub redelivery: redelivery::Redelivery,
    pub replay: replay::Replay,
    pub rollback: RealOnly<rollback::CommitRecord>,
    pub scripts: Arc<scripts::AppliedScripts>,
    pub sentinel: Arc<sentinel::Sentinel>,
    pub tls: Option<Arc<TlsCredentials>>,
    pub tracking: tracking::SharedTracking,
}

impl Node {
    pub fn health(&self) -> Result<(), Unhealthy> {
        *self.health.lock()
    }
}

/// A part that needs files or peer sockets, and that a [simulated](super::simulated) node lacks.
pub struct RealOnly<T>(pub Option<T>);

impl<T> Deref for RealOnly<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.0.as_ref().expect("the simulator does not reach this part")
    }
}

/// What the `start` of a feature can use. No thread runs yet.
pub struct Setup<'a> {
    pub config: &'a ServerConfig,
    pub plan: &'a MemoryPlan,
    pub shares: &'a Arc<Shares>,
    /// This server and its incarnation.
    pub host: Host,
    /// It has joined a running cluster.
    pub has_joined: bool,
    pub server: &'a Arc<SharedServer>,
    /// The store as recovery has left it.
    pub machine: &'a StateMachine,
    pub threads: &'a Arc<Spawner<Node>>,
}

impl Setup<'_> {
    pub fn limit(&self, pool: Pool) -> PoolLimit {
        self.shares.limit(pool, self.plan)
    }

    pub fn is_simulated(&self) -> bool {
        self.server.probe.is_on()
    }
}
