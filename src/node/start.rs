//! Creates the channels and starts the threads.

use std::sync::Arc;
use std::time::Instant;

use crossbeam_channel::Sender;

use super::client::{ClientIds, Clients, RuntimeSettings};
use super::context::{Node, RealOnly, Setup};
use super::error::{ServeError, ShutdownReason};
use super::ext::{
    backups, blocking, client_list, dashboard, disk, faults, feed, http, membership, monitor,
    pubsub, redelivery, replay, reports, rollback, scripts, sentinel, tracking,
};
use super::lifecycle::descriptors::DescriptorLimits;
use super::lifecycle::inputs::Inputs;
use super::lifecycle::recovery::{RecoveredState, Storage};
use super::links::Links;
use super::notifier::notifier;
use super::peers::Peers;
use super::services::{auth, conditions, memory, problems, readiness, stats};
use super::shared_server::{Channels, SharedServer};
use super::snapshots::files::SnapshotFiles;
use super::snapshots::handoff::SharedHandoff;
use super::spawner::Spawner;
use super::threads::{applier, client_poller, log_writer, sampler, snapshotter, ticker};
use crate::config::{ConfigError, Password, ServerConfig};
use crate::kv::cluster::ClusterVersion;
use crate::kv::store::Host;
use crate::locks::Mutex;
use crate::storage::disk::Urgency;

/// What exists before recovery.
pub struct Started {
    pub inputs: Inputs,
    pub descriptors: DescriptorLimits,
    pub faults: Arc<faults::Faults>,
    pub http: http::HttpPort,
    /// See [`exposed_port`](super::lifecycle::listen::exposed_port).
    pub exposed_port: Option<String>,
    pub shutdown: Sender<ShutdownReason>,
}

/// Starts the fixed threads. The acceptors start the threads of each connection later, and
/// discovery starts a sender for each peer.
pub fn start_threads(
    config: &ServerConfig,
    state: RecoveredState,
    storage: Storage,
    Started { inputs, descriptors, faults, http, exposed_port, shutdown }: Started,
) -> Result<Arc<Node>, ServeError> {
    let RecoveredState { server, machine, identity, known_peers, founding, snapshot, plan } = state;
    let Storage { log_files, snapshots, replay_watch } = storage;
    let threads = &Arc::new(Spawner::new());

    // The channels, and the mutex.
    let (log_writer, writes) = notifier();
    let (applier, batches) = notifier();
    let (snapshotter, snapshot_work) = notifier();
    let links = Arc::new(Links::default());
    let channels = Channels { log_writer, applier, snapshotter, links, shutdown };
    let host = Host { server: config.id, incarnation: identity.incarnation };
    let server = Arc::new(SharedServer::new(server, channels));
    let has_joined = identity.has_joined;
    let setup = &Setup {
        shares: &Arc::default(),
        config,
        plan: &plan,
        host,
        has_joined,
        server: &server,
        machine: &machine,
        threads,
    };

    // The threads.
    let snapshot_urgency = log_files.snapshot_urgency.clone();
    ticker::start(threads)?;
    log_writer::start(setup, log_files, descriptors.recycled_segments, writes)?;
    threads.spawn_with_stack("applier", applier::STACK_BYTES, move |node| {
        applier::run(node, &batches)
    })?;
    threads.spawn("snapshotter", move |node| snapshotter::run(node, snapshots, &snapshot_work))?;
    threads.spawn("sampler", |node| sampler::run(node))?;
    let pollers = client_poller::prepare(threads, descriptors.pollers)?;

    // What they share.
    let peers = Peers::new(config, identity, known_peers, founding, &server, inputs.peers);
    let mut node = assemble(setup, descriptors.clients, snapshot_urgency, inputs.password)?;
    if let Some(port) = exposed_port {
        node.auth.directory.set_exposed_port(port);
    }
    auth::peer_secret::start(setup, &node.auth, &peers)?;
    node.clients.leaves_answers = pollers.are_several();
    let node = Node {
        pollers,
        snapshot_files: SnapshotFiles::new(snapshot),
        faults,
        http,
        tls: inputs.tls,
        replay: replay::start(Some(replay_watch)),
        membership: RealOnly(Some(membership::start(setup, &peers)?)),
        rollback: RealOnly(Some(rollback::start(setup)?)),
        peers: RealOnly(Some(peers)),
        ..node
    };
    drop(machine); // or the first writes would copy what they change
    Ok(threads.release(node))
}

/// A node without the parts that need ports, peers or the files of the journal.
pub fn assemble(
    setup: &Setup,
    connections_max: usize,
    snapshot_urgency: Urgency,
    password: Option<Result<Password, ConfigError>>,
) -> Result<Node, ServeError> {
    let Setup { config, host, server, machine, .. } = *setup;
    let memory = memory::start(setup, snapshot_urgency, reports::memory_pools)?;
    let ids = ClientIds::new(host.server, host.incarnation);
    let settings = RuntimeSettings::new(machine);
    // Writes need not wait for the replay to reach the entry that has raised the version.
    if server.read(|server| server.log_has_version(ClusterVersion::OLDEST_SERVED)) {
        settings.raise_version(ClusterVersion::OLDEST_SERVED);
    }
    Ok(Node {
        config: config.clone(),
        started: Instant::now(),
        server: Arc::clone(server),
        state_machine: Mutex::new(machine.clone()),
        health: Mutex::new(Ok(())),
        settings,
        clients: Clients::new(connections_max, ids, memory.slow_reads.clone()),
        client_warnings: Default::default(),
        pollers: Default::default(),
        peers: RealOnly(None),
        links: Arc::clone(&server.channels.links),
        snapshot_files: SnapshotFiles::default(),
        snapshot_handoff: SharedHandoff::new(server.channels.snapshotter.clone(), &memory),
        auth: auth::start(setup, password)?,
        backups: backups::start(setup)?,
        blocking: blocking::start(),
        client_list: client_list::start(),
        dashboard: dashboard::start(setup),
        disk: disk::start(setup)?,
        faults: Arc::new(faults::Faults::new(&config.raft)),
        feed: feed::start(setup),
        http: http::HttpPort::default(),
        membership: RealOnly(None),
        memory,
        monitor: monitor::start(setup),
        conditions: conditions::start(setup),
        problems: problems::start(),
        pubsub: pubsub::start(setup),
        readiness: readiness::start(setup),
        redelivery: redelivery::start(setup),
        replay: replay::start(None),
        rollback: RealOnly(None),
        scripts: scripts::start(setup),
        sentinel: sentinel::start(),
        stats: stats::start(setup),
        tls: None,
        tracking: tracking::start(setup),
    })
}
