//! Takes the [scheduled backups](crate::node::ext::backups).
//!
//! As with `raft-server backup`, a linearizable read gives the index that the snapshot must reach.
//! So a backup holds every write that was acknowledged before it began, and a server that is behind
//! or cut off writes none.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::Relaxed;
use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use super::space::{self, Volume};
use super::{BackupDirectory, last_backups, log_archiver};
use crate::node::context::Node;
use crate::node::ext::redelivery::settler;
use crate::node::notifier::Wakeups;
use crate::node::snapshots::files::NoSnapshot;
use crate::raft::types::Index;
use crate::server::gateway::answer::Answer;
use crate::server::{Server, Unhealthy};
use crate::storage::archive::place::{Place, Scope};
use crate::storage::disk::RealDisk;
use crate::storage::snapshot::{Reader, SnapshotFile};

/// How long a scheduled backup waits for a linearizable read before it counts as failed. Elections
/// and most starts take less.
const BACKUP_READ_WAIT_S_MAX: u64 = 30;

/// How long it waits for its snapshot. The disk may have hung.
const BACKUP_SNAPSHOT_WAIT_S_MAX: u64 = 3600;

/// The delay after a failure. It doubles each time, but never exceeds the interval of the backups.
const BACKUP_RETRY_S: std::ops::RangeInclusive<u64> = 1..=300;

/// How often to check whether the server can make a read.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The longest sleep without a look at the wall clock, which may be set.
const SLEEP_MAX: Duration = Duration::from_secs(60);

/// How often to look for backups that have vanished.
const RECHECK_S: u64 = 5;

/// The shortest time between two backups that are taken early, because of gaps in the archive.
const EARLY_BACKUP_INTERVAL_S: u64 = 10;

/// What a file system may need for a backup beyond its length.
const BACKUP_OVERHEAD_BYTES: u64 = 64 << 10;

/// How the newest backup relates to this server's log.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Relation {
    /// The archived log continues it, or no log is archived.
    Continued,
    /// The archive has a gap after it.
    BeforeGap,
    /// It is of a lost cluster with the same id, and has this index.
    Foreign(Index),
}

/// No failure ends it. `wakeups` reports each gap in the archive.
pub fn run(node: &Node, path: &Path, wakeups: &Wakeups) {
    let directory = BackupDirectory::new(path, &node.config.cluster, node.config.id);
    let mut retry_s = *BACKUP_RETRY_S.start();
    let mut early_backup_unix_s = 0;
    loop {
        match back_up_if_due(node, &directory, &mut early_backup_unix_s) {
            Ok(due_unix_s) => {
                retry_s = *BACKUP_RETRY_S.start();
                *node.backups.error.lock() = None;
                let has_vanished = node.backups.have_vanished.load(Relaxed);
                let recheck_unix_s = has_vanished.then(|| unix_time().as_secs() + RECHECK_S);
                sleep_until(due_unix_s.min(recheck_unix_s.unwrap_or(u64::MAX)), wakeups);
            }
            Err(_) if node.server.read(Server::health) == Err(Unhealthy::Stopping) => return,
            Err(error) => {
                node.backups.failures.fetch_add(1, Relaxed);
                *node.backups.error.lock() = Some(error.to_string());
                thread::sleep(Duration::from_secs(retry_s));
                retry_s =
                    (2 * retry_s).min(*BACKUP_RETRY_S.end()).min(node.config.backup.interval_s);
            }
        }
    }
}

/// Returns when to call it again, in Unix time. `early_unix_s` is the time of the last backup that
/// a gap has caused.
fn back_up_if_due(
    node: &Node,
    directory: &BackupDirectory,
    early_unix_s: &mut u64,
) -> io::Result<u64> {
    let listed_unix_s = unix_time().as_secs();
    let place = read_backups(node, directory, listed_unix_s)?;
    // A date in the future must not suspend the backups until it has come.
    let mut dates = place.backups.iter().map(|backup| backup.name.unix_s);
    let last_unix_s = dates.rfind(|unix_s| *unix_s <= listed_unix_s);
    if let Some(unix_s) = last_unix_s {
        node.backups.last_success_unix_s.store(unix_s, Relaxed);
    }
    // Also if no backup is due: a new cluster's log may soon be as long as the lost one's.
    let (now_unix_s, index) = read_index(node)?;
    let interval_s = node.config.backup.interval_s;
    let due_unix_s = last_unix_s.map_or(now_unix_s, |unix_s| unix_s + interval_s);
    match relation(node, &place, index) {
        Some(Relation::Foreign(backed_up)) => {
            directory.mark_founding(now_unix_s)?;
            log::warn!(
                "the last backup, up to index {backed_up}, is not of this cluster's log, which has \
                 reached {index}, so the cluster was founded anew; the earlier backups are kept \
                 until you remove them"
            );
            Ok(now_unix_s + 1)
        }
        Some(Relation::BeforeGap) => {
            // An early backup would take the space of a scheduled one, and no log could follow it.
            if now_unix_s < due_unix_s
                && space::check_archive_fits(node, &directory.path, 0).is_err()
            {
                return Ok(due_unix_s.min(now_unix_s + EARLY_BACKUP_INTERVAL_S));
            }
            if now_unix_s.abs_diff(*early_unix_s) < EARLY_BACKUP_INTERVAL_S.min(interval_s) {
                return Ok(now_unix_s + 1);
            }
            back_up(node, directory, now_unix_s, index)?;
            *early_unix_s = now_unix_s;
            Ok(now_unix_s + interval_s)
        }
        Some(Relation::Continued) if now_unix_s < due_unix_s => Ok(due_unix_s),
        None if place.has_founding_mark && node.server.read(|it| it.store().keys == 0) => {
            Err(io::Error::other(
                "the cluster was founded anew and has no keys; restore a backup or write a key",
            ))
        }
        _ => back_up(node, directory, now_unix_s, index).map(|()| now_unix_s + interval_s),
    }
}

/// Lists this server's backups, and compares them with the record in the data directory.
fn read_backups(node: &Node, directory: &BackupDirectory, now_unix_s: u64) -> io::Result<Place> {
    let place = directory.read(Scope::Backups, now_unix_s)?;
    let have_vanished = last_backups::check(&node.config.data, directory, &place);
    node.backups.have_vanished.store(have_vanished, Relaxed);
    Ok(place)
}

/// `index` is the end of this server's log. Returns `None` if there is no backup.
fn relation(node: &Node, place: &Place, index: Index) -> Option<Relation> {
    let newest = place.backups.last()?;
    let foreign = Relation::Foreign(newest.name.index);
    Some(match (node.backups.archive.chain(), newest.id) {
        _ if newest.name.index > index => foreign,
        (None, _) => Relation::Continued,
        (Some(chain), Some(id)) if id == chain.previous => Relation::Continued,
        (Some(chain), Some(id)) if id.last.index > chain.previous.last.index => {
            if id.timestamp < chain.timestamp_min { foreign } else { Relation::Continued }
        }
        _ => Relation::BeforeGap,
    })
}

fn back_up(node: &Node, directory: &BackupDirectory, unix_s: u64, index: Index) -> io::Result<()> {
    let start = Instant::now();
    let mut snapshot = wait_for_snapshot(node, settler::wait_until_settled(node, index))?;
    let mut written = write(node, directory, unix_s, &snapshot);
    if written.is_err() && snapshot.read().and_then(Reader::verify).is_err() {
        snapshot = wait_for_snapshot(node, snapshot.id().last.index.next())?;
        written = write(node, directory, unix_s, &snapshot);
    }
    let file = written?;
    node.backups.last_success_unix_s.store(unix_s, Relaxed);
    // The new backup must be on record before the recorded ones are removed.
    let pruned = read_backups(node, directory, unix_s)
        .and_then(|_| directory.prune(unix_s, &node.config.backup));
    node.backups.failures.fetch_add(u64::from(pruned.is_err()), Relaxed);
    *node.backups.retention_error.lock() = pruned.err().map(|error| error.to_string());
    let index = snapshot.id().last.index;
    let keys = snapshot.header().keys;
    let bytes = snapshot.length_bytes();
    let ms = start.elapsed().as_millis();
    log::info!("wrote backup={file:?} index={index} keys={keys} bytes={bytes} ms={ms}");
    Ok(())
}

fn wait_for_snapshot(node: &Node, index: Index) -> io::Result<SnapshotFile<RealDisk>> {
    let deadline = Instant::now() + Duration::from_secs(BACKUP_SNAPSHOT_WAIT_S_MAX);
    let request_snapshot = || node.server.update(|server| server.request_snapshot_at(index));
    node.snapshot_files.wait_for(index, deadline, request_snapshot).map_err(|reason| match reason {
        NoSnapshot::Failed => io::Error::other("this server could not write a snapshot"),
        NoSnapshot::TimedOut => io::Error::other("this server's snapshot is taking too long"),
    })
}

/// Writes a backup, at the cost of the oldest archived log if the volume is too small for both.
fn write(
    node: &Node,
    directory: &BackupDirectory,
    unix_s: u64,
    snapshot: &SnapshotFile<RealDisk>,
) -> io::Result<PathBuf> {
    let path = &directory.path;
    let servers = space::servers(node);
    let keep = node.config.backup.keep;
    let bytes = snapshot.length_bytes() + BACKUP_OVERHEAD_BYTES;
    let attempt = |free_bytes| {
        let files = directory.make_space(free_bytes, bytes, servers, keep, unix_s)?;
        if files > 0 {
            node.backups.archive.gaps.fetch_add(1, Relaxed);
            log::warn!(
                "removed the oldest files={files} of the archive in {path:?} to make space for a \
                 backup. Enlarge the volume, or lower [backup] keep or interval_s"
            );
        }
        directory.write(unix_s, snapshot)
    };
    // To `log verify`, a backup ahead of the archive looks like a gap.
    if node.backups.archive.error.lock().is_none() {
        log_archiver::wait_for_index(node, snapshot.id().last.index);
    }
    directory.remove_partial_files()?;
    match attempt(Volume::measure(path, &node.config.data)?.free_bytes) {
        // A user's quota does not show in the free space.
        Err(error) if error.kind() == ErrorKind::QuotaExceeded => attempt(0),
        result => result,
    }
}

/// A Unix time, and an index that no write acknowledged before that time exceeds.
fn read_index(node: &Node) -> io::Result<(u64, Index)> {
    let deadline = Instant::now() + Duration::from_secs(BACKUP_READ_WAIT_S_MAX);
    // A server that is still joining may be unable to take a snapshot.
    while Instant::now() < deadline {
        let unix_s = unix_time().as_secs();
        if node.has_leader()
            && node.server.read(|server| server.has_joined() && server.health().is_ok())
            && let Answer::Done(_) = node.catch_up(node.gateway_timeout())
        {
            // The reply is an index as clients see it, which is no log index after a restore.
            return Ok((unix_s, node.server.read(Server::executed_index)));
        }
        thread::sleep(POLL_INTERVAL);
    }
    Err(io::Error::other("this server is not an up-to-date member in touch with a leader"))
}

/// Returns early if it is woken or the clock is set back, which both change what is due.
fn sleep_until(unix_s: u64, wakeups: &Wakeups) {
    let start = unix_time();
    while let Some(left) = Duration::from_secs(unix_s).checked_sub(unix_time())
        && unix_time() >= start
        && !wakeups.wait_timeout(left.min(SLEEP_MAX))
    {}
}

pub(super) fn unix_time() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}
