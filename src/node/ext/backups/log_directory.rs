//! One place's subdirectory of the [log archive](crate::storage::archive): writing, and retention.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

use super::directory::{create_if_missing, create_private};
use crate::config::limits::THROTTLE_CHUNK_BYTES_MAX;
use crate::config::naming;
use crate::raft::types::{Entry, Index};
use crate::storage::archive::file::{self, DIRECTORY_SUFFIX, Header, Name};

/// The file that is being written.
const PARTIAL: &str = ".partial";

#[derive(Debug)]
pub struct LogDirectory {
    pub path: PathBuf,
}

impl LogDirectory {
    /// Touches no file.
    pub fn new(backups: &Path, cluster: &str, server: u32) -> LogDirectory {
        let place = naming::place(server);
        LogDirectory { path: backups.join(format!("{cluster}-{place}{DIRECTORY_SUFFIX}")) }
    }

    /// The newest file that is intact. Creates the directory if it is missing.
    pub fn newest(&self) -> io::Result<Option<(Name, Header)>> {
        create_if_missing(&self.path)?;
        for name in file::list(&self.path)?.into_iter().rev() {
            let path = name.path_in(&self.path);
            match file::read(&path) {
                Ok((header, _)) => return Ok(Some((name, header))),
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

    /// Creates or replaces a file, atomically and durably.
    pub fn write(&self, name: Name, header: &Header, entries: &[Entry]) -> io::Result<()> {
        let partial = self.path.join(PARTIAL);
        remove_if_present(&partial)?;
        let write = || {
            let mut file = create_private(&partial)?;
            // The journal may be on the same disk, and its syncs would wait for a large one.
            for chunk in file::encode(header, entries).chunks(THROTTLE_CHUNK_BYTES_MAX as usize) {
                file.write_all(chunk)?;
                file.sync_data()?;
            }
            fs::rename(&partial, name.path_in(&self.path))
        };
        write().inspect_err(|_| drop(fs::remove_file(&partial)))?;
        File::open(&self.path)?.sync_all()
    }

    /// Removes the files that end at or before `oldest_base`. Those that begin before
    /// `founded_unix_s` stay, because they may follow the backups of a lost cluster. So does the
    /// newest file, at which the archive resumes after a restart.
    pub fn prune(&self, oldest_base: Index, founded_unix_s: Option<u64>) -> io::Result<()> {
        let mut names = match file::list(&self.path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            listed => listed?,
        };
        names.pop();
        let is_obsolete = |header: Header| {
            header.last.index() <= oldest_base && is_after(&header, founded_unix_s)
        };
        let paths = names.iter().filter(|it| it.index <= oldest_base);
        let paths = paths.map(|name| name.path_in(&self.path));
        let obsolete = paths.filter(|path| file::read_header(path).is_ok_and(is_obsolete));
        // If one file cannot be removed, the others still are.
        obsolete.map(|path| remove_if_present(&path)).fold(Ok(()), Result::and)
    }

    /// The files since `founded_unix_s`, oldest first, each with its size.
    pub(super) fn files_since(&self, founded_unix_s: Option<u64>) -> Vec<(PathBuf, u64)> {
        let names = file::list(&self.path).unwrap_or_default();
        let paths = names.iter().map(|name| name.path_in(&self.path));
        let is_current =
            |path: &PathBuf| file::read_header(path).is_ok_and(|it| is_after(&it, founded_unix_s));
        let with_size = |path: PathBuf| fs::metadata(&path).ok().map(|it| (path, it.len()));
        paths.filter(is_current).filter_map(with_size).collect()
    }
}

fn is_after(header: &Header, founded_unix_s: Option<u64>) -> bool {
    founded_unix_s.is_none_or(|founded| header.first.unix_ms() / 1000 > founded)
}

fn remove_if_present(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        result => result,
    }
}
