//! One place's files in the backup directory, which other servers and programs may share.
//!
//! It uses `std::fs` and not a `RealDisk`, because a failed write to one of those stops the server.

use std::fs::{self, DirBuilder, File, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use super::names::{Entry, Kind, Names};
use crate::naming;
use crate::storage::disk::{RealDisk, Throttle, Urgency};
use crate::storage::snapshot::{self, SnapshotFile};

/// The backup directory, as one server sees it.
#[derive(Debug)]
pub struct BackupDirectory {
    path: PathBuf,
    names: Names,
    server: u32,
}

impl BackupDirectory {
    /// Touches no file.
    pub fn new(path: &Path, cluster: &str, server: u32) -> BackupDirectory {
        let names = Names::new(cluster, naming::place(server));
        BackupDirectory { path: path.to_owned(), names, server }
    }

    /// This place's files up to a time, oldest first. Creates the directory if it is missing.
    ///
    /// Later files were written before the clock was set back. They must not suspend the backups
    /// until their time has come, nor count as the newest ones.
    pub fn list(&self, until_unix_s: u64) -> io::Result<Vec<Entry>> {
        if !self.path.is_dir() {
            DirBuilder::new().recursive(true).mode(0o700).create(&self.path)?;
            File::open(self.path.join(".."))?.sync_all()?;
        }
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
        for name in self.file_names()?.iter().filter(|name| self.names.is_partial(name)) {
            fs::remove_file(self.path.join(name))?;
        }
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

    /// Removes all but the last `keep` backups up to a time. Those of an earlier cluster stay.
    pub fn prune(&self, until_unix_s: u64, keep: usize) -> io::Result<()> {
        let entries = self.list(until_unix_s)?;
        let newest_first = entries.into_iter().rev().take_while(|it| it.kind != Kind::Founded);
        let removals = newest_first.skip(keep).map(|entry| fs::remove_file(self.path_of(entry)));
        // One that cannot be removed must not shield the others.
        removals.filter_map(Result::err).reduce(|first, _| first).map_or(Ok(()), Err)
    }

    fn path_of(&self, entry: Entry) -> PathBuf {
        self.path.join(self.names.of(entry))
    }

    fn sync(&self) -> io::Result<()> {
        File::open(&self.path)?.sync_all()
    }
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
    use crate::raft::types::{ServerId, SnapshotId};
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
}
