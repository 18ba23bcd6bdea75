//! One place's files in the backup directory, which other servers and programs may share.
//!
//! It uses `std::fs` and not a `RealDisk`, because a failed write to one of those stops the server.

use std::fs::{self, DirBuilder, File, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use super::LogDirectory;
use crate::config::{Backup, naming};
use crate::raft::types::{Index, SnapshotId};
use crate::storage::archive::names::{Entry, Kind, Names};
use crate::storage::disk::{RealDisk, Throttle, Urgency};
use crate::storage::snapshot::{self, SnapshotFile};

/// The backup directory, as one server sees it.
#[derive(Debug)]
pub struct BackupDirectory {
    pub path: PathBuf,
    names: Names,
    server: u32,
    log: LogDirectory,
}

impl BackupDirectory {
    /// Touches no file.
    pub fn new(path: &Path, cluster: &str, server: u32) -> BackupDirectory {
        let names = Names::new(cluster, naming::place(server));
        let log = LogDirectory::new(path, cluster, server);
        BackupDirectory { path: path.to_owned(), names, server, log }
    }

    /// This place's files up to a time, oldest first. Creates the directory if it is missing.
    ///
    /// Later files were written before the clock was set back. They must not suspend the backups
    /// until their time has come, nor count as the newest ones.
    pub fn list(&self, until_unix_s: u64) -> io::Result<Vec<Entry>> {
        create_if_missing(&self.path)?;
        let mut entries: Vec<Entry> =
            self.file_names()?.iter().filter_map(|name| self.names.parse(name)).collect();
        entries.retain(|entry| entry.unix_s <= until_unix_s);
        entries.sort_unstable();
        Ok(entries)
    }

    fn file_names(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.path)? {
            let entry = entry?;
            if entry.file_type().is_ok_and(|kind| kind.is_file()) {
                names.extend(entry.file_name().into_string());
            }
        }
        Ok(names)
    }

    /// Copies a snapshot, verifies the copy, and only then gives it its name, durably.
    pub fn write(&self, unix_s: u64, source: &SnapshotFile<RealDisk>) -> io::Result<PathBuf> {
        let name = self.names.partial(self.server);
        let partial = self.path.join(&name);
        let path = self.path_of(Entry { unix_s, kind: Kind::Backup(source.id().last.index.0) });
        copy(source, create_private(&partial)?)
            .and_then(|()| self.verify(&name))
            .and_then(|()| fs::rename(&partial, &path))
            .inspect_err(|_| drop(fs::remove_file(&partial)))?;
        self.sync()?;
        Ok(path)
    }

    /// Removes what an interrupted backup has left.
    pub fn remove_partial_files(&self) -> io::Result<()> {
        for name in self.file_names()?.iter().filter(|name| self.names.is_partial(name)) {
            fs::remove_file(self.path.join(name))?;
        }
        Ok(())
    }

    /// Frees space for a backup of `bytes`, and returns how many files it has removed.
    ///
    /// It removes the oldest log files until all `servers` can back up at once. If even one backup
    /// still does not fit, it also removes the backups beyond `keep`. Nothing is removed unless the
    /// backup then fits.
    pub fn make_space(
        &self,
        mut free_bytes: u64,
        bytes: u64,
        servers: u64,
        keep: usize,
    ) -> io::Result<usize> {
        if free_bytes >= bytes * servers {
            return Ok(0);
        }
        let entries = self.list(u64::MAX)?;
        let founded = entries.iter().rfind(|it| it.kind == Kind::Founded).copied();
        let log = self.log.files_since(founded.map(|it| it.unix_s));
        let mut files: Vec<_> = log.into_iter().map(|file| (file, bytes * servers)).collect();
        let backups: Vec<_> = entries.into_iter().filter(|it| Some(*it) > founded).collect();
        for entry in &backups[..backups.len().saturating_sub(keep)] {
            let path = self.path_of(*entry);
            let size_bytes = fs::metadata(&path)?.len();
            files.push(((path, size_bytes), bytes));
        }
        if free_bytes + files.iter().map(|((_, size_bytes), _)| size_bytes).sum::<u64>() < bytes {
            return Ok(0);
        }
        let mut removed = 0;
        for ((path, size_bytes), goal_bytes) in files {
            if free_bytes < goal_bytes {
                fs::remove_file(path)?;
                (free_bytes, removed) = (free_bytes + size_bytes, removed + 1);
            }
        }
        Ok(removed)
    }

    /// Checks every checksum. The state's hash was checked when the snapshot was written; to check
    /// it again would take a second copy of the store in memory.
    fn verify(&self, name: &str) -> io::Result<()> {
        let reader = snapshot::open(&RealDisk::open(&self.path)?, name);
        reader.and_then(|reader| reader.verify()).map(drop).map_err(io::Error::other)
    }

    /// Exempts all backups so far from retention.
    pub fn mark_founding(&self, unix_s: u64) -> io::Result<()> {
        create_private(&self.path_of(Entry { unix_s, kind: Kind::Founded }))?;
        self.sync()
    }

    /// The last entry of a backup, if its header can be read.
    pub fn id_of(&self, backup: Entry) -> Option<SnapshotId> {
        let disk = RealDisk::open(&self.path).ok()?;
        Some(snapshot::open(&disk, &self.names.of(backup)).ok()?.header().id)
    }

    /// Removes all but the last `keep` backups up to a time, and then the log that only those have
    /// needed. The files of an earlier cluster stay.
    ///
    /// Backups after gaps in the log come early, and must not shorten the time that the backups
    /// cover. So up to `keep` more are kept until they are `keep` intervals old.
    pub fn prune(&self, now_unix_s: u64, settings: &Backup) -> io::Result<()> {
        let (keep, entries) = (settings.keep, self.list(now_unix_s)?);
        let founded = entries.iter().rfind(|it| it.kind == Kind::Founded).copied();
        let is_current = |entry: &Entry| Some(*entry) > founded;
        let is_expired = |(newer, entry): &(usize, Entry)| {
            let is_old = now_unix_s - entry.unix_s >= keep as u64 * settings.interval_s;
            *newer >= if is_old { keep } else { 2 * keep }
        };
        let newest_first = entries.into_iter().rev().take_while(is_current);
        let expired = newest_first.enumerate().filter(is_expired);
        // If one file cannot be removed, the others still are.
        let removals = expired.map(|(_, entry)| fs::remove_file(self.path_of(entry)));
        let removed = removals.fold(Ok(()), Result::and);
        self.sync()?; // or a crash could bring back a backup without its log

        let kept = self.list(u64::MAX)?.into_iter().filter(is_current);
        let indexes: Vec<u64> = kept.filter_map(|entry| entry.kind.index()).collect();
        if let Some(&oldest) = indexes.iter().min().filter(|_| indexes.len() >= keep) {
            self.log.prune(Index(oldest), founded.map(|it| it.unix_s))?;
        }
        removed
    }

    fn path_of(&self, entry: Entry) -> PathBuf {
        self.path.join(self.names.of(entry))
    }

    fn sync(&self) -> io::Result<()> {
        File::open(&self.path)?.sync_all()
    }
}

pub(super) fn create_if_missing(path: &Path) -> io::Result<()> {
    if path.is_dir() || path.as_os_str().is_empty() {
        return Ok(());
    }
    path.parent().map_or(Ok(()), create_if_missing)?;
    // Unlike a plain `create`, this accepts a directory that another thread has just made.
    DirBuilder::new().recursive(true).mode(0o700).create(path)?;
    File::open(path.join(".."))?.sync_all()
}

pub(super) fn create_private(path: &Path) -> io::Result<File> {
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    // The umask may have cleared bits of the mode. Some network file systems refuse every chmod.
    let _ = file.set_permissions(Permissions::from_mode(0o600));
    Ok(file)
}

/// Throttled, because the journal may be on the same disk.
fn copy(source: &SnapshotFile<RealDisk>, mut file: File) -> io::Result<()> {
    let throttle = Throttle::Considerate(Urgency::default());
    let chunk_bytes = throttle.sync_interval_bytes() as usize;
    for offset_bytes in (0..source.length_bytes()).step_by(chunk_bytes) {
        let chunk = source.chunk(offset_bytes, chunk_bytes)?;
        throttle.run(|| file.write_all(&chunk).and_then(|()| file.sync_data()))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt;

    use super::*;
    use crate::raft::types::{self, EntryId, Payload, ServerId, Term, Timestamp};
    use crate::storage::archive::Position;
    use crate::storage::archive::file::{self, Name};
    use crate::storage::snapshot::{Header, Options, Snapshots, Writer};

    #[test]
    fn a_damaged_snapshot_does_not_become_a_backup() {
        let [data, backups] = [(); 2].map(|()| tempfile::tempdir().expect("a directory"));
        let disk = RealDisk::open(data.path()).expect("it exists");
        let (snapshots, _) = Snapshots::open(disk, Options::new("c".to_owned())).expect("empty");
        let mut id = SnapshotId::NONE;
        (id.last.term.0, id.last.index.0) = (1, 1);
        let (cluster_id, membership) = ("c".to_owned(), vec![ServerId(1)]);
        let header = Header { cluster_id, membership, id, state_hash: 0, keys: 0 };
        let source = snapshots.begin(header).and_then(Writer::finish).expect("the disk works");
        let directory = BackupDirectory::new(backups.path(), "c", 1);
        directory.write(100, &source).expect("it is intact");

        let last = source.length_bytes() - 1;
        let flipped = !source.chunk(last, 1).expect("the disk works")[0];
        let file = File::options().write(true).open(source.path()).expect("it exists");
        file.write_all_at(&[flipped], last).expect("the disk works");
        directory.write(200, &source).expect_err("a checksum fails");
        assert_eq!(directory.file_names().expect("readable"), ["c-1-19700101T000140Z-1.snap"]);
    }

    /// Archives ten entries in each file, one for each second, and returns the directory.
    fn with_log(path: &Path, files: u64, backups: &[(u64, Kind)]) -> BackupDirectory {
        let (directory, mut position) = (BackupDirectory::new(path, "c", 1), Position::default());
        directory.log.newest().expect("a writable directory");
        for first in (1..10 * files).step_by(10) {
            let entry = |index| {
                let (id, stamp) = (EntryId::new(Term(1), Index(index)), Timestamp(1000 * index));
                types::Entry { id, stamp, payload: Payload::Noop }
            };
            let entries: Vec<_> = (first..first + 10).map(entry).collect();
            let header = file::Header::new("c", None, position, &entries);
            let name = Name { stamp: entries[0].stamp, index: Index(first), nonce: 0 };
            directory.log.write(name, &header, &entries).expect("a writable directory");
            position = header.last;
        }
        for &(unix_s, kind) in backups {
            create_private(&directory.path_of(Entry { unix_s, kind })).expect("a new name");
        }
        directory
    }

    /// The indexes of the backups that remain, and the first index of each file of the log.
    fn after_pruning(now_unix_s: u64, backups: &[(u64, Kind)]) -> [Vec<u64>; 2] {
        let path = tempfile::tempdir().expect("a directory");
        let directory = with_log(path.path(), 6, backups);
        let settings = Backup { keep: 2, interval_s: 10, ..Backup::default() };
        directory.prune(now_unix_s, &settings).expect("a writable directory");
        let (kept, log) = (directory.list(u64::MAX), file::list(&directory.log.path));
        [
            kept.expect("readable").iter().filter_map(|it| it.kind.index()).collect(),
            log.expect("readable").iter().map(|it| it.index.0).collect(),
        ]
    }

    #[test]
    fn retention_keeps_the_log_after_every_kept_backup() {
        let at = |index| (index, Kind::Backup(index));
        let all = vec![1, 11, 21, 31, 41, 51];
        assert_eq!(after_pruning(45, &[at(45)]), [vec![45], all.clone()]);
        assert_eq!(after_pruning(45, &[at(25), at(35), at(45)]), [&[35, 45], &all[3..]]);
        assert_eq!(after_pruning(45, &[at(9), at(39), at(45)]), [&[39, 45], &all[3..]]);
        assert_eq!(after_pruning(45, &[at(9), at(40), at(45)]), [&[40, 45], &all[4..]]);
        assert_eq!(after_pruning(99, &[at(70), at(99)]), [&[70, 99], &all[5..]]);
        // The clock has been set back since the first backup.
        let future = [(500, Kind::Backup(15)), at(35), at(45)];
        assert_eq!(after_pruning(45, &future), [&[35, 45, 15], &all[1..]]);
        let refounded = [at(5), (20, Kind::Founded), at(35), at(45), at(55)];
        assert_eq!(after_pruning(55, &refounded), [vec![5, 45, 55], vec![1, 11, 41, 51]]);
    }

    #[test]
    fn a_backup_displaces_the_oldest_log_and_then_extra_backups_but_only_if_it_then_fits() {
        let path = tempfile::tempdir().expect("a directory");
        let backups = [5, 15, 25].map(|index| (index, Kind::Backup(index)));
        let directory = with_log(path.path(), 3, &backups);
        for entry in directory.list(u64::MAX).expect("readable") {
            fs::write(directory.path_of(entry), [0; 10_000]).expect("a writable file");
        }
        let left_after = |free_bytes, bytes| -> (usize, Vec<u64>) {
            directory.make_space(free_bytes, bytes, 1, 2).expect("a writable directory");
            let log = file::list(&directory.log.path).expect("readable");
            let backups = directory.list(u64::MAX).expect("readable");
            (backups.len(), log.iter().map(|it| it.index.0).collect())
        };
        assert_eq!(left_after(100, 100), (3, vec![1, 11, 21]));
        assert_eq!(left_after(0, 20_000), (3, vec![1, 11, 21]));
        assert_eq!(left_after(99, 100), (3, vec![11, 21]));
        assert_eq!(left_after(0, 10_000), (2, vec![]));
        assert_eq!(left_after(0, 1), (2, vec![]));
    }

    #[test]
    fn early_backups_do_not_push_out_the_scheduled_ones() {
        let backups = [25, 35, 42, 43, 45].map(|index| (index, Kind::Backup(index)));
        assert_eq!(after_pruning(45, &backups)[0], [35, 42, 43, 45]);
    }
}
