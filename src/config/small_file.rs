//! Reads a file that an operator provides, such as a password or a certificate.
//!
//! The system's errors hide the usual causes: a file of another user, a closed directory above it,
//! a broken link, or a directory that a container engine has put in its place. This names them.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// The first `bytes_max` bytes of a file or a pipe. The error gives the cause, without the path.
pub(crate) fn read(path: &Path, bytes_max: u64) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    match File::open(path).and_then(|file| file.take(bytes_max).read_to_end(&mut bytes)) {
        Ok(_) => Ok(bytes),
        Err(error) => Err(explain(path, &error)),
    }
}

/// The error of an operation on `path`, with its cause if that can be found.
pub(crate) fn explain(path: &Path, error: &io::Error) -> String {
    let cause = match error.kind() {
        ErrorKind::IsADirectory => Some(
            "it is a directory, not a file; a container engine creates one if the file to mount \
             is missing"
                .to_owned(),
        ),
        ErrorKind::NotFound => fs::read_link(path)
            .ok()
            .map(|target| format!("it is a link to {}, which does not exist", target.display())),
        ErrorKind::PermissionDenied => obstacle(path),
        _ => None,
    };
    cause.map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}"))
}

/// The owner and mode of the deepest part of `path` that this user can see.
fn obstacle(path: &Path) -> Option<String> {
    let path = std::path::absolute(path).ok()?;
    let (part, metadata) = path.ancestors().find_map(|it| Some((it, it.metadata().ok()?)))?;
    Some(format!(
        "{} belongs to user {} and group {} with mode {:03o}, and this is user {}; use chown or \
         chmod",
        part.display(),
        metadata.uid(),
        metadata.gid(),
        metadata.mode() & 0o7777,
        rustix::process::geteuid().as_raw(),
    ))
}
