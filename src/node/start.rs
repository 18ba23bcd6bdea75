//! Creates the channels and starts the threads.

use std::sync::Arc;
use std::time::Instant;

use crossbeam_channel::Sender;
use parking_lot::Mutex;

use super::client::{ClientIds, Clients, RuntimeSettings};
use super::context::{Node, Setup};
use super::error::{ServeError, ShutdownReason};
use super::ext::{
    auth, backups, blocking, client_list, dashboard, disk, faults, feed, http, membership, memory,
    monitor, problems, pubsub, readiness, redelivery, replay, rollback, scripts, sentinel, stats,
    tracking,
};
use super::lifecycle::descriptors::Budget;
use super::lifecycle::inputs::Inputs;
use super::lifecycle::recovery::{RecoveredState, Storage};
use super::links::Links;
use super::notifier::notifier;
use super::peers::Peers;
use super::shared_server::{Channels, SharedServer};
use super::snapshots::files::SnapshotFiles;
use super::snapshots::handoff::SharedHandoff;
use super::spawner::Spawner;
use super::threads::{applier, client_poller, log_writer, sampler, snapshotter, ticker};
use crate::config::ServerConfig;
use crate::kv::store::Host;

/// What exists before recovery.
pub struct Started {
    pub inputs: Inputs,
    pub budget: Budget,
    pub faults: Arc<faults::Faults>, // ext::faults
    pub http: http::HttpPort,        // ext::http
    pub shutdown: Sender<ShutdownReason>,
}

/// Starts the fixed threads. The acceptors start the threads of each connection later, and
/// discovery starts a sender for each peer.
pub fn start_threads(
    config: &ServerConfig,
    state: RecoveredState,
    storage: Storage,
    Started { inputs, budget, faults, http, shutdown }: Started,
) -> Result<Arc<Node>, ServeError> {
    let RecoveredState { server, machine, identity, known_peers, founding, snapshot, plan } = state;
    let Storage { log_files, snapshots } = storage;
    let threads = &Arc::new(Spawner::new());

    // The channels, and the mutex.
    let (log_writer, writes) = notifier();
    let (applier, batches) = notifier();
    let (snapshotter, snapshot_work) = notifier();
    let links = Arc::new(Links::default());
    let channels = Channels { log_writer, applier, snapshotter, links: links.clone(), shutdown };
    let host = Host { server: config.id, incarnation: identity.incarnation };
    let server = Arc::new(SharedServer::new(server, channels));
    let setup = &Setup { config, plan: &plan, host, server: &server, machine: &machine, threads };

    // The threads.
    let snapshot_urgency = log_files.snapshot_urgency.clone();
    ticker::start(threads)?;
    log_writer::start(setup, log_files, budget.recycled_segments, writes)?;
    threads.spawn_with_stack("applier", applier::STACK_BYTES, move |node| {
        applier::run(node, &batches)
    })?;
    threads.spawn("snapshotter", move |node| snapshotter::run(node, snapshots, &snapshot_work))?;
    threads.spawn("sampler", |node| sampler::run(node))?;
    let poller = config.tuning.fast_paths.then(|| client_poller::prepare(threads)).transpose()?;

    // What they share.
    let peers = Peers::new(config, identity, known_peers, founding, &server, inputs.tls.as_ref());
    let memory = memory::start(setup, snapshot_urgency)?; // ext::memory
    let ids = ClientIds::new(host.server, host.incarnation);
    Ok(threads.release(Node {
        config: config.clone(),
        started: Instant::now(),
        health: Mutex::new(Ok(())),
        settings: RuntimeSettings::new(&machine),
        clients: Clients::new(budget.clients, ids, memory.slow_reads.clone()),
        client_warnings: Default::default(),
        poller,
        snapshot_files: SnapshotFiles::new(snapshot),
        snapshot_handoff: SharedHandoff::new(server.channels.snapshotter.clone(), &memory),

        // ext::*
        auth: auth::start(setup, inputs.password)?,
        backups: backups::start(setup)?,
        blocking: blocking::start(),
        client_list: client_list::start(),
        dashboard: dashboard::start(setup),
        disk: disk::start(setup)?,
        faults,
        feed: feed::start(setup),
        http,
        membership: membership::start(setup, &peers)?,
        monitor: monitor::start(setup),
        problems: problems::start(),
        pubsub: pubsub::start(setup),
        readiness: readiness::start(setup),
        redelivery: redelivery::start(setup),
        replay: replay::start(setup),
        rollback: rollback::start(setup)?,
        scripts: scripts::start(setup),
        sentinel: sentinel::start(),
        stats: stats::start(setup),
        tls: inputs.tls,
        tracking: tracking::start(setup),
        memory,

        server,
        state_machine: Mutex::new(machine),
        peers,
        links,
    }))
}
