//! What is wrong with the backups and the log archive.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use super::backup_writer::unix_time;
use crate::node::context::Node;
use crate::node::services::problems::Problem;
use crate::server::Server;
use crate::storage::directory::LAST_BACKUPS;

/// How late a backup or an archived entry may be, to allow for a start or an election.
const GRACE_S: u64 = 15;

const CHECK_VOLUME: &str = "check that the backup volume is mounted, writable and not full";

pub fn problems(node: &Node, out: &mut Vec<Problem>) {
    let settings = &node.config.backup;
    let backups = &node.backups;
    let Some(path) = &settings.directory else {
        if !node.server.read(|server| server.is_read_replica(server.raft().id())) {
            let advice = "set [backup] directory in cluster.toml, and restart the servers";
            out.push(Problem::notice("backups-off", "this server takes no backups", advice));
        }
        return;
    };
    if backups.have_vanished.load(Relaxed) {
        let what = format!("the backups that this server has written are gone from {path:?}");
        let record = node.config.data.join(LAST_BACKUPS);
        let advice =
            format!("mount their volume. If they were removed on purpose, delete {record:?}");
        out.push(Problem::error("backups-missing", what, advice));
    }
    for (kind, what, error) in [
        ("backup-failing", "no scheduled backup", &backups.error),
        ("backup-retention-failing", "cannot remove old files", &backups.retention_error),
        ("archive-failing", "cannot archive the log", &backups.archive.error),
    ] {
        out.extend(error.lock().as_ref().map(|error| {
            Problem::warning(kind, format!("{what} in {path:?}: {error}"), CHECK_VOLUME)
        }));
    }

    // A volume that hangs causes no error, and shows only here.
    let uptime_s = node.started.elapsed().as_secs();
    let age_s = match backups.last_success_unix_s.load(Relaxed) {
        0 => uptime_s,
        unix_s => unix_time().as_secs().saturating_sub(unix_s),
    };
    if uptime_s > GRACE_S && age_s > 2 * settings.interval_s + GRACE_S {
        let what = format!("this server has written no backup to {path:?} for {age_s} s");
        out.push(Problem::error("backup-old", what, CHECK_VOLUME));
    }
    let lag = backups.archive.lag(node.server.read(Server::executed_index));
    let lag_max = Duration::from_millis(settings.archive_interval_ms + 1000 * GRACE_S);
    if settings.is_archiving() && lag > lag_max {
        let what = format!("the log archive in {path:?} is {} s behind", lag.as_secs());
        out.push(Problem::warning("archive-behind", what, CHECK_VOLUME));
    }
}
