//! How far the backup directory of one host reaches.
//!
//! After the loss of all data, the hosts compare that. One that has less than another leaves a
//! record in its backup directory, so that `restore` does not take its end for the latest state.

use std::path::{Path, PathBuf};
use std::{fmt, fs, io};

use serde::{Deserialize, Serialize};

use super::{Catalog, Position};
use crate::config::naming::configured_cluster;

/// The latest point to which a directory can restore a cluster. The field order is a wire format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Reach {
    pub(crate) place: u32,
    /// As the server in that place names it.
    pub(crate) directory: String,
    /// With the suffix of a restore.
    pub(crate) cluster_id: String,
    pub(crate) last: Position,
}

impl Reach {
    /// One for each history of the cluster with this configured id, as far as the headers show.
    pub(crate) fn of_histories(directory: &Path, cluster: &str, place: u32) -> Vec<Reach> {
        let histories = Catalog::read(directory, None).unwrap_or_default().histories;
        let mut reaches = Vec::new();
        for history in histories {
            if configured_cluster(&history.cluster_id) == cluster
                && let Some(range) = history.ranges().pop()
            {
                let directory = directory.to_string_lossy().into_owned();
                let cluster_id = history.cluster_id;
                reaches.push(Reach { place, directory, cluster_id, last: range.last });
            }
        }
        reaches
    }

    /// Among equals, the one of the lowest place, so that all hosts name the same.
    pub(crate) fn furthest(reaches: impl IntoIterator<Item = Reach>) -> Option<Reach> {
        let mut reaches = Vec::from_iter(reaches);
        reaches.sort_by_key(|reach| reach.place);
        reaches.into_iter().reduce(|best, next| {
            if next.is_beyond(&best.cluster_id, best.last) { next } else { best }
        })
    }

    /// Log time never goes back within a cluster. Across a restore, only the time of day compares.
    pub(crate) fn is_beyond(&self, cluster_id: &str, other: Position) -> bool {
        if self.cluster_id == cluster_id {
            (self.last.id.timestamp, self.last.index()) > (other.id.timestamp, other.index())
        } else {
            self.last.unix_ms() > other.unix_ms()
        }
    }

    /// The record in `directory` of a host that has more, if there is one.
    pub(crate) fn recorded(directory: &Path, cluster: &str) -> io::Result<Option<Reach>> {
        match fs::read(Reach::record_path(directory, cluster)) {
            Ok(bytes) => Ok(Some(serde_json::from_slice(&bytes)?)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    pub(crate) fn record(&self, directory: &Path, cluster: &str) -> io::Result<()> {
        let file = tempfile::NamedTempFile::new_in(directory)?;
        serde_json::to_writer_pretty(&file, self)?;
        file.as_file().sync_all()?;
        file.persist(Reach::record_path(directory, cluster))?;
        fs::File::open(directory)?.sync_all()
    }

    pub(crate) fn record_path(directory: &Path, cluster: &str) -> PathBuf {
        directory.join(format!("{cluster}.furthest.json"))
    }
}

impl fmt::Display for Reach {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "the backups of place {} reach furthest, to {}", self.place, self.last)
    }
}
