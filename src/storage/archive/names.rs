//! The names of one place's files in the backup directory. A *place* is a server's position in
//! `cluster.toml`, which its replacement inherits.
//!
//! ```text
//! blue-2-20260314T092653Z-18342.snap    cluster, place, UTC time at the start, last log index
//! blue-2-20260315T080000Z.founded       the cluster was found to have lost its history
//! blue-2-log/                           the archived log
//! .blue-2-1002.partial                  server 1002 is writing a file
//! ```

use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use time::OffsetDateTime;
use time::format_description::well_known::Iso8601;

use super::file::DIRECTORY_SUFFIX;
use crate::config::naming::configured_cluster;
use crate::config::times;
use crate::raft::types::Index;

/// What the name of a scheduled backup says. The order is the log's, because a date may be wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct BackupName {
    pub(crate) index: Index,
    pub(crate) unix_s: u64,
}

/// Each parser accepts only the exact name. Any other file is somebody else's.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Names {
    /// For example `blue-2`.
    prefix: String,
}

impl Names {
    pub(crate) fn new(cluster: &str, place: u32) -> Names {
        Names { prefix: format!("{cluster}-{place}") }
    }

    /// The names of the place whose archived log is in `directory`.
    pub(super) fn of_log_directory(directory: &Path) -> Option<Names> {
        let prefix = directory.file_name()?.to_str()?.strip_suffix(DIRECTORY_SUFFIX)?;
        Some(Names { prefix: prefix.to_owned() })
    }

    /// The names of the place that has written the scheduled backup `text`, if it is one.
    pub(super) fn of_backup(text: &str) -> Option<Names> {
        let names = Names { prefix: text.rsplitn(3, '-').nth(2)?.to_owned() };
        names.parse_backup(text).is_some().then_some(names)
    }

    pub(crate) fn log_directory(&self) -> String {
        format!("{}{DIRECTORY_SUFFIX}", self.prefix)
    }

    pub(crate) fn backup(&self, name: BackupName) -> String {
        format!("{}-{}.snap", self.dated(name.unix_s), name.index.0)
    }

    pub(crate) fn parse_backup(&self, text: &str) -> Option<BackupName> {
        let index = Index(text.strip_suffix(".snap")?.rsplit('-').next()?.parse().ok()?);
        let name = BackupName { index, unix_s: self.parse_date(text)? };
        (self.backup(name) == text).then_some(name)
    }

    pub(crate) fn founding_mark(&self, unix_s: u64) -> String {
        format!("{}.founded", self.dated(unix_s))
    }

    pub(super) fn parse_founding_mark(&self, text: &str) -> Option<u64> {
        self.parse_date(text).filter(|unix_s| self.founding_mark(*unix_s) == text)
    }

    pub(crate) fn partial(&self, server: u32) -> String {
        format!(".{}-{server}.partial", self.prefix)
    }

    pub(crate) fn is_partial(&self, name: &str) -> bool {
        let server = name.strip_suffix(".partial").and_then(|it| it.rsplit('-').next());
        server.and_then(|it| it.parse().ok()).is_some_and(|server| self.partial(server) == name)
    }

    fn dated(&self, unix_s: u64) -> String {
        let time = times::format_seconds(UNIX_EPOCH + Duration::from_secs(unix_s));
        format!("{}-{}", self.prefix, time.replace(['-', ':'], ""))
    }

    fn parse_date(&self, text: &str) -> Option<u64> {
        let rest = text.strip_prefix(&self.prefix)?.strip_prefix('-')?;
        let time = OffsetDateTime::parse(rest.split_inclusive('Z').next()?, &Iso8601::DEFAULT);
        u64::try_from(time.ok()?.unix_timestamp()).ok()
    }
}

/// Whether `directory` has a scheduled backup or an archived log of any place of the cluster with
/// this configured id, from before or after a restore.
pub(crate) fn has_files_of(directory: &Path, cluster: &str) -> bool {
    let has_entries = |path: &Path| path.read_dir().is_ok_and(|mut it| it.next().is_some());
    let is_own = |names: Names| {
        names.prefix.rsplit_once('-').is_some_and(|(it, _)| configured_cluster(it) == cluster)
    };
    directory.read_dir().into_iter().flatten().flatten().any(|entry| {
        let name = entry.file_name();
        let path = entry.path();
        name.to_str().and_then(Names::of_backup).is_some_and(is_own)
            || Names::of_log_directory(&path).is_some_and(is_own) && has_entries(&path)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_exact_names_of_this_cluster_and_place_are_recognized() {
        let names = Names::new("blue", 2);
        let backup = BackupName { index: Index(18342), unix_s: 1_773_480_413 };
        assert_eq!(names.backup(backup), "blue-2-20260314T092653Z-18342.snap");
        assert_eq!(names.parse_backup(&names.backup(backup)), Some(backup));
        assert_eq!(names.parse_founding_mark("blue-2-19700101T000140Z.founded"), Some(100));
        assert!(names.is_partial(&names.partial(1002)));
        for (cluster, place) in [("blue", 20), ("blue-2", 2), ("blue~5f3a9c01", 2), ("blu", 2)] {
            let other = Names::new(cluster, place);
            assert_eq!(names.parse_backup(&other.backup(backup)), None, "{other:?}");
            assert_eq!(names.parse_founding_mark(&other.founding_mark(100)), None, "{other:?}");
            assert!(!names.is_partial(&other.partial(2)), "{other:?}");
        }
        for end in ["Z-18342.snap.gz", "Z-018342.snap", "Z-+1.snap", "0Z-1.snap", "éZ-1.snap", ""]
        {
            assert_eq!(names.parse_backup(&format!("blue-2-20260314T092653{end}")), None, "{end}");
        }
    }
}
