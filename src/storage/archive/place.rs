//! The files that one place's server has written, and which of them retention keeps.
//!
//! A place keeps its newest scheduled backups, and its log from the oldest of them on. That is also
//! the log that `log verify` expects. Any other backup stands alone: it is never removed, and keeps
//! no log. "Newest" and "oldest" go by log index, because the date in a name may be wrong.
//!
//! A cluster that loses all its disks and is founded again has the same names, and begins again at
//! index 1. Its servers then write a *founding mark*: a text file with the name of each file that
//! the place had, one on a line. Those files are no longer the place's own. Earlier versions wrote
//! an empty mark, which stands for all files up to its date.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::listing::{Base, Listing, LogFile, name_of};
use super::names::{BackupName, Names};
use crate::raft::types::{Index, SnapshotId};

#[derive(Debug)]
pub(crate) struct Place {
    /// In log order.
    pub(crate) backups: Vec<ScheduledBackup>,
    /// In log order.
    pub(crate) log: Vec<LogFile>,
    pub(crate) has_founding_mark: bool,
}

#[derive(Debug)]
pub(crate) struct ScheduledBackup {
    pub(crate) path: PathBuf,
    pub(crate) name: BackupName,
    /// Its last entry, if its header can be read.
    pub(crate) id: Option<SnapshotId>,
}

/// Which files of a place to read. The log may have very many.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    Backups,
    BackupsAndLog,
}

/// The settings of retention.
#[derive(Clone, Copy)]
pub(crate) struct Retention {
    pub(crate) keep: usize,
    /// The time that `keep` backups on the schedule cover.
    pub(crate) window_s: u64,
}

impl Place {
    pub(crate) fn read(
        directory: &Path,
        cluster: &str,
        place: u32,
        scope: Scope,
        now_unix_s: u64,
    ) -> io::Result<Place> {
        let names = Names::new(cluster, place);
        let log_directory = (scope == Scope::BackupsAndLog).then(|| names.log_directory());
        let is_wanted = |name: &str| {
            names.parse_backup(name).is_some() || log_directory.as_deref() == Some(name)
        };
        let listing = Listing::read(directory, &is_wanted)?;
        let marks = FoundingMarks::read(directory, &names, &listing.names, now_unix_s)?;
        let own_backup = |text: &String| {
            let name = names.parse_backup(text)?;
            let path = directory.join(text);
            let found = listing.bases.binary_search_by(|base| name_of(&base.path).cmp(text));
            let base = found.ok().map(|at| &listing.bases[at]);
            // Somebody may have given this name to another backup.
            let is_as_named =
                base.is_none_or(|it| it.cluster_id == cluster && it.position.index() == name.index);
            let is_own = is_as_named && path.is_file() && !marks.cover(&path, name.unix_s);
            is_own.then(|| ScheduledBackup { path, name, id: base.map(|it| it.position.id) })
        };
        let mut backups: Vec<_> = listing.names.iter().filter_map(own_backup).collect();
        backups.sort_by_key(|backup| backup.name);
        let mut log = listing.files;
        log.retain(|LogFile { path, header }| {
            header.cluster_id == cluster && !marks.cover(path, header.first.unix_ms() / 1000)
        });
        log.sort_by_key(|file| file.header.last.index());
        Ok(Place { backups, log, has_founding_mark: marks.exist })
    }

    /// The contents of a founding mark for these files.
    pub(crate) fn founding_mark(&self) -> String {
        let paths =
            self.backups.iter().map(|it| &it.path).chain(self.log.iter().map(|it| &it.path));
        paths.flat_map(|path| [name_of(path), "\n"]).collect()
    }

    /// All but the newest `keep` backups.
    ///
    /// Backups after gaps in the log come early, and must not shorten the time that the backups
    /// cover. So up to `keep` more are kept until they have left the window.
    pub(crate) fn expired_backups(&self, retention: Retention, now_unix_s: u64) -> Vec<PathBuf> {
        let Retention { keep, window_s } = retention;
        let mut is_old = false;
        let mut expired = Vec::new();
        for (newer, backup) in self.backups.iter().rev().enumerate() {
            // A backup that precedes an old backup in the log is old too, whatever its date.
            is_old |= now_unix_s.saturating_sub(backup.name.unix_s) >= window_s;
            let kept_max = if is_old { keep } else { 2 * keep };
            if newer >= kept_max {
                expired.push(backup.path.clone());
            }
        }
        expired
    }

    /// The files that end at or before the oldest backup, except the newest file, at which the
    /// archive resumes after a restart.
    ///
    /// With fewer than `keep` backups, the cluster is new or backups have been moved elsewhere. The
    /// log then stays until it has left the window.
    pub(crate) fn expired_log(&self, retention: Retention) -> Vec<PathBuf> {
        let (Some(oldest), Some((newest, older))) = (self.backups.first(), self.log.split_last())
        else {
            return Vec::new();
        };
        let is_expired = |file: &&LogFile| {
            let last = file.header.last;
            let age_s =
                newest.header.last.id.timestamp.0.saturating_sub(last.id.timestamp.0) / 1000;
            last.index() <= oldest.name.index
                && (self.backups.len() >= retention.keep || age_s >= retention.window_s)
        };
        older.iter().filter(is_expired).map(|file| file.path.clone()).collect()
    }
}

/// For each place, the entries that retention would have kept: those after its oldest scheduled
/// backup. `bases` and `files` are in log order.
///
/// An old scheduled backup that somebody has put back counts too, and so do the backups of a server
/// that archives no log. Neither can be distinguished from a log that has been deleted.
pub(super) fn kept_entries(bases: &[Base], files: &[LogFile]) -> Vec<RangeInclusive<Index>> {
    let backups = bases.iter().filter_map(|base| {
        let index = base.position.index();
        Some((Names::of_backup(name_of(&base.path))?, index, index))
    });
    let log = files.iter().filter_map(|LogFile { path, header }| {
        let names = Names::of_log_directory(path.parent()?)?;
        Some((names, header.previous.index(), header.last.index()))
    });
    let mut places = BTreeMap::<Names, (Index, Index)>::new();
    for (names, previous, last) in backups.chain(log) {
        let (_, end) = places.entry(names).or_insert((previous, last));
        *end = last.max(*end);
    }
    places.into_values().map(|(previous, last)| previous.next()..=last).collect()
}

#[derive(Default)]
struct FoundingMarks {
    exist: bool,
    listed: BTreeSet<String>,
    /// The dates that the empty marks stand for.
    dates_unix_s: Vec<RangeInclusive<u64>>,
}

impl FoundingMarks {
    fn read(directory: &Path, names: &Names, all: &[String], now_unix_s: u64) -> io::Result<Self> {
        let mut marks = FoundingMarks::default();
        for name in all {
            let Some(unix_s) = names.parse_founding_mark(name) else { continue };
            let bytes = fs::read(directory.join(name))?;
            marks.exist = true;
            marks.listed.extend(String::from_utf8_lossy(&bytes).lines().map(str::to_owned));
            if bytes.is_empty() {
                // A mark with a date in the future must not cover the files of today.
                let first_unix_s = if unix_s > now_unix_s { now_unix_s + 1 } else { 0 };
                marks.dates_unix_s.push(first_unix_s..=unix_s);
            }
        }
        Ok(marks)
    }

    fn cover(&self, file: &Path, unix_s: u64) -> bool {
        self.listed.contains(name_of(file))
            || self.dates_unix_s.iter().any(|dates| dates.contains(&unix_s))
    }
}
