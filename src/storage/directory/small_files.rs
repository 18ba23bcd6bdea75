//! Reads and replaces the small files at the top of a data directory.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, fchown};
use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::error::{DirectoryError, io_error};
use super::fs::{open_disk, sync_directory};
use crate::storage::disk::replace::replace;

/// `None` if there is no such file.
pub(super) fn read(file: &Path) -> Result<Option<Vec<u8>>, DirectoryError> {
    match fs::read(file) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        read => read.map(Some).map_err(io_error("reading", file)),
    }
}

/// `None` if there is no such file.
pub(super) fn read_json<T: DeserializeOwned>(file: &Path) -> Result<Option<T>, DirectoryError> {
    let parsed = read(file)?.map(|bytes| serde_json::from_slice(&bytes)).transpose();
    parsed.map_err(|error| DirectoryError::Damaged { file: file.to_owned(), source: error.into() })
}

pub(super) fn write_json(
    directory: &Path,
    temporary: &str,
    name: &str,
    value: &impl Serialize,
) -> Result<(), DirectoryError> {
    let bytes = serde_json::to_vec(value).expect("text and numbers serialize to JSON");
    let replaced = replace(&open_disk(directory)?, temporary, name, &bytes);
    replaced.map_err(io_error("writing", &directory.join(name)))
}

/// Durably replaces a file on behalf of an operator. If that is root, the file gets the owner of
/// the directory, so that a server which runs as another user can read it.
pub(crate) fn replace_for_owner(
    directory: &Path,
    temporary: &str,
    name: &str,
    bytes: &[u8],
) -> io::Result<()> {
    let mut file = create_private(&directory.join(temporary))?;
    let owner = fs::metadata(directory)?.uid();
    if file.metadata()?.uid() == 0 && owner != 0 {
        fchown(&file, Some(owner), None)?;
    }
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(directory.join(temporary), directory.join(name))?;
    sync_directory(directory)
}

pub(super) fn create_private(path: &Path) -> io::Result<File> {
    let _usually_absent = fs::remove_file(path);
    File::options().write(true).create_new(true).mode(0o600).open(path)
}
