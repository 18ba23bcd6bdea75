//! The files that say what is committed, and that keep it from being lost in silence.
//!
//! Raft does not persist the commit index. `committed.json` holds an entry of the journal that the
//! server has known to be committed. With it, a server notices that the end of its own journal is
//! gone, or that a leader lacks committed entries (`server/ext/rollback.rs`). `restore --until`,
//! which has no cluster to ask, reads it too. A committed entry stays committed, so an outdated,
//! torn or missing file only means that less is known. The file is therefore overwritten in place
//! and never synced, and errors are ignored.
//!
//! `compacted.json` has the same format. It holds the last entry that the server has dropped from
//! memory without a snapshot (`server/ext/long_journal.rs`). If it is outdated, a start takes more
//! memory, so it is synced now and then.
//!
//! `rollback.txt` says that a leader did lack such entries. The server does not start while that
//! file exists, because its log may be the only copy of them.

use core::fmt::NumBuffer;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use serde::Deserialize;

use super::error::{DirectoryError, io_error};
use super::fs::open_disk;
use super::layout::{COMMITTED, COMPACTED, JOURNAL, ROLLBACK, ROLLBACK_NEW};
use super::small_files;
use crate::raft::types::{EntryId, Index};
use crate::storage::disk::failure;
use crate::storage::disk::replace::replace;

/// Every version is padded with spaces to this length.
const FILE_BYTES: usize = 128;

#[derive(Deserialize)]
struct Stored {
    entry: EntryId,
    crc32: u32,
}

/// A file that names one committed entry.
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

    pub(crate) fn of_compaction(directory: &Path) -> CommittedFile {
        CommittedFile { path: directory.join(COMPACTED), file: None, written: EntryId::default() }
    }

    /// A failure stops the server, as with any other file of its directory.
    pub(crate) fn sync(&self) {
        if let Some(file) = &self.file {
            let _is_reported = failure::synced(&self.path, file.sync_data());
        }
    }

    /// Makes sure that the file names no entry after `entry`.
    pub(crate) fn lower_to(mut self, entry: EntryId) -> Result<(), DirectoryError> {
        if self.read_index() > entry.index {
            fs::remove_file(&self.path).map_err(io_error("removing", &self.path))?;
            self.record(entry);
        }
        Ok(())
    }

    pub(crate) fn read(&self) -> Option<EntryId> {
        let Stored { entry, crc32 } = serde_json::from_slice(&fs::read(&self.path).ok()?).ok()?;
        (crc32 == checksum(entry)).then_some(entry)
    }

    /// The index of the entry, or 0 if there is none.
    pub(crate) fn read_index(&self) -> Index {
        self.read().unwrap_or_default().index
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
        if let Some(file) = self.file.as_ref().filter(|_| entry.index > self.written.index)
            && file.write_all_at(&encode(entry), 0).is_ok()
        {
            self.written = entry;
        }
    }
}

/// The JSON of [`Stored`]. This runs after every sync, where a serializer would cost too much.
fn encode(entry: EntryId) -> [u8; FILE_BYTES] {
    let mut bytes = [b' '; FILE_BYTES];
    let mut end = 0;
    let mut append = |text: &str| {
        bytes[end..end + text.len()].copy_from_slice(text.as_bytes());
        end += text.len();
    };
    append(r#"{"entry":{"term":"#);
    append(entry.term.0.format_into(&mut NumBuffer::new()));
    append(r#","index":"#);
    append(entry.index.0.format_into(&mut NumBuffer::new()));
    append(r#"},"crc32":"#);
    append(checksum(entry).format_into(&mut NumBuffer::new()));
    append("}");
    bytes
}

fn checksum(entry: EntryId) -> u32 {
    crc32fast::hash([entry.term.0, entry.index.0].map(u64::to_le_bytes).as_flattened())
}

/// Fails if the log ends at `last`, before what was `committed`. The journal cannot show that:
/// a truncated or missing newest segment looks like a torn write.
pub(crate) fn check_log_end(
    directory: &Path,
    committed: Index,
    last: Index,
) -> Result<(), DirectoryError> {
    if last >= committed {
        return Ok(());
    }
    let problem = format!(
        "the log ends at index {last}, but according to {COMMITTED} this server had stored the \
         committed entries up to index {committed}"
    );
    let source = io::Error::new(io::ErrorKind::InvalidData, problem);
    Err(DirectoryError::Damaged { file: directory.join(JOURNAL), source })
}

/// The path and the text of `rollback.txt`, if it exists.
pub(crate) fn read_rollback(directory: &Path) -> Result<Option<(PathBuf, String)>, DirectoryError> {
    let file = directory.join(ROLLBACK);
    let text = small_files::read(&file)?.map(|it| String::from_utf8_lossy(&it).trim().to_owned());
    Ok(text.map(|text| (file, text)))
}

/// Writes `rollback.txt` durably, and returns its path.
pub(crate) fn write_rollback(directory: &Path, text: &str) -> Result<PathBuf, DirectoryError> {
    let file = directory.join(ROLLBACK);
    let line = format!("{text}\n");
    let written = replace(&open_disk(directory)?, ROLLBACK_NEW, ROLLBACK, line.as_bytes());
    written.map_err(io_error("writing", &file))?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::types::Term;

    #[test]
    fn the_entry_survives_a_restart_and_a_damaged_file_names_none() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let open = || CommittedFile::in_directory(directory.path());
        let entry = |index| EntryId::new(Term(2), Index(index));
        open().record(entry(777_777));
        open().record(entry(5));
        assert_eq!(open().read(), Some(entry(777_777)));
        let text = fs::read_to_string(open().path).expect("a readable file");
        let fixture = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/formats/committed-1.json");
        assert_eq!(text, fs::read_to_string(fixture).expect("the fixture"));
        fs::write(open().path, text.replacen("777777", "777779", 1)).expect("a writable file");
        assert_eq!(open().read(), None);
    }
}
