//! Writes one place's subdirectory of the [log archive](crate::storage::archive).

use std::io::{self, ErrorKind, Write};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use super::directory::{create_atomically, create_if_missing, remove_if_present};
use crate::config::limits::THROTTLE_CHUNK_BYTES_MAX;
use crate::config::naming;
use crate::raft::types::{Entry, Index};
use crate::storage::archive::file::{self, Header, Name};
use crate::storage::archive::names::Names;

/// The file that is being written.
const PARTIAL: &str = ".partial";

#[derive(Debug)]
pub struct LogDirectory {
    pub path: PathBuf,
}

impl LogDirectory {
    /// Touches no file.
    pub fn new(backups: &Path, cluster: &str, server: u32) -> LogDirectory {
        let names = Names::new(cluster, naming::place(server));
        LogDirectory { path: backups.join(names.log_directory()) }
    }

    /// The newest file that is intact. Creates the directory if it is missing.
    pub fn newest(&self) -> io::Result<Option<(Name, Header)>> {
        create_if_missing(&self.path)?;
        for name in file::list(&self.path)?.into_iter().rev() {
            let path = name.path_in(&self.path);
            match file::read(&path) {
                Ok((header, _)) => return Ok(Some((name, header))),
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) if error.raw_os_error().is_some() => return Err(error),
                Err(error) => log::warn!("cannot use the archived file={path:?}: {error}"),
            }
        }
        Ok(None)
    }

    /// Whether a file is still as it was written. It is not if a volume was mounted or unmounted.
    pub fn has(&self, name: Name, header: &Header) -> bool {
        file::read_header(&name.path_in(&self.path)).is_ok_and(|found| found == *header)
    }

    /// Passes the entries of each file that reaches into `indexes` to `correct`, and writes the
    /// file again if that returns `true`. A damaged file is left as it is.
    pub fn correct(
        &self,
        indexes: RangeInclusive<Index>,
        correct: impl Fn(&mut [Entry]) -> bool,
    ) -> io::Result<()> {
        for name in file::list(&self.path)?.into_iter().filter(|it| it.index <= *indexes.end()) {
            let path = name.path_in(&self.path);
            if file::read_header(&path).is_ok_and(|it| it.last.index() >= *indexes.start())
                && let Ok((header, mut entries)) = file::read(&path)
                && correct(&mut entries)
            {
                self.write(name, &header, &entries)?;
                log::info!("corrected the archived file={path:?} after `skip-entry`");
            }
        }
        Ok(())
    }

    /// Creates or replaces a file, atomically and durably.
    pub fn write(&self, name: Name, header: &Header, entries: &[Entry]) -> io::Result<()> {
        remove_if_present(&self.path.join(PARTIAL))?;
        create_atomically(&self.path, PARTIAL, &name.path_in(&self.path), |mut file| {
            // The journal may be on the same disk, and its syncs would wait for a large one.
            for chunk in file::encode(header, entries).chunks(THROTTLE_CHUNK_BYTES_MAX as usize) {
                file.write_all(chunk)?;
                file.sync_data()?;
            }
            Ok(())
        })
    }
}
