//! Resets a lost password, for whoever can write to a server's data directory.
//!
//! `raft-server reset-password` leaves a hash there. At its next SIGHUP or start, the server
//! submits it as the only password of `default`, with all rights, and removes the file.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};

use super::{Digest, Parameters};
use crate::config::Password;
use crate::kv::users::PasswordHash;
use crate::storage::directory::replace_for_owner;

const FILE: &str = "reset-password.json";
const FILE_NEW: &str = "reset-password.json.new";
const FILE_BYTES_MAX: u64 = 4096;

pub fn path(data: &Path) -> PathBuf {
    data.join(FILE)
}

/// Leaves the hash of `password` in a server's data directory, and returns the file's path. At its
/// next SIGHUP or start, that server makes it the only password of `default`, with all rights.
pub fn request_password_reset(data: &Path, password: &Password) -> io::Result<PathBuf> {
    let hash = Parameters::random().hash(&Digest::of(password.as_bytes()));
    replace_for_owner(data, FILE_NEW, FILE, &serde_json::to_vec(&hash)?)?;
    Ok(path(data))
}

/// The hash in the file, if there is a file.
pub fn read(data: &Path) -> io::Result<Option<PasswordHash>> {
    let file = match File::open(path(data)) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        file => file?,
    };
    // The parser's message could quote the file, and somebody may have put a password there.
    let hash = serde_json::from_reader(file.take(FILE_BYTES_MAX))
        .map_err(|_| io::Error::other("it was not written by `raft-server reset-password`"))?;
    Ok(Some(hash))
}

/// Removes the file durably, unless it has been replaced since `done` was read from it.
pub fn remove(data: &Path, done: &PasswordHash) -> io::Result<()> {
    if read(data)?.as_ref() == Some(done) {
        fs::remove_file(path(data))?;
        File::open(data)?.sync_all()?;
    }
    Ok(())
}

/// Whether the data directory may have a request.
pub fn is_requested(data: &Path) -> bool {
    !matches!(read(data), Ok(None))
}
