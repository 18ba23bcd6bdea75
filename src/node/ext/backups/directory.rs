//! One place's files in the backup directory, which other servers and programs may share.
//!
//! It uses `std::fs` and not a `RealDisk`, because a failed write to one of those stops the server.

use std::fs::{self, DirBuilder, File, OpenOptions, Permissions};
use std::io::ErrorKind::{InvalidInput, Unsupported};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use crate::config::{Backup, naming};
use crate::storage::archive::names::{BackupName, Names};
use crate::storage::archive::place::{Place, Retention, Scope};
use crate::storage::disk::{RealDisk, Throttle, Urgency};
use crate::storage::snapshot::{self, SnapshotFile};

/// The backup directory, as one server sees it.
#[derive(Debug)]
pub struct BackupDirectory {
    pub path: PathBuf,
    pub(super) names: Names,
    cluster: String,
    server: u32,
}

impl BackupDirectory {
    /// Touches no file.
    pub fn new(path: &Path, cluster: &str, server: u32) -> BackupDirectory {
        let names = Names::new(cluster, naming::place(server));
        BackupDirectory { path: path.to_owned(), names, cluster: cluster.to_owned(), server }
    }

    /// This place's files. Creates the directory if it is missing.
    pub(super) fn read(&self, scope: Scope, now_unix_s: u64) -> io::Result<Place> {
        create_if_missing(&self.path)?;
        Place::read(&self.path, &self.cluster, naming::place(self.server), scope, now_unix_s)
    }

    /// Copies a snapshot, verifies the copy, and only then gives it its name, durably.
    pub fn write(&self, unix_s: u64, source: &SnapshotFile<RealDisk>) -> io::Result<PathBuf> {
        let name = self.names.backup(BackupName { index: source.id().last.index, unix_s });
        let partial = self.names.partial(self.server);
        let path = self.path.join(name);
        let fill = |file| copy(source, file).and_then(|()| self.verify(&partial));
        create_atomically(&self.path, &partial, &path, fill).map(|()| path)
    }

    /// Exempts all files so far from retention.
    pub fn mark_founding(&self, unix_s: u64) -> io::Result<()> {
        let text = self.read(Scope::BackupsAndLog, unix_s)?.founding_mark();
        self.remove_partial_files()?;
        let fill = |mut file: File| file.write_all(text.as_bytes()).and_then(|()| file.sync_data());
        // A mark of the same second must not be replaced.
        let mut paths = (unix_s..).map(|unix_s| self.path.join(self.names.founding_mark(unix_s)));
        let path = paths.find(|path| !path.exists()).expect("a name is free");
        create_atomically(&self.path, &self.names.partial(self.server), &path, fill)
    }

    /// Removes what an interrupted backup has left.
    pub fn remove_partial_files(&self) -> io::Result<()> {
        for entry in fs::read_dir(&self.path)? {
            let entry = entry?;
            if entry.file_name().to_str().is_some_and(|name| self.names.is_partial(name)) {
                remove_if_present(&entry.path())?;
            }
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
        now_unix_s: u64,
    ) -> io::Result<usize> {
        if free_bytes >= bytes * servers {
            return Ok(0);
        }
        let Place { mut backups, log, .. } = self.read(Scope::BackupsAndLog, now_unix_s)?;
        backups.truncate(backups.len().saturating_sub(keep));
        let log = log.into_iter().map(|file| (file.path, bytes * servers));
        let files: Vec<(u64, PathBuf, u64)> = log
            .chain(backups.into_iter().map(|backup| (backup.path, bytes)))
            .filter_map(|(path, goal_bytes)| Some((path.metadata().ok()?.len(), path, goal_bytes)))
            .collect();
        if free_bytes + files.iter().map(|(size_bytes, ..)| size_bytes).sum::<u64>() < bytes {
            return Ok(0);
        }
        let mut removed = 0;
        for (size_bytes, path, goal_bytes) in files {
            if free_bytes < goal_bytes {
                remove_if_present(&path)?;
                free_bytes += size_bytes;
                removed += 1;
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

    /// Removes the expired backups, and then the log that only those have needed.
    pub fn prune(&self, now_unix_s: u64, settings: &Backup) -> io::Result<()> {
        let keep = settings.keep;
        let retention = Retention { keep, window_s: keep as u64 * settings.interval_s };
        let mut place = self.read(Scope::BackupsAndLog, now_unix_s)?;
        let removed = remove_all(&place.expired_backups(retention, now_unix_s));
        sync_directory(&self.path)?; // or a crash could bring back a backup without its log
        place.backups.retain(|backup| backup.path.exists());
        removed.and(remove_all(&place.expired_log(retention)))
    }
}

/// Some shared folders and network file systems cannot sync a directory. A backup there is better
/// than none.
fn sync_directory(path: &Path) -> io::Result<()> {
    match File::open(path)?.sync_all() {
        Err(error) if matches!(error.kind(), InvalidInput | Unsupported) => Ok(()),
        result => result,
    }
}

/// If one file cannot be removed, the others still are.
fn remove_all(paths: &[PathBuf]) -> io::Result<()> {
    paths.iter().map(|path| remove_if_present(path)).fold(Ok(()), Result::and)
}

pub(super) fn remove_if_present(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

pub(super) fn create_if_missing(path: &Path) -> io::Result<()> {
    if path.is_dir() || path.as_os_str().is_empty() {
        return Ok(());
    }
    path.parent().map_or(Ok(()), create_if_missing)?;
    // Unlike a plain `create`, this accepts a directory that another thread has just made.
    DirBuilder::new().recursive(true).mode(0o700).create(path)?;
    sync_directory(&path.join(".."))
}

/// Fills a private file named `partial` in `directory`, and then durably renames it to `path`.
pub(super) fn create_atomically(
    directory: &Path,
    partial: &str,
    path: &Path,
    fill: impl FnOnce(File) -> io::Result<()>,
) -> io::Result<()> {
    let partial = directory.join(partial);
    fill(create_private(&partial)?)
        .and_then(|()| fs::rename(&partial, path))
        .inspect_err(|_| drop(fs::remove_file(&partial)))?;
    sync_directory(directory)
}

fn create_private(path: &Path) -> io::Result<File> {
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
    use crate::node::ext::backups::LogDirectory;
    use crate::raft::types::{
        Entry, EntryId, Index, Payload, ServerId, SnapshotId, Term, Timestamp,
    };
    use crate::storage::archive::Position;
    use crate::storage::archive::file::{self, Name};
    use crate::storage::snapshot::{Header, Options, Snapshots, Writer};

    #[test]
    fn a_damaged_snapshot_does_not_become_a_backup() {
        let [data, backups] = [(); 2].map(|()| tempfile::tempdir().expect("a directory"));
        let disk = RealDisk::open(data.path()).expect("it exists");
        let (snapshots, _) = Snapshots::open(disk, Options::new("c".to_owned())).expect("empty");
        let mut id = SnapshotId::NONE;
        id.last.term.0 = 1;
        id.last.index.0 = 1;
        let cluster_id = "c".to_owned();
        let membership = vec![ServerId(1)];
        let header = Header { cluster_id, membership, id, state_hash: 0, keys: 0 };
        let source = snapshots.begin(header).and_then(Writer::finish).expect("the disk works");
        let directory = BackupDirectory::new(backups.path(), "c", 1);
        directory.write(100, &source).expect("it is intact");

        let last = source.length_bytes() - 1;
        let flipped = !source.chunk(last, 1).expect("the disk works")[0];
        let file = File::options().write(true).open(source.path()).expect("it exists");
        file.write_all_at(&[flipped], last).expect("the disk works");
        directory.write(200, &source).expect_err("a checksum fails");
        assert_eq!(left(backups.path())[0], [1]);
        assert_eq!(fs::read_dir(backups.path()).expect("readable").count(), 1);
    }

    /// Archives ten entries in each file, one for each second, and adds a backup for each date and
    /// index.
    fn with_log(path: &Path, files: u64, backups: &[(u64, u64)]) -> BackupDirectory {
        let log = LogDirectory::new(path, "c", 1);
        let mut position = Position::default();
        log.newest().expect("a writable directory");
        for first in (1..10 * files).step_by(10) {
            let entry = |index| {
                let id = EntryId::new(Term(1), Index(index));
                let timestamp = Timestamp(1000 * index);
                Entry { id, timestamp, payload: Payload::Noop }
            };
            let entries: Vec<_> = (first..first + 10).map(entry).collect();
            let header = file::Header::new("c", None, position, &entries);
            let name = Name { timestamp: entries[0].timestamp, index: Index(first), nonce: 0 };
            log.write(name, &header, &entries).expect("a writable directory");
            position = header.last;
        }
        let directory = BackupDirectory::new(path, "c", 1);
        add_backups(&directory, backups);
        directory
    }

    fn add_backups(directory: &BackupDirectory, backups: &[(u64, u64)]) {
        for &(unix_s, index) in backups {
            let name = directory.names.backup(BackupName { index: Index(index), unix_s });
            fs::write(directory.path.join(name), [0; 10_000]).expect("a writable directory");
        }
    }

    /// The indexes of the backups, and the first index of each file of the log.
    fn left(path: &Path) -> [Vec<u64>; 2] {
        let index = |entry: fs::DirEntry| {
            Some(Names::new("c", 1).parse_backup(entry.file_name().to_str()?)?.index.0)
        };
        let entries = fs::read_dir(path).expect("readable").flatten();
        let mut backups: Vec<u64> = entries.filter_map(index).collect();
        backups.sort_unstable();
        let log = file::list(&path.join("c-1-log")).unwrap_or_default();
        [backups, log.iter().map(|it| it.index.0).collect()]
    }

    fn prune(directory: &BackupDirectory, now_unix_s: u64) -> [Vec<u64>; 2] {
        let settings = Backup { keep: 2, interval_s: 10, ..Backup::default() };
        directory.prune(now_unix_s, &settings).expect("a writable directory");
        left(&directory.path)
    }

    fn after_pruning(now_unix_s: u64, backups: &[(u64, u64)]) -> [Vec<u64>; 2] {
        let path = tempfile::tempdir().expect("a directory");
        prune(&with_log(path.path(), 6, backups), now_unix_s)
    }

    fn at(index: u64) -> (u64, u64) {
        (index, index)
    }

    const LOG: [u64; 6] = [1, 11, 21, 31, 41, 51];

    #[test]
    fn retention_keeps_the_log_after_every_kept_backup() {
        assert_eq!(after_pruning(45, &[at(25), at(35), at(45)]), [&[35, 45], &LOG[3..]]);
        assert_eq!(after_pruning(45, &[at(9), at(39), at(45)]), [&[39, 45], &LOG[3..]]);
        assert_eq!(after_pruning(45, &[at(9), at(40), at(45)]), [&[40, 45], &LOG[4..]]);
        assert_eq!(after_pruning(99, &[at(70), at(99)]), [&[70, 99], &LOG[5..]]);
    }

    #[test]
    fn the_log_of_backups_that_were_moved_away_is_kept_only_for_the_window() {
        assert_eq!(after_pruning(59, &[at(59)]), [&[59][..], &LOG[4..]]);
    }

    #[test]
    fn retention_goes_by_indexes_whatever_the_dates() {
        let future = [(500, 5), at(15), at(25), at(35), at(45)];
        assert_eq!(after_pruning(45, &future), [&[35, 45], &LOG[3..]]);
        // On the schedule, there are never more backups than these.
        let on_schedule = [(500, 5), at(25), at(35), at(45)];
        assert_eq!(after_pruning(45, &on_schedule), [&[35, 45], &LOG[3..]]);
        assert_eq!(after_pruning(45, &[at(25), (1, 35), (2, 45)]), [&[35, 45], &LOG[3..]]);
        // The clock is still behind.
        let behind = [(505, 5), (515, 15), (525, 25), (1, 35), (11, 45)];
        assert_eq!(after_pruning(11, &behind), [&[15, 25, 35, 45][..], &LOG[1..]]);
    }

    #[test]
    fn a_founding_mark_exempts_the_files_that_it_lists_whatever_the_dates() {
        let path = tempfile::tempdir().expect("a directory");
        let directory = with_log(path.path(), 2, &[(5, 5), (900, 15)]);
        directory.mark_founding(500).expect("a writable directory");
        let mark = fs::read_to_string(path.path().join("c-1-19700101T000820Z.founded"));
        let fixture =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/formats/mark-2.founded");
        assert_eq!(mark.expect("a mark"), fs::read_to_string(fixture).expect("the fixture"));
        with_log(path.path(), 6, &[at(35), at(45), at(55)]);
        assert_eq!(prune(&directory, 55), [[5, 15, 45, 55], [1, 11, 41, 51]]);
    }

    #[test]
    fn the_empty_mark_of_earlier_versions_exempts_the_files_up_to_its_date() {
        let path = tempfile::tempdir().expect("a directory");
        let directory = with_log(path.path(), 6, &[at(5), at(35), at(45), at(55)]);
        for name in ["c-1-19700101T000020Z.founded", "c-1-29990101T000000Z.founded"] {
            create_private(&path.path().join(name)).expect("a new name");
        }
        assert_eq!(prune(&directory, 55), [vec![5, 45, 55], vec![1, 11, 41, 51]]);
    }

    #[test]
    fn a_backup_displaces_the_oldest_log_and_then_extra_backups_but_only_if_it_then_fits() {
        let path = tempfile::tempdir().expect("a directory");
        let directory = with_log(path.path(), 3, &[5, 15, 25].map(at));
        let left_after = |free_bytes, bytes| -> (usize, Vec<u64>) {
            directory.make_space(free_bytes, bytes, 1, 2, 30).expect("a writable directory");
            let [backups, log] = left(path.path());
            (backups.len(), log)
        };
        assert_eq!(left_after(100, 100), (3, vec![1, 11, 21]));
        assert_eq!(left_after(0, 20_000), (3, vec![1, 11, 21]));
        assert_eq!(left_after(99, 100), (3, vec![11, 21]));
        assert_eq!(left_after(0, 10_000), (2, vec![]));
        assert_eq!(left_after(0, 1), (2, vec![]));
    }

    #[test]
    fn early_backups_do_not_push_out_the_scheduled_ones() {
        assert_eq!(after_pruning(45, &[25, 35, 42, 43, 45].map(at))[0], [35, 42, 43, 45]);
    }
}
