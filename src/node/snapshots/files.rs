//! The open snapshot files: the newest, and older ones that a follower is still receiving.
//!
//! An open file stays readable after it has been unlinked.

use std::time::{Instant, SystemTime};

use crate::locks::{Condvar, Mutex};
use crate::raft::message::{InstallSnapshot, Message};
use crate::raft::types::{Bytes, Index, SnapshotId};
use crate::storage::disk::RealDisk;
use crate::storage::snapshot::SnapshotFile;

/// The open files. The lock is held to find a file, never while reading one.
#[derive(Debug, Default)]
pub struct SnapshotFiles {
    open: Mutex<Open>,
    /// Signalled when a snapshot has been added or has failed.
    changed: Condvar,
}

#[derive(Debug, Default)]
struct Open {
    files: Vec<SnapshotFile<RealDisk>>,
    /// How many snapshots could not be written.
    failures: u64,
    last_save: LastSave,
    /// Why the last attempt to save or receive a snapshot has failed.
    failure: Option<String>,
}

/// What LASTSAVE and INFO report.
#[derive(Clone, Copy, Debug, Default)]
pub struct LastSave {
    /// When a snapshot was last added, or found to be up to date.
    pub at: Option<SystemTime>,
    /// A snapshot has failed since then.
    pub has_failed: bool,
}

impl Open {
    fn newest(&self) -> Option<&SnapshotFile<RealDisk>> {
        self.files.iter().max_by_key(|file| file.id().last.index)
    }
}

/// Why [`SnapshotFiles::wait_for`] returned no snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoSnapshot {
    Failed,
    TimedOut,
}

impl SnapshotFiles {
    pub fn new(recovered: Option<SnapshotFile<RealDisk>>) -> SnapshotFiles {
        let files = SnapshotFiles::default();
        recovered.into_iter().for_each(|file| files.add(file));
        files
    }

    pub fn add(&self, file: SnapshotFile<RealDisk>) {
        self.record_up_to_date();
        let mut open = self.open.lock();
        open.files.push(file);
        open.failure = None;
        self.changed.notify_all();
    }

    /// Records that the state has just been saved, or needed no saving.
    pub fn record_up_to_date(&self) {
        self.open.lock().last_save = LastSave { at: Some(SystemTime::now()), has_failed: false };
    }

    /// Records why a snapshot was not saved or received, until the next one is added.
    pub fn set_failure(&self, reason: String) {
        self.open.lock().failure = Some(reason);
    }

    pub fn failure(&self) -> Option<String> {
        self.open.lock().failure.clone()
    }

    pub fn last_save(&self) -> LastSave {
        self.open.lock().last_save
    }

    /// Records that a snapshot could not be written.
    pub fn record_failure(&self) {
        let mut open = self.open.lock();
        open.failures += 1;
        open.last_save.has_failed = true;
        self.changed.notify_all();
    }

    /// Waits for a snapshot at `index` or later. Calls `request_snapshot`, without holding the
    /// lock, whenever the newest one is too old.
    pub fn wait_for(
        &self,
        index: Index,
        deadline: Instant,
        request_snapshot: impl Fn(),
    ) -> Result<SnapshotFile<RealDisk>, NoSnapshot> {
        let failures = self.open.lock().failures;
        loop {
            let mut seen = SnapshotId::NONE;
            if let Some(file) = self.open.lock().newest() {
                seen = file.id();
                if seen.last.index >= index {
                    return Ok(file.clone());
                }
            }
            request_snapshot();
            let mut open = self.open.lock();
            while open.newest().map_or(SnapshotId::NONE, SnapshotFile::id) == seen {
                if open.failures > failures {
                    return Err(NoSnapshot::Failed);
                }
                if self.changed.wait_until(&mut open, deadline).timed_out() {
                    return Err(NoSnapshot::TimedOut);
                }
            }
        }
    }

    /// Closes all files except `in_use`.
    pub fn keep_only(&self, in_use: &[SnapshotId]) {
        let is_unused = |file: &mut SnapshotFile<_>| !in_use.contains(&file.id());
        let closed: Vec<_> = self.open.lock().files.extract_if(.., is_unused).collect();
        drop(closed); // outside the lock: freeing an unlinked file is slow
    }

    pub fn newest(&self) -> Option<SnapshotFile<RealDisk>> {
        self.open.lock().newest().cloned()
    }

    fn get(&self, id: SnapshotId) -> Option<SnapshotFile<RealDisk>> {
        self.open.lock().files.iter().find(|file| file.id() == id).cloned()
    }

    /// Reads the data of each InstallSnapshot message: the core gives only offset and length.
    ///
    /// An unreadable chunk is sent as zeros. If it were omitted, the follower would request it
    /// forever. With zeros it rejects the whole file, and the core moves on to a new snapshot.
    pub fn read_chunks(&self, messages: &mut Vec<Message>) {
        messages.retain_mut(|message| match message {
            Message::InstallSnapshot(chunk) => self.read_chunk(chunk),
            _ => true,
        });
    }

    /// Returns `false` if the message cannot be sent.
    fn read_chunk(&self, chunk: &mut InstallSnapshot) -> bool {
        if chunk.length_bytes == 0 {
            return true;
        }
        let Some(file) = self.get(chunk.snapshot) else {
            log::error!("cannot send snapshot={}: it is not open", chunk.snapshot);
            return false;
        };
        let length = usize::try_from(chunk.length_bytes).expect("a chunk fits in a message");
        let bytes = file.chunk(chunk.offset_bytes, length).unwrap_or_else(|error| {
            log::error!("cannot read snapshot={}: {error}", chunk.snapshot);
            vec![0; length]
        });
        assert_eq!(bytes.len(), length, "the core requests only bytes within the file");
        chunk.data = Bytes(bytes.into());
        true
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::raft::types::EntryId;
    use crate::raft::types::{ServerId, Term};
    use crate::storage::snapshot::{Header, Options, Snapshots, Writer, file_name};

    fn id(index: u64) -> SnapshotId {
        SnapshotId { last: EntryId::new(Term(1), Index(index)), ..SnapshotId::NONE }
    }

    /// Writes an empty snapshot for each id.
    fn files_with(directory: &Path, ids: &[SnapshotId]) -> SnapshotFiles {
        let disk = RealDisk::open(directory).expect("the directory exists");
        let (snapshots, _) = Snapshots::open(disk, Options::new("c".to_owned())).expect("empty");
        let files = SnapshotFiles::default();
        for &id in ids {
            let cluster_id = "c".to_owned();
            let membership = vec![ServerId(1)];
            let header = Header { cluster_id, membership, id, state_hash: 0, keys: 0 };
            files.add(snapshots.begin(header).and_then(Writer::finish).expect("the disk works"));
        }
        files
    }

    #[test]
    fn a_replaced_snapshot_stays_readable_for_a_backup_or_a_follower() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let ids @ [backed_up, being_sent, _unused, newest] = [1, 2, 3, 4].map(id);
        let files = files_with(directory.path(), &ids);
        let backup = files.get(backed_up).expect("it is open");

        files.keep_only(&[being_sent, newest]);
        assert_eq!(ids.map(|id| files.get(id).is_some()), [false, true, false, true]);
        assert!(backup.chunk(0, 1).is_ok());
    }

    #[test]
    fn an_unreadable_chunk_is_sent_as_zeros() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let files = files_with(directory.path(), &[id(1)]);
        let total_bytes = files.newest().expect("it was added").length_bytes();
        let path = directory.path().join(file_name(id(1).last));
        let file = std::fs::File::options().write(true).open(path).expect("the file exists");
        file.set_len(total_bytes / 2).expect("the disk works");

        let mut messages = vec![Message::InstallSnapshot(InstallSnapshot {
            term: Term(1),
            snapshot: id(1),
            total_bytes,
            offset_bytes: 0,
            length_bytes: total_bytes,
            data: Bytes::default(),
        })];
        files.read_chunks(&mut messages);
        let [Message::InstallSnapshot(chunk)] = &messages[..] else { panic!("it was omitted") };
        assert_eq!(chunk.data.0.len() as u64, total_bytes);
        assert!(chunk.data.0.iter().all(|byte| *byte == 0));
    }
}
