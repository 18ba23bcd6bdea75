//! Bringing a server up, thread by thread, and down again.

use std::io;
use std::mem::ManuallyDrop;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use crossbeam_channel::{Sender, bounded};
use parking_lot::Mutex;

use crate::config::{Effective, Limits, Member, Storage};
use crate::gateway::{self, Answered};
use crate::kv::StateMachine;
use crate::limits::{self, TICK_MS};
use crate::observe::events::log_event;
use crate::observe::logger::{self, Logger};
use crate::raft::event::Event;
use crate::raft::quorum::Membership;
use crate::raft::types::ServerId;
use crate::raft::{self, Recovered};
use crate::server::Server;
use crate::server::divergence::{Difference, StateHash};
use crate::state_file;
use crate::storage::disk::RealDisk;
use crate::storage::identity::{DataDirectory, DirectoryError, Expected, random_number};
use crate::storage::journal::Journal;
use crate::storage::pace::{Hurry, Pace};
use crate::storage::recovery;
use crate::storage::snapshot::{self, SnapshotFile, Snapshots};
use crate::transport::hello::Identity;
use crate::transport::listener::{Listener, ListenerCloser};

use super::admin::Admins;
use super::applier::{Applier, Mailbox};
use super::backup::Backups;
use super::caretaker::{self, caretaker};
use super::client::Clients;
use super::connections::Connections;
use super::crowd::crowd;
use super::descriptors::Shares;
use super::doorbell::doorbell;
use super::ending::{self, Diverged, Ending, LAST_WORDS_MAX, Patience, ServeError};
use super::faults::Faults;
use super::history::History;
use super::insight::Insights;
use super::introductions::Introductions;
use super::links::Links;
use super::lobby::Lobby;
use super::log_writer::LogWriter;
use super::monitor::{Deliver, Monitor, Workers};
use super::peer_receiver::{PeerReceivers, Strangers};
use super::peers::Peers;
use super::progress::{Doing, Progress};
use super::repeats::Repeats;
use super::snapshot_files::SnapshotFiles;
use super::snapshotter::{SharedShelf, Snapshotter};
use super::space::Keeper;
use super::ticker;
use super::tray::Tray;

/// Unless the configuration says otherwise, keys and values may take the memory divided by this.
/// They are there twice while a snapshot is installed, or while one is written and all is
/// overwritten; and the log takes some hundred MiB.
const STORE_MEMORY_PART: u64 = 3;

/// File descriptors are kept for so many servers that join before the next start.
const NEWCOMERS_MAX: usize = 2;

/// How long we wait for a data directory that another process has: more than a server takes to
/// stop.
const LOCKED_MAX: Duration = Duration::from_millis(5500);

/// Runs the server until it is told to stop (`Ok`) or cannot go on. Call it once in a process. Its
/// last log line says why it ends.
pub fn serve(config: &Effective) -> Result<(), ServeError> {
    let logger = start_logger()?;
    let ended = run(config, &logger);
    match &ended {
        Ok(()) => log::info!("stopped"),
        Err(reason) => log::error!("{reason}"),
    }
    logger.flush(LAST_WORDS_MAX);
    ended
}

fn run(config: &Effective, logger: &Logger) -> Result<(), ServeError> {
    let id = ServerId(config.id);
    logger::set_context(config.id, 0, b'F');
    log::info!(
        "raft-server version={} config={} data={} cluster={} server={id}",
        env!("CARGO_PKG_VERSION"),
        config.file.display(),
        config.data.display(),
        config.cluster,
    );
    ending::end_on_panic(logger.clone());
    let is_starting = Arc::new(AtomicBool::new(true));
    let (endings_sender, endings) = ending::endings(logger.clone(), Arc::clone(&is_starting))?;
    // Never closed: as long as any thread may write to the journal, the directory stays locked.
    let directory = ManuallyDrop::new(open_directory(config)?);
    // Addresses before the journal: a start that cannot listen is no new incarnation.
    let client_listener = Listener::bind(&config.client_listen)?;
    let peer_listener = Listener::bind(&config.peer_listen)?;
    announce("client", &config.client_listen, &client_listener)?;
    announce("peer", &config.peer_listen, &peer_listener)?;
    if let Some(origin) = &directory.identity().restored {
        log::info!(
            "begun with the data of cluster={}: the log goes on after {}",
            origin.cluster_id,
            origin.snapshot
        );
    }

    let (since, doing) = (Instant::now(), Doing::new("verifying the newest snapshot"));
    let lobby = Lobby::new(since, doing.clone());
    let stop_accepting = receive_clients(&lobby, client_listener)?;
    let opened = open_storage(config, &directory, &Progress::new(since, doing))?;
    match directory.time_a_sync() {
        Ok(took) => log::info!("disk probe sync_micros={}", took.as_micros()),
        Err(error) => log::warn!("the disk could not be probed: {error}"),
    }
    is_starting.store(false, Ordering::Release);
    let running = Running::start(config, &directory, opened, endings_sender)?;
    running.listen(config, &lobby, peer_listener)?;
    let ended = endings.recv().expect("the signals thread holds a sender for ever");
    match ended {
        Ending::Signal(signal) => {
            log::info!("signal={signal}: stops accepting, answers what can be answered");
            stop_accepting.close();
            running.faults.stop();
            let until = Instant::now() + ending::STOP_MAX;
            match ending::hand_over(&running.monitor, &endings, until)? {
                Patience::Some => {
                    ending::drain(&running.monitor, &running.connections, &endings, until)
                }
                Patience::None => Ok(()),
            }
        }
        Ending::Disk(error) => Err(error.into()),
        Ending::Diverged(how) => Err(how.into()),
    }
}

/// What a server found on its disk.
struct Opened {
    journal: Journal<RealDisk>,
    recovered: Recovered,
    incarnation: u64,
    run_id: u64,
    /// The state at the snapshot that `recovered` begins with; empty without one.
    state: StateMachine,
    snapshots: Snapshots<RealDisk>,
    /// Lets snapshots be written and removed without rests.
    hurry: Hurry,
    /// The newest snapshot.
    newest: Option<SnapshotFile<RealDisk>>,
}

/// Begins to accept clients, which wait in the lobby. The returned closer ends that.
fn receive_clients(lobby: &Arc<Lobby>, listener: Listener) -> Result<ListenerCloser, ServeError> {
    let closer = listener.closer();
    let (accepting, attending) = (Arc::clone(lobby), Arc::clone(lobby));
    spawn("client-accept", move || accepting.accept(listener))?;
    spawn("lobby", move || attending.attend())?;
    Ok(closer)
}

/// Waits while the directory is locked: a server that was told to stop and is started again at once
/// may take its time to stop.
fn open_directory(config: &Effective) -> Result<DataDirectory, DirectoryError> {
    let (since, expected) = (Instant::now(), expected(config));
    let mut is_told = false;
    loop {
        match DataDirectory::open(&config.data, &expected) {
            Err(DirectoryError::Locked { process, .. }) if since.elapsed() < LOCKED_MAX => {
                if !is_told {
                    log::info!("waiting for process={process}, which has the data directory");
                }
                is_told = true;
                thread::sleep(Duration::from_millis(20));
            }
            opened => return opened,
        }
    }
}

fn open_storage(
    config: &Effective,
    directory: &DataDirectory,
    progress: &Progress,
) -> Result<Opened, ServeError> {
    let mut options = snapshot::Options::new(config.cluster.clone());
    let hurry = Hurry::default();
    options.pace = Pace::Considerate(hurry.clone());
    let (snapshots, found) = Snapshots::open(directory.snapshots_disk()?, options)?;
    for error in &found.damaged {
        log::error!("{error}; trying to do without it");
    }
    warn_of_strangers("snapshots", &found.unrecognised);
    progress.stage("building the state from its snapshot");
    let state = load_state(found.newest.as_ref())?;
    // The newest snapshot is whole, so it replaces older ones. The server may have ended before it
    // removed them, and on a full disk the journal may need their room to be opened.
    if let Some(Err(error)) = found.newest.as_ref().map(|newest| snapshots.keep_only(newest)) {
        log::error!("older snapshots stay: {error}");
    }
    progress.stage("reading the journal");
    let since = Instant::now();
    let run_id = random_number()?;
    let mut options = directory.identity().journal_options(run_id);
    options.segment_bytes = config.storage.segment_bytes;
    let (journal, recovered) = recovery::open(directory.journal_disk()?, options, found.id())?;
    logger::set_context(config.id, recovered.hard_state.current_term.0, b'F');
    let report = &recovered.report;
    if report.cut_bytes > 0 {
        log::info!(
            "ignored bytes={} behind the last batch: of a write that a crash interrupted, or from \
             before the segment was used again",
            report.cut_bytes
        );
    }
    warn_of_strangers("journal", &report.unrecognised);
    log::info!(
        "recovered term={} vote={:?} snapshot={} entries={} last={} segments={} incarnation={} \
         ms={}",
        recovered.hard_state.current_term,
        recovered.hard_state.voted_for.map(|vote| vote.0),
        recovered.snapshot,
        recovered.entries.len(),
        recovered.entries.last().map_or(recovered.snapshot.last, |entry| entry.id),
        report.segments,
        recovered.incarnation,
        since.elapsed().as_millis(),
    );
    let incarnation = recovered.incarnation;
    let recovered = Recovered {
        hard_state: recovered.hard_state,
        snapshot: recovered.snapshot,
        snapshot_bytes: found.newest.as_ref().map_or(0, SnapshotFile::length_bytes),
        entries: recovered.entries,
    };
    let newest = found.newest;
    Ok(Opened { journal, recovered, incarnation, run_id, state, snapshots, hurry, newest })
}

fn load_state(newest: Option<&SnapshotFile<RealDisk>>) -> Result<StateMachine, ServeError> {
    let Some(file) = newest else { return Ok(StateMachine::default()) };
    let since = Instant::now();
    let state = state_file::load(file)?;
    log::info!(
        "loaded snapshot={} keys={} bytes={} ms={}",
        file.id(),
        file.header().keys,
        file.length_bytes(),
        since.elapsed().as_millis(),
    );
    Ok(state)
}

fn warn_of_strangers(directory: &str, names: &[String]) {
    for name in names {
        log::warn!("the directory {directory:?} holds {name:?}, which is not ours: left alone");
    }
}

/// A server whose threads are at work.
struct Running {
    monitor: Arc<Monitor>,
    connections: Arc<Connections>,
    introductions: Arc<Introductions>,
    history: Arc<History>,
    files: Arc<SnapshotFiles>,
    shares: Shares,
    faults: Arc<Faults>,
}

impl Running {
    /// Starts the threads that need no listener.
    fn start(
        config: &Effective,
        directory: &DataDirectory,
        opened: Opened,
        endings: Sender<Ending>,
    ) -> Result<Running, ServeError> {
        let Opened { journal, recovered, incarnation, run_id, state, snapshots, hurry, newest } =
            opened;
        let id = ServerId(config.id);
        let members = match &newest {
            Some(snapshot) => snapshot.header().membership.clone(),
            None => directory.identity().membership.clone(),
        };
        let membership = match members.is_empty() {
            true => Membership::default(),
            false => Membership::new(members),
        };
        let peers = Arc::new(Peers::new(
            Identity {
                cluster_id: directory.identity().name_among_peers(),
                server: id,
                incarnation,
                run_id,
                directory: Some(directory.identity().journal_id),
                membership: directory.identity().membership.clone(),
                has_joined: directory.identity().membership.is_empty(),
            },
            directory.peers_met()?,
        ));
        let (log_writer_button, log_writer_bell) = doorbell();
        let (snapshotter_button, snapshotter_bell) = doorbell();
        let files = Arc::new(SnapshotFiles::default());
        newest.into_iter().for_each(|file| files.add(file));
        let links = Arc::new(Links::new(Arc::clone(&files)));
        let peers_max = config.members.len() - 1 + NEWCOMERS_MAX;
        let shares = Shares::new(config.limits.connections, peers_max);
        let connections = Arc::new(Connections::new(shares.clients));
        let deliveries = Arc::new(Deliveries {
            id,
            connections: Arc::clone(&connections),
            endings: endings.clone(),
        });
        // Without room: it takes answers only while the thread waits for some.
        let (replier, replies) = bounded(0);
        let deliver = Arc::clone(&deliveries);
        spawn("replier", move || replies.iter().for_each(|answers| deliver.answers(answers)))?;
        let monitor = Arc::new(Monitor::new(
            server(config, membership, recovered, incarnation, run_id),
            Duration::from_millis(TICK_MS),
            Workers {
                log_writer: log_writer_button.clone(),
                applier: Mailbox::default(),
                replier,
                tray: Tray::new(thread::available_parallelism().map_or(usize::MAX, usize::from)),
                snapshotter: snapshotter_button.clone(),
            },
            Arc::clone(&links),
            deliveries,
        ));
        let (callers, called) = bounded(config.members.len());
        let introductions = Arc::new(Introductions {
            monitor: Arc::clone(&monitor),
            links: Arc::clone(&links),
            peers: Arc::clone(&peers),
            file: config.file.clone(),
            cluster: config.cluster.clone(),
            looking: Mutex::default(),
            repeats: Repeats::default(),
            callers,
        });
        let looking = Arc::clone(&introductions);
        spawn("introductions", move || looking.run(&called))?;
        let history =
            Arc::new(History::new(state.applied_index(), config.limits.feed_history_bytes));
        let faults = Arc::new(Faults::default());
        let running =
            Running { monitor, connections, introductions, history, files, shares, faults };

        let keeper = keeper(config, shares.ready_segments, hurry);
        let pace = Pace::Considerate(keeper.shortage());
        let disk = directory.journal_disk()?;
        let (caretaker, tools) = caretaker(disk, pace, log_writer_button.clone());
        spawn("caretaker", move || caretaker::run(&tools))?;
        let log_writer = LogWriter {
            monitor: Arc::clone(&running.monitor),
            bell: log_writer_bell,
            journal,
            caretaker,
            keeper,
            faults: Arc::clone(&running.faults),
        };
        spawn("log-writer", move || {
            endings.send(Ending::Disk(log_writer.run())).expect("main waits for it");
        })?;
        let shelf = SharedShelf::new(snapshotter_button);
        let history = Arc::clone(&running.history);
        let applier = Applier::new(state, history, config.limits.reply_bytes, shelf.clone());
        running.start_applier(applier)?;
        let snapshotter = Snapshotter {
            monitor: Arc::clone(&running.monitor),
            shelf,
            snapshots,
            files: Arc::clone(&running.files),
            bell: snapshotter_bell,
            log_writer: log_writer_button,
            cluster_id: config.cluster.clone(),
        };
        spawn("snapshotter", move || snapshotter.run())?;
        for member in config.members.iter().filter(|member| member.id != config.id) {
            running.introductions.introduce(member.clone())?;
        }
        tell_who_votes(config, &running.monitor.look(|server| server.raft().membership().clone()));
        let monitor = Arc::clone(&running.monitor);
        spawn("ticker", move || ticker::run(&monitor))?;
        Ok(running)
    }

    fn start_applier(&self, applier: Applier) -> Result<(), ServeError> {
        let monitor = Arc::clone(&self.monitor);
        spawn("applier", move || {
            monitor.apply(Box::new(applier));
            monitor.apply_what_is_left();
        })
    }

    /// Starts to accept peers, and lets clients in.
    fn listen(
        &self,
        config: &Effective,
        lobby: &Lobby,
        peer_listener: Listener,
    ) -> Result<(), ServeError> {
        let crowd_error =
            |source| ServeError::System { doing: "preparing to wait for clients", source };
        let (door, crowd) = crowd().map_err(crowd_error)?;
        let door = Arc::new(door);
        let receivers = Arc::new(PeerReceivers {
            monitor: Arc::clone(&self.monitor),
            links: Arc::clone(&self.introductions.links),
            peers: Arc::clone(&self.introductions.peers),
            introductions: Arc::clone(&self.introductions),
            strangers: Strangers::new(self.shares.strangers),
            heartbeat: Duration::from_millis(config.raft.heartbeat_ms),
            door: Arc::clone(&door),
            faults: Arc::clone(&self.faults),
            repeats: Repeats::default(),
        });
        spawn("peer-accept", move || receivers.accept(peer_listener))?;

        let clients = Arc::new(Clients {
            monitor: Arc::clone(&self.monitor),
            connections: Arc::clone(&self.connections),
            limits: Arc::new(config.limits.clone()),
            scripts: Arc::default(),
            history: Arc::clone(&self.history),
            insights: Insights {
                monitor: Arc::clone(&self.monitor),
                connections: Arc::clone(&self.connections),
                config: config.clone(),
                faults: Arc::clone(&self.faults),
                started: Instant::now(),
                run_id: self.introductions.peers.ours().run_id,
            },
            admins: Admins {
                monitor: Arc::clone(&self.monitor),
                ours: config.member().clone(),
                introductions: Arc::clone(&self.introductions),
                faults: config.teaching.faults.then(|| Arc::clone(&self.faults)),
                backups: Backups::new(Arc::clone(&self.monitor), Arc::clone(&self.files)),
            },
            refusals: Repeats::default(),
        });
        let readers = Arc::clone(&clients);
        spawn("client-read", move || crowd.run(&readers))?;
        lobby.open(Box::new(move |socket, peer| clients.let_in(socket, peer, &door)));
        Ok(())
    }
}

/// Takes what the monitor delivers.
struct Deliveries {
    id: ServerId,
    connections: Arc<Connections>,
    endings: Sender<Ending>,
}

impl Deliver for Deliveries {
    fn answers(&self, answers: Vec<Answered>) {
        self.connections.deliver(answers);
    }

    fn events(&self, events: Vec<Event>) {
        for event in events {
            log_event(self.id, &event);
        }
    }

    fn difference(&self, difference: Difference) {
        match difference {
            Difference::Ours { at: StateHash { index, hash: ours }, theirs } => {
                let how = Diverged { index, ours, theirs };
                log::error!("{how}");
                let _another_reason_came_first = self.endings.try_send(Ending::Diverged(how));
            }
            Difference::Theirs { server, at: StateHash { index, hash }, theirs } => log::error!(
                "the state of {server} is not ours: at index {index} its hash is {theirs:016x}, \
                 ours {hash:016x}; a third server would tell who is wrong"
            ),
        }
    }
}

fn server(
    config: &Effective,
    membership: Membership,
    recovered: Recovered,
    incarnation: u64,
    seed: u64,
) -> Server {
    let ticks = |ms: u64| u32::try_from(ms.div_ceil(TICK_MS)).expect("the configuration is sane");
    let Limits { request_deadline_ms, gateway_bytes, uncommitted_bytes, .. } = config.limits;
    let memory_bytes = memory_bytes(config);
    let raft_options = raft::Options {
        heartbeat_ticks: ticks(config.raft.heartbeat_ms),
        election_min_ticks: ticks(config.raft.election_ms[0]),
        election_max_ticks: ticks(config.raft.election_ms[1]),
        append_bytes_max: limits::APPEND_BYTES_MAX,
        window_bytes_max: limits::WINDOW_BYTES_MAX,
        quick_commits: limits::QUICK_COMMITS,
        backlog_bytes_max: uncommitted_bytes,
        snapshots: snapshot_options(&config.storage, memory_bytes),
    };
    let gateway_options = gateway::Options {
        pending_bytes_max: gateway_bytes,
        deadline_ticks: request_deadline_ms.div_ceil(TICK_MS),
        resend_ticks: config.raft.election_ms[1].div_ceil(TICK_MS),
        backoff_ticks: 2,
        forward_bytes_max: limits::FORWARD_BYTES_MAX,
        store_bytes_max: store_bytes_max(&config.limits, memory_bytes),
    };
    let id = ServerId(config.id);
    let mut server =
        Server::new(id, membership, raft_options, gateway_options, recovered, incarnation, seed);
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    server.begin_log_time(u64::try_from(since_epoch.as_millis()).unwrap_or_default());
    server
}

/// Memory that keys and values may take, in bytes.
fn store_bytes_max(limits: &Limits, memory_bytes: u64) -> u64 {
    if limits.store_bytes > memory_bytes {
        log::warn!("limits.store_bytes is {}, and there is less memory", limits.store_bytes);
    }
    match (limits.store_bytes, memory_bytes) {
        (0, u64::MAX) => u64::MAX,
        (0, bytes) => bytes / STORE_MEMORY_PART,
        (said, _) => said,
    }
}

/// The memory of this machine, or of our container if that has less; `u64::MAX` if the system does
/// not tell. Servers whose peer addresses have the same host share it.
fn memory_bytes(config: &Effective) -> u64 {
    let host = |member: &Member| member.peer.rsplit_once(':').map(|(host, _)| host.to_owned());
    let ours = config.members.iter().find(|member| member.id == config.id).and_then(host);
    let here = config.members.iter().filter(|member| host(member) == ours).count() as u64;
    let mut system = sysinfo::System::new();
    system.refresh_memory();
    if system.total_memory() == 0 {
        return u64::MAX; // and no container can be asked for
    }
    let container = system.cgroup_limits().map_or(u64::MAX, |limits| limits.total_memory);
    system.total_memory().min(container) / here
}

/// The keeper of the data directory's space.
fn keeper(config: &Effective, ready_max: usize, hurry: Hurry) -> Keeper {
    let Storage { quota_bytes, segment_bytes, .. } = config.storage;
    let request_bytes = config.limits.request_bytes.max(config.limits.transaction_bytes) as u64;
    // An entry is at most a quarter larger than its request.
    let entry_bytes_max = request_bytes + request_bytes / 4;
    Keeper::new(&config.data, quota_bytes, segment_bytes, entry_bytes_max, ready_max, hurry)
}

/// When snapshots are taken, and how much of the log memory keeps. A start reads all of the log
/// after its snapshot, so in a small container the log must be shorter than the settings say.
fn snapshot_options(storage: &Storage, memory_bytes: u64) -> raft::SnapshotOptions {
    let tail_bytes = storage.log_tail_bytes.min(memory_bytes / 32);
    raft::SnapshotOptions {
        log_bytes_max: storage.log_bytes_max().min(memory_bytes / 16),
        log_entries_max: storage.snapshot_entries,
        age_ticks_max: storage.snapshot_age_s.saturating_mul(1000) / TICK_MS,
        retry_ticks: limits::SNAPSHOT_RETRY_MS / TICK_MS,
        tail_bytes,
        // A feed rests for some milliseconds, and must find what came meanwhile.
        settled_tail_bytes: tail_bytes.max(limits::SETTLED_TAIL_BYTES_MIN),
        forget_entries_max: limits::FORGOTTEN_ENTRIES_MAX,
        catch_up_bytes_max: limits::LOG_CATCH_UP_BYTES_MAX.min(memory_bytes / 8),
        chunk_bytes: limits::SNAPSHOT_CHUNK_BYTES,
        window_bytes_max: limits::SNAPSHOT_WINDOW_BYTES_MAX,
    }
}

/// What the configuration says of the data directory's owner.
pub fn expected(config: &Effective) -> Expected {
    Expected {
        cluster_id: config.cluster.clone(),
        server_id: ServerId(config.id),
        membership: members(config),
    }
}

/// The servers that the file names, in order.
fn members(config: &Effective) -> Vec<ServerId> {
    let mut members: Vec<ServerId> = config.members.iter().map(|it| ServerId(it.id)).collect();
    members.sort_unstable();
    members
}

/// The log says which servers vote. If the file names others, the difference is logged, and the
/// file not obeyed: it would change what a majority is, on one server at a time.
fn tell_who_votes(config: &Effective, members: &Membership) {
    if !members.contains(ServerId(config.id)) {
        log::warn!("this server has no vote: RAFT ADD {} at the leader lets it join", config.id);
    }
    if members.is_unknown() {
        return; // the log will tell
    }
    log::info!("the members are {members}");
    let (file, named) = (config.file.display(), self::members(config));
    for member in members.servers().filter(|member| !named.contains(member)) {
        log::warn!(
            "{member} votes, and {file} does not say where it is: add it; or RAFT REMOVE it, if it \
             is lost"
        );
    }
    let others = named.iter().filter(|other| other.0 != config.id && !members.contains(**other));
    for other in others {
        log::info!("{file} names {other}, which has no vote: RAFT ADD lets it join");
    }
}

/// Logs where we listen. Warns if other hosts can reach it, as there is no authentication yet; or
/// if a name leads only to this host: many systems give a host's own name a loopback address.
fn announce(name: &str, configured: &str, listener: &Listener) -> Result<(), ServeError> {
    let address: SocketAddr = listener
        .local_address()
        .map_err(|source| ServeError::System { doing: "asking where we listen", source })?;
    log::info!("listens for {name}s address={address}");
    let ip: IpAddr = address.ip();
    let host = configured.rsplit_once(':').map_or(configured, |(host, _)| host);
    let is_address = host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
    let means_loopback = is_address || host.to_ascii_lowercase().contains("localhost");
    if ip.is_loopback() && !means_loopback {
        let any = if ip.is_ipv6() { "[::]" } else { "0.0.0.0" };
        log::warn!(
            "{host} is {ip} on this host, so other hosts cannot reach {address}: if they should, \
             set {name}_listen to \"{any}:{}\"",
            address.port()
        );
    }
    if !ip.is_loopback() {
        log::warn!(
            "{address} can be reached from other hosts and there is no authentication: let a \
             firewall admit only those who may read and write everything"
        );
    }
    Ok(())
}

fn start_logger() -> Result<Logger, ServeError> {
    let logger = logger::install().map_err(|error| ServeError::System {
        doing: "installing the logger",
        source: io::Error::other(error),
    })?;
    let writer = logger.clone();
    spawn("logger", move || writer.run())?;
    Ok(logger)
}

/// Starts a thread.
pub fn spawn(name: &str, body: impl FnOnce() + Send + 'static) -> Result<(), ServeError> {
    let started = thread::Builder::new().name(name.to_owned()).spawn(body);
    started.map(drop).map_err(|source| ServeError::System { doing: "starting a thread", source })
}
