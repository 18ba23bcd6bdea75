//! Reads the headers of the files in a backup directory. Retention, `log verify` and `restore` all
//! begin here.
//!
//! Servers and people add and remove files meanwhile. A file that has vanished is left out, and is
//! not damaged. Retention removes a backup before its log, so a backup counts only if it is still
//! there after the log has been listed.

use std::path::{Path, PathBuf};
use std::{fmt, fs, io};

use super::Position;
use super::file::{self, DIRECTORY_SUFFIX, Header};
use crate::storage::disk::RealDisk;
use crate::storage::snapshot;
use crate::storage::state_file::{self, StateFileError};

/// A backup.
#[derive(Clone, Debug)]
pub(crate) struct Base {
    pub(crate) path: PathBuf,
    pub(super) cluster_id: String,
    pub(crate) position: Position,
}

#[derive(Debug)]
pub(crate) struct LogFile {
    pub(crate) path: PathBuf,
    pub(crate) header: Header,
}

#[derive(Debug, Default)]
pub(super) struct Listing {
    /// All names at the top of the directory.
    pub(super) names: Vec<String>,
    pub(super) bases: Vec<Base>,
    /// The files of each subdirectory are in the order of their names.
    pub(super) files: Vec<LogFile>,
    /// For each file whose header cannot be read, its path and the reason.
    pub(super) unreadable: Vec<String>,
}

impl Listing {
    /// `is_wanted` gets each name at the top of the directory. A wanted file is read as a backup.
    pub(super) fn read(directory: &Path, is_wanted: &dyn Fn(&str) -> bool) -> io::Result<Listing> {
        let mut listing = Listing::default();
        let disk = RealDisk::open(directory)?;
        let names = names_in(directory)?;
        for name in names.iter().filter(|name| is_wanted(name)) {
            let path = directory.join(name);
            if !path.is_dir() {
                match read_base(&disk, name, &path) {
                    Ok(base) => listing.bases.push(base),
                    Err(error) => listing.unreadable.extend(unusable(&path, &error)),
                }
            } else if name.ends_with(DIRECTORY_SUFFIX) {
                listing.read_log(&path)?;
            }
        }
        listing.bases.retain(|base| !has_vanished(&base.path));
        Ok(Listing { names, ..listing })
    }

    fn read_log(&mut self, directory: &Path) -> io::Result<()> {
        let names = match file::list(directory) {
            Err(_) if has_vanished(directory) => Vec::new(),
            listed => listed?,
        };
        for path in names.iter().map(|name| name.path_in(directory)) {
            match file::read_header(&path) {
                Ok(header) => self.files.push(LogFile { path, header }),
                Err(error) => self.unreadable.extend(unusable(&path, &error)),
            }
        }
        Ok(())
    }
}

/// What to report about a file that could not be read: nothing if it has been removed.
pub(crate) fn unusable(path: &Path, reason: &dyn fmt::Display) -> Option<String> {
    (!has_vanished(path)).then(|| format!("cannot use {}: {reason}", path.display()))
}

pub(super) fn has_vanished(path: &Path) -> bool {
    path.symlink_metadata().is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
}

/// The last part of a path. It is empty unless it is UTF-8, as all our names are.
pub(super) fn name_of(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

/// Leaves out hidden files, and thereby unfinished ones.
pub(super) fn names_in(directory: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(directory)? {
        names.extend(entry?.file_name().into_string().ok().filter(|it| !it.starts_with('.')));
    }
    names.sort_unstable();
    Ok(names)
}

fn read_base(disk: &RealDisk, name: &str, path: &Path) -> Result<Base, StateFileError> {
    let reader = snapshot::open(disk, name)?;
    let cluster_id = reader.header().cluster_id.clone();
    let id = reader.header().id;
    let position = Position::new(id, &state_file::read_cluster(reader)?);
    Ok(Base { path: path.to_owned(), cluster_id, position })
}
