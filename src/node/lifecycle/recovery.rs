//! Rebuilds a server from its data directory: the newest snapshot, then the journal after it.

use std::thread;
use std::time::{Duration, Instant};

use super::options;
use super::progress::Progress;
use crate::config::memory::{MemoryPlan, Pool};
use crate::config::naming::{place, replaces_cluster};
use crate::config::{Reads, ServerConfig};
use crate::kv::budget::{EntryBudget, StateLimits};
use crate::kv::cluster::{ClusterVersion, since};
use crate::kv::restore_index::Backup;
use crate::kv::snapshot::RestoreError;
use crate::kv::{self, StateMachine};
use crate::node::error::ServeError;
use crate::node::ext::membership::founding::FoundingFacts;
use crate::node::ext::replay::Observer;
use crate::node::ext::replay::time::ReplayTime;
use crate::node::ext::replay::watch::ReplayWatch;
use crate::node::ext::rollback;
use crate::node::logging::logger;
use crate::node::services::memory::gauge::Gauge;
use crate::node::services::memory::loading::LoadError;
use crate::node::services::memory::{available, defragmenter, loading};
use crate::node::shared_server::unix_ms;
use crate::raft;
use crate::raft::quorum::Membership;
use crate::raft::types::{Index, ServerId, SnapshotId};
use crate::server::executed::Executed;
use crate::server::{Restart, Server, StoreStats};
use crate::storage::directory::{
    ClockFile, CommittedFile, Conflicts, DIRECTORY_FORMAT_OF_VERSION_6, DataDirectory,
    DirectoryError, FormatMarker, KnownPeers, check_log_end, random_id, read_skipped,
    unreleased_version,
};
use crate::storage::disk::{RealDisk, Throttle, Urgency};
use crate::storage::journal::Journal;
use crate::storage::journal::outline::Outline;
use crate::storage::journal::recovery::{self, Recovered};
use crate::storage::snapshot::{self, SnapshotFile, Snapshots};
use crate::storage::state_file::{self, StateFileError};
use crate::transport::handshake::Identity;

/// How long to wait for a data directory that another process has locked. This is longer than a
/// graceful shutdown takes, so a restart right after SIGTERM succeeds.
const LOCK_TIMEOUT: Duration = Duration::from_millis(5500);

/// The state that the threads will share.
pub struct RecoveredState {
    pub server: Server,
    /// The store as of the beginning of the log in memory. That log is applied once it is known to
    /// be committed.
    pub machine: StateMachine,
    /// What this server presents in a handshake.
    pub identity: Identity,
    /// The peers that it has seen.
    pub known_peers: KnownPeers,
    /// Whether its cluster is still being founded.
    pub founding: FoundingFacts,
    pub snapshot: Option<SnapshotFile<RealDisk>>,
    pub plan: MemoryPlan,
}

/// The open files, which individual threads will own.
pub struct Storage {
    pub log_files: LogFiles,
    pub snapshots: Snapshots<RealDisk>,
    pub replay_watch: ReplayWatch,
}

pub struct LogFiles {
    /// The write-ahead log.
    pub journal: Journal<RealDisk>,
    /// The journal's directory.
    pub disk: RealDisk,
    /// Keeps older binaries from opening a log that they cannot execute.
    pub format: FormatMarker,
    /// Lets the server measure its downtime at the next start.
    pub clock: ClockFile,
    /// Lifts the throttle on writing and removing snapshots, when the disk is nearly full.
    pub snapshot_urgency: Urgency,
}

/// The journal, and what its first reading has found. The entries are still on disk.
struct OpenedJournal {
    journal: Journal<RealDisk>,
    log: Recovered,
    outline: Outline,
    /// The commit index that the previous incarnation has recorded.
    committed: Index,
}

pub fn open_directory(config: &ServerConfig) -> Result<DataDirectory, DirectoryError> {
    wait_for_lock(|| DataDirectory::open(&config.data, &options::expected(config)))
}

/// Repeats `open` for a while if another process has the directory.
pub fn wait_for_lock<T>(open: impl Fn() -> Result<T, DirectoryError>) -> Result<T, DirectoryError> {
    let start = Instant::now();
    let mut is_logged = false;
    loop {
        match open() {
            Err(DirectoryError::Locked { process, .. }) if start.elapsed() < LOCK_TIMEOUT => {
                if !std::mem::replace(&mut is_logged, true) {
                    log::info!("waiting for process={process}, which has the data directory");
                }
                thread::sleep(Duration::from_millis(20));
            }
            result => return result,
        }
    }
}

/// Reads the data directory. This starts a new incarnation of the server.
pub fn recover(
    config: &ServerConfig,
    directory: &DataDirectory,
    progress: &Progress,
) -> Result<(RecoveredState, Storage), ServeError> {
    let _logging = progress.log_periodically();
    rollback::check_may_start(&config.data)?;
    if let Some(origin) = &directory.identity().restored {
        let cluster = &origin.cluster_id;
        let snapshot = origin.snapshot;
        log::info!("restored from cluster={cluster}: the log continues after {snapshot}");
    }
    let snapshot_urgency = Urgency::default();
    let (snapshots, snapshot) = open_snapshots(config, directory, snapshot_urgency.clone())?;

    progress.set_stage("building the state from its snapshot");
    let plan = available::plan(config);
    let mut machine = load_state(config, &plan, snapshot.as_ref())?;

    progress.set_stage("reading the journal");
    let run_id = random_id()?;
    let snapshot_id = snapshot.as_ref().map_or(SnapshotId::NONE, SnapshotFile::id);
    check_log_versions(config, directory, snapshot_id, &machine)?;
    // A crash may have left older snapshots, and on a full disk the journal needs their space.
    if let Some(Err(error)) = snapshot.as_ref().map(|file| snapshots.keep_only(file)) {
        log::error!("cannot remove older snapshots: {error}");
    }
    let opened = open_journal(config, directory, run_id, snapshot_id)?;
    let identity = handshake_identity(config, directory, &opened.log);
    let known_peers = directory.known_peers()?;
    let founding = FoundingFacts::new(directory, &known_peers, Conflicts::open(&config.data)?);

    progress.set_stage("applying the journal");
    let restart = begin_restart(config, &plan, &identity, snapshot.as_ref(), &opened);
    let (mut server, replay_watch) = replay_journal(config, &plan, &opened, restart, &mut machine)?;
    let clock = open_clock(config, directory, &mut server, &machine)?;
    declare_restore(directory, &mut server, &machine);
    log_membership(config, server.raft().membership());
    prepare_server(config, &plan, &mut server, &machine, &identity, &known_peers);

    let disk = directory.journal_disk()?;
    let format = FormatMarker::new(&config.data, directory.identity())?;
    let log_files = LogFiles { journal: opened.journal, disk, format, clock, snapshot_urgency };
    let state = RecoveredState { server, machine, identity, known_peers, founding, snapshot, plan };
    Ok((state, Storage { log_files, snapshots, replay_watch }))
}

fn open_snapshots(
    config: &ServerConfig,
    directory: &DataDirectory,
    urgency: Urgency,
) -> Result<(Snapshots<RealDisk>, Option<SnapshotFile<RealDisk>>), ServeError> {
    let mut options = snapshot::Options::new(config.cluster.clone());
    options.pace = Throttle::Considerate(urgency);
    let (snapshots, found) = Snapshots::open(directory.snapshots_disk()?, options)?;
    for error in &found.damaged {
        log::error!("{error}; trying to recover without it");
    }
    warn_of_unknown_files("snapshots", &found.unrecognised);
    Ok((snapshots, found.newest))
}

fn load_state(
    config: &ServerConfig,
    plan: &MemoryPlan,
    newest: Option<&SnapshotFile<RealDisk>>,
) -> Result<StateMachine, ServeError> {
    let Some(file) = newest else { return Ok(StateMachine::default()) };
    let start = Instant::now();
    let state = loading::load(&Gauge::new(plan.clone()), file).map_err(|error| match error {
        LoadError::File(StateFileError::State {
            source: RestoreError::Encoding { found: found @ 2..6 },
            ..
        }) => ServeError::from(unreleased_version(&config.data, found)),
        error => error.into(),
    })?;
    let id = file.id();
    let keys = file.header().keys;
    let bytes = file.length_bytes();
    log::info!("loaded snapshot={id} keys={keys} bytes={bytes} ms={}", start.elapsed().as_millis());
    Ok(state)
}

/// The log may have passed through an unsupported version on its way to the directory's. Opening
/// the journal writes to it, so this is a dry run. `open_journal` reports any corruption.
fn check_log_versions(
    config: &ServerConfig,
    directory: &DataDirectory,
    snapshot: SnapshotId,
    machine: &StateMachine,
) -> Result<(), DirectoryError> {
    if directory.identity().format < DIRECTORY_FORMAT_OF_VERSION_6
        || machine.cluster().version() >= since::CONTROL_ENTRIES
    {
        return Ok(());
    }
    let disk = directory.journal_disk()?;
    let options = directory.identity().journal_options(0);
    let (log, _) = recovery::outline(&disk, &options, snapshot, &mut |_| {});
    let mut result = Ok(());
    log.read_entries(&disk, options.journal_id, &mut |entry| {
        if result.is_ok() {
            result = state_file::check_log_versions(&config.data, &[entry]);
        }
    })?;
    result
}

fn open_journal(
    config: &ServerConfig,
    directory: &DataDirectory,
    run_id: u64,
    snapshot: SnapshotId,
) -> Result<OpenedJournal, ServeError> {
    let committed = CommittedFile::in_directory(&config.data).read_index();
    let start = Instant::now();
    let mut options = directory.identity().journal_options(run_id);
    options.segment_bytes = config.storage.segment_bytes;
    let (journal, log, outline) =
        recovery::open_if(directory.journal_disk()?, options, snapshot, |last| {
            check_log_end(&config.data, committed, last).map_err(ServeError::from)
        })?;
    logger::set_context(config.id, log.hard_state.current_term.0, b'F');
    if log.report.cut_bytes > 0 {
        log::info!(
            "ignored bytes={} after the last batch: a torn write, or a recycled segment's old data",
            log.report.cut_bytes
        );
    }
    warn_of_unknown_files("journal", &log.report.unrecognised);
    log::info!(
        "recovered term={} vote={:?} snapshot={} entries={} last={} segments={} incarnation={} \
         ms={}",
        log.hard_state.current_term,
        log.hard_state.voted_for.map(|vote| vote.0),
        log.snapshot,
        outline.last().index.0 - snapshot.last.index.0,
        outline.last(),
        log.report.segments,
        log.incarnation,
        start.elapsed().as_millis(),
    );
    match directory.measure_sync_latency() {
        Ok(latency) => log::info!("disk probe sync_micros={}", latency.as_micros()),
        Err(error) => log::warn!("cannot probe the disk: {error}"),
    }
    Ok(OpenedJournal { journal, log, outline, committed })
}

fn handshake_identity(
    config: &ServerConfig,
    directory: &DataDirectory,
    log: &Recovered,
) -> Identity {
    let stored = directory.identity();
    Identity {
        cluster_id: stored.peer_cluster_name(),
        server: ServerId(config.id),
        incarnation: log.incarnation,
        run_id: log.run_id,
        directory: Some(stored.journal_id),
        membership: stored.membership.clone(),
        has_joined: stored.membership.is_empty(),
    }
}

/// Decides which of the journal's entries are applied at once, and which stay in memory.
fn begin_restart(
    config: &ServerConfig,
    plan: &MemoryPlan,
    identity: &Identity,
    newest: Option<&SnapshotFile<RealDisk>>,
    opened: &OpenedJournal,
) -> Restart {
    let membership = match &newest.map_or(&identity.membership, |it| &it.header().membership)[..] {
        [] => Membership::default(), // the server joins an existing cluster
        members => Membership::new(members.iter().copied()),
    };
    let Recovered { hard_state, snapshot, .. } = opened.log;
    let snapshot_bytes = newest.map_or(0, SnapshotFile::length_bytes);
    let recovered = raft::Recovered { hard_state, snapshot, snapshot_bytes, entries: Vec::new() };

    let in_log = |file: CommittedFile| file.read().filter(|entry| opened.outline.contains(*entry));
    let compacted = in_log(CommittedFile::of_compaction(&config.data));
    let committed = in_log(CommittedFile::in_directory(&config.data)).unwrap_or_default();
    let bytes_max = plan.replay_bytes_max().saturating_add(plan.bytes(Pool::Log));
    Restart::new(recovered, membership, compacted).limit_memory(bytes_max, committed.index)
}

/// Passes the journal's entries to `restart`, and builds the server from those that it keeps.
fn replay_journal(
    config: &ServerConfig,
    plan: &MemoryPlan,
    OpenedJournal { journal, log, outline, committed }: &OpenedJournal,
    mut restart: Restart,
    machine: &mut StateMachine,
) -> Result<(Server, ReplayWatch), ServeError> {
    let mut replay_watch = ReplayWatch::start(&config.data, outline.last().index);
    let skipped = read_skipped(&config.data)?;
    let start = Instant::now();
    let mut watch = replay_watch.unless_suspect_is_after(restart.compacted);
    // No client is served yet, so the cache can borrow their memory.
    let cache_bytes = plan.size(Pool::CompiledScripts) + plan.size(Pool::Clients);
    kv::limit_script_cache(cache_bytes.min(crate::config::limits::COMPILED_BYTES_MAX));
    let mut defragment = defragmenter::during_start(Gauge::new(plan.clone()));
    journal.read_entries(outline, &mut |mut entry| {
        if state_file::replace_if_skipped(&skipped, &mut entry) {
            let id = entry.id;
            log::warn!("skipping entry={id}, as an operator has decided: it counts as failed");
        }
        restart.push(entry, machine, Observer { watch: watch.as_deref_mut(), timer: None });
        defragment(machine);
    })?;
    kv::limit_script_cache(0); // the applier runs the scripts from now on
    replay_watch.pause(Index(machine.applied_index()));

    let (options, gateway) = options::server_options(config, plan);
    let id = ServerId(config.id);
    let mut server = restart.finish(|members, recovered| {
        Server::new(id, members, options, gateway, recovered, log.incarnation, log.run_id)
    });
    server.init_log_time(unix_ms());
    if ReplayTime::default().add(start.elapsed(), machine.memory_bytes()) {
        server.request_snapshot();
    }
    server.restore_commit_index(*committed);
    Ok((server, replay_watch))
}

/// Gives the server its settings, and what the other files say.
fn prepare_server(
    config: &ServerConfig,
    plan: &MemoryPlan,
    server: &mut Server,
    machine: &StateMachine,
    identity: &Identity,
    known_peers: &KnownPeers,
) {
    server.support_version(ClusterVersion::LATEST);
    server.set_own_budget(EntryBudget::new(config.limits.entry_time_ms, plan.bytes(Pool::Entry)));
    server.set_own_limits(StateLimits {
        store_bytes: plan.bytes(Pool::Store),
        once_bytes: plan.bytes(Pool::Once),
        tombstone_bytes: plan.bytes(Pool::Tombstones),
    });
    if config.raft.reads == Reads::Lease {
        server.enable_lease_reads();
    }
    server.observe_cluster(machine.cluster());
    known_peers.ids().chain(identity.membership.clone()).for_each(|id| server.report_used_id(id));
    server.observe_store_memory(machine.memory_bytes());
    server.scale_thresholds(options::scaled_thresholds(config));
    let applied = Some((Index(machine.applied_index()), StoreStats::of(machine)));
    server.report_executed(Executed { applied, ..Executed::default() });
    if let Some(directory) = identity.directory {
        server.report_directory(identity.server, directory, true);
    }
}

/// Gives the server its recorded clock offset. A backup comes without one, so a freshly restored
/// server assumes that its wall clock agrees with that of the backup's leader.
fn open_clock(
    config: &ServerConfig,
    directory: &DataDirectory,
    server: &mut Server,
    machine: &StateMachine,
) -> Result<ClockFile, ServeError> {
    let mut file = ClockFile::open(&config.data)?;
    let origin = directory.identity().restored.as_ref();
    let is_fresh = origin.is_some_and(|it| it.snapshot.last == server.raft().log().last());
    let mut offset_ms = file.read();
    if offset_ms.is_none() && is_fresh {
        offset_ms = machine.cluster().time_offset_ms();
        file.record(offset_ms)?;
    }
    if let Some(offset_ms) = offset_ms {
        server.restore_clock_offset(offset_ms);
    }
    Ok(file)
}

/// Tells the server of a restored cluster where that cluster began. The backup's time is used only
/// until the first write, and until then the recovered state is the backup's.
fn declare_restore(directory: &DataDirectory, server: &mut Server, machine: &StateMachine) {
    let identity = directory.identity();
    let Some(origin) = &identity.restored else { return };
    let offset_ms = machine.cluster().time_offset_ms().unwrap_or(0);
    let unix_ms = origin.snapshot.timestamp.0.saturating_add_signed(offset_ms);
    let is_replaced = replaces_cluster(&identity.cluster_id);
    server.set_restored(origin.snapshot.last.index, Backup { unix_ms, is_replaced });
}

fn warn_of_unknown_files(directory: &str, names: &[String]) {
    for name in names {
        log::warn!("the directory {directory:?} holds the unknown file {name:?}: ignoring it");
    }
}

/// The log decides who votes. Differences in `cluster.toml` are only logged: following the file
/// would change the meaning of a majority on one server at a time.
fn log_membership(config: &ServerConfig, members: &Membership) {
    if !members.contains(ServerId(config.id)) {
        log::info!("this server has no vote until the leader has added it");
    }
    if members.is_unknown() {
        return;
    }
    log::info!("the members are {members}");
    let file = config.file.display();
    let has_address = |id: &ServerId| config.members.iter().any(|it| place(it.id) == place(id.0));
    for member in members.servers().filter(|member| !has_address(member)) {
        log::warn!(
            "{member} votes, but {file} has no address for it: add it, or RAFT REMOVE it if it is \
             lost"
        );
    }
    let others = config.members.iter().filter(|it| it.id != config.id).map(|it| ServerId(it.id));
    for other in others.filter(|other| !members.contains(*other)) {
        log::info!(
            "{other} has an address but no vote. Unless it is a read replica, run `raft-server \
             member add {}`, and start it with an empty directory and `serve --join`",
            place(other.0)
        );
    }
}
