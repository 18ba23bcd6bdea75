//! `committed.json`: an entry of the journal that the server has known to be committed.
//!
//! Raft does not persist the commit index, and the server never reads this file. It is for
//! `restore --until`, which has no cluster to ask. A committed entry stays committed, so an
//! outdated, torn or missing file only means that less is known. The file is therefore overwritten
//! in place and never synced, and errors are ignored.

use std::fs::{self, File};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::layout::COMMITTED;
use crate::raft::types::EntryId;

/// Every version is padded with spaces to this length.
const FILE_BYTES: usize = 128;

#[derive(Serialize, Deserialize)]
struct Stored {
    entry: EntryId,
    crc32: u32,
}

/// The file of one data directory.
#[derive(Debug)]
pub(crate) struct CommittedFile {
    path: PathBuf,
    file: Option<File>,
    written: EntryId,
}

impl CommittedFile {
    pub(crate) fn in_directory(directory: &Path) -> CommittedFile {
        CommittedFile { path: directory.join(COMMITTED), file: None, written: EntryId::default() }
    }

    pub(crate) fn read(&self) -> Option<EntryId> {
        let Stored { entry, crc32 } = serde_json::from_slice(&fs::read(&self.path).ok()?).ok()?;
        (crc32 == checksum(entry)).then_some(entry)
    }

    /// A restarted server knows less than the file does, until it has heard from a leader. So the
    /// entry in the file is never replaced by an earlier one.
    pub(crate) fn record(&mut self, entry: EntryId) {
        if self.file.is_none() && entry.index > self.written.index {
            self.written = self.read().unwrap_or_default();
            self.file = File::options()
                .write(true)
                .create(true)
                .truncate(false)
                .mode(0o600)
                .open(&self.path)
                .ok();
        }
        if let Some(file) = self.file.as_ref().filter(|_| entry.index > self.written.index) {
            let mut bytes = [b' '; FILE_BYTES];
            let stored = Stored { entry, crc32: checksum(entry) };
            serde_json::to_writer(&mut bytes[..], &stored).expect("three numbers fit");
            if file.write_all_at(&bytes, 0).is_ok() {
                self.written = entry;
            }
        }
    }
}

fn checksum(entry: EntryId) -> u32 {
    crc32fast::hash([entry.term.0, entry.index.0].map(u64::to_le_bytes).as_flattened())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::types::{Index, Term};

    #[test]
    fn the_entry_survives_a_restart_and_a_damaged_file_names_none() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let open = || CommittedFile::in_directory(directory.path());
        let entry = |index| EntryId::new(Term(2), Index(index));
        open().record(entry(777_777));
        open().record(entry(5));
        assert_eq!(open().read(), Some(entry(777_777)));
        let text = fs::read_to_string(open().path).expect("a readable file");
        fs::write(open().path, text.replacen("777777", "777779", 1)).expect("a writable file");
        assert_eq!(open().read(), None);
    }
}
