//! What the threads of a running server share.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::time::Instant;

use parking_lot::Mutex;

use super::client::{Clients, PollQueue};
use super::ext::auth::Auth;
use super::ext::backups::commands::Backups;
use super::ext::backups::{ArchiveStatus, BackupStats};
use super::ext::blocking::waiters::SharedWaiters;
use super::ext::dashboard::records::Dashboard;
use super::ext::disk::Scrub;
use super::ext::faults::Faults;
use super::ext::feed::change_buffer::ChangeBuffer;
use super::ext::membership::discovery::Discovery;
use super::ext::pubsub::PubSub;
use super::ext::readiness::Readiness;
use super::ext::replay::time::ReplayTime;
use super::ext::replay::watch::ReplayWatch;
use super::ext::sentinel::master_watch::MasterWatch;
use super::ext::tracking::table::SharedTracking;
use super::links::Links;
use super::logging::sampler::LogSampler;
use super::peers::Peers;
use super::shared_server::SharedServer;
use super::snapshots::files::SnapshotFiles;
use super::snapshots::handoff::SharedHandoff;
use crate::config::ServerConfig;
use crate::config::limits::DATABASES;
use crate::kv::StateMachine;
use crate::storage::directory::CommittedFile;
use crate::transport::tls::TlsCredentials;

/// One running server.
pub struct Node {
    /// The settings.
    pub config: ServerConfig,
    /// When the server began to serve.
    pub started: Instant,
    /// The certificates, if either port uses TLS.
    pub tls: Option<Arc<TlsCredentials>>,
    /// The users in force, and what it takes to check their passwords.
    pub auth: Arc<Auth>,

    /// The Raft state, behind the one mutex.
    pub server: Arc<SharedServer>,
    /// What the probes report.
    pub readiness: Readiness,
    /// The key-value store. The holder of the current `ApplyBatch` locks it. Otherwise only the
    /// dashboard does, to copy a few keys while it has a viewer.
    pub applied: Mutex<AppliedState>,
    /// Recent changes to the store, for FEED.
    pub changes: ChangeBuffer,
    /// Published messages on their way to the subscribers.
    pub pubsub: PubSub,
    /// The keys that have expired in the entries applied since the start.
    pub expired_keys: AtomicU64,
    /// For each database, its keys and those among them that have a deadline.
    pub key_counts: [(AtomicUsize, AtomicUsize); DATABASES],

    /// The open client connections.
    pub clients: Clients,
    /// Those that wait for a key.
    pub waiters: SharedWaiters,
    /// The keys that they may have cached.
    pub tracking: SharedTracking,
    /// The server that Sentinel and Cluster clients are told to use.
    pub master_watch: Mutex<MasterWatch>,
    /// The channel to the polling thread; `None` without fast paths.
    pub poller: Option<Arc<PollQueue>>,

    /// The other servers.
    pub peers: Arc<Peers>,
    /// The connections to them.
    pub links: Arc<Links>,
    /// Adds and removes peers.
    pub discovery: Discovery,

    /// What the next start will know to be committed.
    pub committed: Mutex<CommittedFile>,
    /// What the scrubber reads, and what it has found.
    pub scrub: Scrub,
    /// The snapshots that can be sent.
    pub snapshot_files: Arc<SnapshotFiles>,
    /// Passes state machines between the applier and the snapshotter.
    pub snapshot_handoff: SharedHandoff,
    /// Causes a snapshot when the log has many slow entries.
    pub replay_time: ReplayTime,
    /// The snapshots that clients are reading.
    pub backups: Backups,
    /// The results of the scheduled backups.
    pub backup_stats: BackupStats,
    /// How far the log has been archived.
    pub archive: ArchiveStatus,

    /// What is kept for the live picture.
    pub dashboard: Dashboard,
    /// Faults injected with FAULT.
    pub faults: Arc<Faults>,
    /// Limits the log lines about misbehaving clients.
    pub client_warnings: LogSampler,
}

/// The state machine, and what the applier remembers between batches.
pub struct AppliedState {
    pub machine: StateMachine,
    /// The machine's count of expired keys, after the last batch.
    pub expirations: u64,
    /// The users of the recovered log are still in force, in place of the machine's.
    pub has_recovered_users: bool,
    /// Present until the recovered log has been applied.
    pub replay_watch: Option<ReplayWatch>,
}
