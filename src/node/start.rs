//! Creates the channels and starts the threads.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crossbeam_channel::{Sender, bounded, unbounded};
use parking_lot::Mutex;

use super::apply;
use super::client::{ClientIds, Clients, PollQueue};
use super::context::{AppliedState, Node};
use super::error::{ServeError, ShutdownReason};
use super::ext::auth::authenticator::Authenticator;
use super::ext::auth::passwords::file::PasswordFile;
use super::ext::auth::passwords::{default_password, hasher};
use super::ext::auth::{Attempt, Auth};
use super::ext::backups::backup_writer;
use super::ext::backups::log_archiver::LogArchiver;
use super::ext::dashboard::records::Dashboard;
use super::ext::dashboard::sampler;
use super::ext::disk::scrubber;
use super::ext::feed::change_buffer::ChangeBuffer;
use super::ext::membership::discovery::{Discovery, StartSender, thread};
use super::ext::membership::founding::Founding;
use super::ext::memory::budget::MemoryBudget;
use super::ext::memory::{enforcer, reclaimer};
use super::ext::pubsub::publisher::Publisher;
use super::ext::pubsub::{PubSub, reporter};
use super::ext::readiness::Readiness;
use super::ext::redelivery::{Redelivery, settler};
use super::ext::replay::watch::ReplayWatch;
use super::ext::rollback;
use super::ext::tracking::table::SharedTracking;
use super::lifecycle::descriptors::Budget;
use super::lifecycle::inputs::{Inputs, unusable_password};
use super::lifecycle::options;
use super::lifecycle::recovery::{RecoveredState, Storage};
use super::links::Links;
use super::notifier::{Notifier, notifier};
use super::peers::port::PeerPort;
use super::peers::{Peers, peer_tls};
use super::shared_server::{Channels, SharedServer};
use super::snapshots::files::SnapshotFiles;
use super::snapshots::handoff::SharedHandoff;
use super::spawner::spawn;
use super::threads::client_poller::Poller;
use super::threads::log_writer::LogWriter;
use super::threads::peer_acceptor::RunningService;
use super::threads::peer_sender::PeerSender;
use super::threads::segment_worker::SegmentWorker;
use super::threads::snapshotter::Snapshotter;
use super::threads::{applier, client_timer, ticker};
use crate::config::limits::ATTEMPT_QUEUE_MAX;
use crate::config::{ConfigError, Password, Reads, ServerConfig};
use crate::kv::cluster::ClusterVersion;
use crate::kv::store::Host;
use crate::raft::types::Index;
use crate::server::StoreStats;
use crate::server::executed::Executed;
use crate::storage::directory::CommittedFile;
use crate::storage::disk::Throttle;
use crate::transport::tls::TlsCredentials;

/// Maximum number of entries whose garbage waits to be freed. The applier frees any more itself.
const GARBAGE_QUEUE_MAX: usize = 4096;

/// Starts all fixed threads. The acceptors start the threads of each connection later.
pub fn start_threads(
    config: &ServerConfig,
    state: RecoveredState,
    storage: Storage,
    peer_port: &PeerPort,
    budget: Budget,
    Inputs { tls, password, .. }: Inputs,
    shutdown: Sender<ShutdownReason>,
) -> Result<Arc<Node>, ServeError> {
    // The channels.
    let (log_writer, log_writer_wakeups) = notifier();
    let (snapshotter, snapshotter_wakeups) = notifier();
    let (recorder, recorder_wakeups) = notifier();
    let (memory_monitor, memory_wakeups) = notifier();
    let (reset_check, sighups) = notifier();
    let (authenticator, attempts) = bounded(ATTEMPT_QUEUE_MAX);
    let (applier, apply_batches) = notifier();
    let (client_timer, due_work) = unbounded();
    let (reclaimer, garbage) = bounded(GARBAGE_QUEUE_MAX);
    let (discovery, discovery_wakeups) = notifier();
    let (poller, poll_queue) = create_poller(config)?.unzip();
    let links = Arc::default();
    let channels =
        Channels { log_writer, links, applier, snapshotter, reclaimer, discovery, shutdown };

    // The shared state, and what only one thread owns.
    let memory = MemoryBudget::new(options::client_memory_bytes(config), memory_monitor);
    let clients = Clients::new(config.limits.clone(), budget.clients, memory);
    clients.activity().slow_log.configure(&config.log);
    let auth = Arc::new(create_auth(config, &state, password, authenticator, reset_check)?);
    let node =
        Arc::new(build_node(config, state, channels.clone(), poll_queue, clients, tls, auth));
    apply::publish_initial_state(&node);
    let Storage { journal, format, clock, journal_disk, snapshots, snapshot_urgency } = storage;
    let disk_monitor = options::disk_monitor(config, budget.recycled_segments, snapshot_urgency);
    let throttle = Throttle::Considerate(disk_monitor.space_urgency());
    let (segment_worker, segment_tasks) =
        SegmentWorker::new(journal_disk, throttle, channels.log_writer.clone());

    // The threads.
    start_backups(&node)?; // first, so that no entry is compacted before the archiver has seen it
    start(&node, "ticker", move |node| ticker::run(&node, &client_timer, &recorder))?;
    let stop = channels.shutdown.clone();
    start(&node, "commit-recorder", move |it| rollback::run(&it, &recorder_wakeups, &stop))?;
    start(&node, "scrubber", |node| scrubber::run(&node))?;
    start(&node, "client-timer", move |node| client_timer::run(&node, &due_work))?;
    start(&node, "log-writer", move |node| {
        let wakeups = log_writer_wakeups;
        let writer =
            LogWriter { node, wakeups, journal, format, clock, segment_tasks, disk_monitor };
        let Err(error) = writer.run();
        // The main thread may have stopped listening: the disk has reported the failure too.
        drop(channels.shutdown.send(ShutdownReason::Disk(error)));
    })?;
    start(&node, "applier", move |node| applier::run(&node, &apply_batches))?;
    start(&node, "snapshotter", move |node| {
        let (wakeups, log_writer) = (snapshotter_wakeups, channels.log_writer);
        Snapshotter { node, snapshots, wakeups, log_writer }.run();
    })?;
    spawn("reclaimer", move || reclaimer::run(&garbage))?;
    start(&node, "segment-worker", |_| segment_worker.run())?;
    start(&node, "discovery", move |node| thread::run(&node, &discovery_wakeups))?;
    node.discovery.refresh()?; // starts `peer-send-N`
    peer_port.serve_with(RunningService { node: Arc::clone(&node), events: Default::default() });
    start(&node, "client-memory", move |node| enforcer::run(&node, &memory_wakeups))?;
    start(&node, "authenticator", move |node| Authenticator::new(node).run(&attempts))?;
    for number in 1..=hasher::count() {
        start(&node, &format!("password-hasher-{number}"), |node| hasher::run(&node))?;
    }
    start(&node, "default-password", move |node| default_password::run(&node, &sighups))?;
    start(&node, "publisher", |node| Publisher::new(&node).run())?;
    start(&node, "subscription-reporter", |node| reporter::run(&node))?;
    start(&node, "pop-settler", |node| settler::run(&node))?;
    start(&node, "sampler", |node| sampler::run(&node))?;
    if let Some(poller) = poller {
        start(&node, "client-poller", |node| poller.run(&node))?;
    }
    Ok(node)
}

fn start_backups(node: &Arc<Node>) -> Result<(), ServeError> {
    let Some(directory) = node.config.backup.directory.clone() else { return Ok(()) };
    let (backup_writer, wakeups) = notifier();
    if node.config.backup.is_archiving() {
        let archiver = LogArchiver::new(node, &directory, backup_writer.clone());
        start(node, "log-archiver", |node| archiver.run(&node))?;
    }
    start(node, "backup-writer", move |node| {
        let _keeps_the_channel_open = backup_writer;
        backup_writer::run(&node, &directory, &wakeups);
    })
}

fn start(
    node: &Arc<Node>,
    name: &str,
    body: impl FnOnce(Arc<Node>) + Send + 'static,
) -> Result<(), ServeError> {
    let node = Arc::clone(node);
    spawn(name, move || body(node))
}

fn create_poller(config: &ServerConfig) -> Result<Option<(Poller, PollQueue)>, ServeError> {
    let poller = config.tuning.fast_paths.then(Poller::new).transpose();
    poller.map_err(|source| ServeError::System { doing: "creating the poller", source })
}

fn create_auth(
    config: &ServerConfig,
    state: &RecoveredState,
    password: Option<Result<Password, ConfigError>>,
    attempts: Sender<Attempt>,
    reset_check: Notifier,
) -> Result<Auth, ServeError> {
    let recovered = state.server.recovered_users(&state.state_machine);
    let password_file = PasswordFile::new(password, &recovered.users).map_err(unusable_password)?;
    let timeout = Duration::from_millis(config.auth.timeout_ms);
    Ok(Auth::new(recovered, password_file, timeout, attempts, reset_check))
}

fn build_node(
    config: &ServerConfig,
    state: RecoveredState,
    channels: Channels,
    poller: Option<PollQueue>,
    mut clients: Clients,
    tls: Option<Arc<TlsCredentials>>,
    auth: Arc<Auth>,
) -> Node {
    let RecoveredState {
        mut server,
        state_machine,
        identity,
        known_peers,
        founding,
        snapshot,
        faults,
    } = state;
    server.support_version(ClusterVersion::LATEST);
    server.set_own_budget(options::entry_budget(config));
    if config.raft.reads == Reads::Lease {
        server.enable_lease_reads();
    }
    server.observe_cluster(state_machine.cluster());
    clients.version().raise(state_machine.cluster().version());
    clients.redelivery = Arc::new(Redelivery::new(config.redis.redeliver_pops, &server));
    known_peers.ids().chain(identity.membership.clone()).for_each(|id| server.report_used_id(id));
    server.observe_store_memory(state_machine.memory_bytes());
    let applied = Some((Index(state_machine.applied_index()), StoreStats::of(&state_machine)));
    server.report_executed(Executed { applied, ..Executed::default() });
    if let Some(directory) = identity.directory {
        server.report_directory(identity.server, directory, true);
    }
    let host = Host { server: identity.server.0, incarnation: server.gateway().incarnation() };
    let clients = clients.with_ids(ClientIds::new(host.server, host.incarnation));
    let pubsub = PubSub::new(host, &state_machine);
    let (links, read_again) = (Arc::clone(&channels.links), channels.discovery.clone());
    let snapshot_handoff =
        SharedHandoff::new(channels.snapshotter.clone(), channels.reclaimer.clone());
    let replay_watch = Some(ReplayWatch::start(&config.data, server.raft().log()));
    let server = Arc::new(SharedServer::new(server, channels));
    let founding = Founding::new(founding, Arc::clone(&server));
    let peer_tls = peer_tls(config, tls.as_ref());
    let peers = Arc::new(Peers::new(
        config,
        identity,
        known_peers,
        founding,
        server.clone(),
        links.clone(),
        peer_tls,
    ));
    let snapshot_files = Arc::new(SnapshotFiles::default());
    snapshot.into_iter().for_each(|file| snapshot_files.add(file));
    let start_sender = sender_starter(&server, &links, &peers, &snapshot_files);
    let discovery = Discovery::new(
        config,
        server.clone(),
        links.clone(),
        peers.clone(),
        start_sender,
        read_again,
    );
    Node {
        config: config.clone(),
        started: Instant::now(),
        tls,
        auth,
        dashboard: Dashboard::new(Arc::clone(server.timeline())),
        server,
        readiness: Readiness::new(&config.raft),
        changes: ChangeBuffer::new(state_machine.visible_index(), config.limits.feed_history_bytes),
        expired_keys: Default::default(),
        key_counts: Default::default(),
        applied: Mutex::new(AppliedState {
            expirations: state_machine.expirations(),
            machine: state_machine,
            has_recovered_users: true,
            replay_watch,
        }),
        tracking: SharedTracking::new(clients.memory().limit_bytes()),
        clients: clients.with_cluster_mode(config.redis.cluster_mode).with_pubsub(&pubsub.status),
        pubsub,
        waiters: Default::default(),
        master_watch: Mutex::default(),
        poller: poller.map(Arc::new),
        peers,
        links,
        discovery,
        committed: Mutex::new(CommittedFile::in_directory(&config.data)),
        scrub: Default::default(),
        snapshot_files,
        snapshot_handoff,
        backups: Default::default(),
        backup_stats: Default::default(),
        archive: Default::default(),
        replay_time: Default::default(),
        faults,
        client_warnings: Default::default(),
    }
}

/// How discovery starts a peer's sender, now or when a server joins.
fn sender_starter(
    server: &Arc<SharedServer>,
    links: &Arc<Links>,
    peers: &Arc<Peers>,
    snapshot_files: &Arc<SnapshotFiles>,
) -> StartSender {
    let shared = (server.clone(), links.clone(), peers.clone(), snapshot_files.clone());
    Box::new(move |peer, link, send, redial| {
        let (server, links, peers, snapshot_files) = shared.clone();
        let sender = PeerSender { server, links, link, peers, snapshot_files, peer, send, redial };
        spawn(&format!("peer-send-{}", peer.0), move || sender.run())
    })
}
