//! What empty servers do about their backups after the loss of all data directories.
//!
//! A service manager restarts the servers before an operator can act, and an empty cluster would
//! then serve clients as if nothing had been stored. So they wait for a restore. Each says in its
//! answers how far its backups reach, and all name the host that has most.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::config::naming::{self, configured_cluster};
use crate::config::{ServerConfig, shell_word};
use crate::locks::Mutex;
use crate::server::bootstrap::{Target, escape};
use crate::storage::archive::{Reach, names};
use crate::storage::directory::Origin;

/// An operator may copy files into the directory while the servers wait.
const READ_INTERVAL: Duration = Duration::from_secs(10);

/// What follows the reply to an empty server. The order is the wire format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupReport {
    /// A backup volume may hang, so it is read only once all places are empty.
    #[default]
    NotRead,
    /// The sender is empty. `None` if it has nothing to restore from.
    Reach(Option<Reach>),
    /// The sender has admitted the empty server to a cluster that was restored from this.
    RestoredFrom(Origin),
}

pub enum Verdict {
    MayFound,
    /// Another server has yet to read its backups.
    Undecided,
    /// The text completes "waiting …".
    AwaitRestore(String),
}

/// This server's backup directory.
#[derive(Default)]
pub struct OwnBackups {
    /// What the responder sends.
    pub report: Arc<Mutex<BackupReport>>,
    reach: Option<Reach>,
    read_at: Option<Instant>,
    /// What has been recorded in the directory.
    recorded: Option<Reach>,
}

impl OwnBackups {
    /// Call it after each round that has found all places empty, with the `reports` of that round.
    pub fn judge(&mut self, config: &ServerConfig, reports: &[(Target, BackupReport)]) -> Verdict {
        let cluster = configured_cluster(&config.cluster);
        let directory = config.backup.directory.as_deref();
        let directory = directory.filter(|_| config.backup.wait_for_restore);
        let directory = directory.filter(|it| names::has_files_of(it, cluster));
        self.read(directory, config);

        let mut reaches = Vec::from_iter(self.reach.clone());
        let mut is_undecided = false;
        for (target, report) in reports {
            match report {
                BackupReport::Reach(Some(reach)) => {
                    reaches.push(Reach { place: target.place, ..reach.clone() });
                }
                BackupReport::NotRead => is_undecided = true,
                BackupReport::Reach(None) | BackupReport::RestoredFrom(_) => {}
            }
        }
        let advice = match (Reach::furthest(reaches), directory) {
            (None, None) => return Verdict::MayFound,
            _ if is_undecided => return Verdict::Undecided,
            (Some(furthest), directory) => {
                if let Some(directory) = directory {
                    self.record_if_beyond_own(&furthest, directory, cluster);
                }
                format!(
                    "{furthest}. Stop the servers, run `{}` on the host of place {} only, and \
                     start them again",
                    restore_command(&furthest.directory),
                    furthest.place
                )
            }
            (None, Some(directory)) => format!(
                "{} has files of this cluster, of which none can be restored. `{}` says why",
                directory.display(),
                restore_command(&directory.to_string_lossy())
            ),
        };
        Verdict::AwaitRestore(format!(
            "for a restore: all data directories are empty, and {advice}. To start empty instead, \
             move the backups away, or set [backup] wait_for_restore = false"
        ))
    }

    fn read(&mut self, directory: Option<&Path>, config: &ServerConfig) {
        match directory {
            Some(_) if self.read_at.is_some_and(|at| at.elapsed() < READ_INTERVAL) => {}
            Some(directory) => {
                self.reach = Reach::furthest(own_histories(directory, config));
                self.read_at = Some(Instant::now());
            }
            None => {
                self.reach = None;
                self.read_at = None;
            }
        }
        *self.report.lock() = BackupReport::Reach(self.reach.clone());
    }

    fn record_if_beyond_own(&mut self, furthest: &Reach, directory: &Path, cluster: &str) {
        let own = self.reach.as_ref();
        let is_beyond = own.is_some_and(|own| furthest.is_beyond(&own.cluster_id, own.last));
        if !is_beyond || self.recorded.as_ref() == Some(furthest) {
            return;
        }
        if let Err(error) = furthest.record(directory, cluster) {
            log::warn!("cannot record in {directory:?} that another host has more: {error}");
        }
        self.recorded = Some(furthest.clone());
    }
}

fn own_histories(directory: &Path, config: &ServerConfig) -> Vec<Reach> {
    Reach::of_histories(directory, configured_cluster(&config.cluster), naming::place(config.id))
}

fn restore_command(directory: &str) -> String {
    escape(&format!("raft-server restore {} --replace --alone", shell_word(Path::new(directory))))
}

/// This server has been admitted to a cluster that was restored from `origin`. If the operator has
/// restored before the servers could compare their backups, only this warning shows the loss.
pub fn compare_with_restored_state(config: &ServerConfig, origin: Origin) {
    let Some(directory) = config.backup.directory.clone() else { return };
    let config = config.clone();
    let compare = move || {
        let record = Reach::record_path(&directory, configured_cluster(&config.cluster));
        drop(fs::remove_file(record)); // usually there is none
        let is_later = |reach: &Reach| {
            reach.cluster_id == origin.cluster_id
                && reach.last.id.timestamp > origin.snapshot.timestamp
        };
        if let Some(reach) = own_histories(&directory, &config).into_iter().rfind(is_later) {
            log::warn!(
                "the backups in {directory:?} reach further than the state from which this cluster \
                 was restored, to {}. Unless the restore was meant to leave out those writes, stop \
                 all servers, and run `{}` on this host",
                reach.last,
                restore_command(&reach.directory)
            );
        }
    };
    // A backup volume that hangs must not keep the server from starting.
    if let Err(error) = thread::Builder::new().name("backup-check".to_owned()).spawn(compare) {
        log::warn!("cannot compare this host's backups with the restored state: {error}");
    }
}
