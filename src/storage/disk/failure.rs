//! Reports every failed write and sync of a [`RealDisk`](super::RealDisk) to one handler.
//!
//! A failed sync means that the kernel may have dropped data, and not only that of the file in
//! question. A server must then stop, even if the caller could do without its file, as it could
//! without a new snapshot. The rule is enforced here so that no caller can forget it. The caller
//! still gets the error.

use std::io;
use std::path::Path;
use std::sync::OnceLock;

/// Receives the operation, the path and the error.
type Handler = Box<dyn Fn(&'static str, &Path, io::Error) + Send + Sync>;

static HANDLER: OnceLock<Handler> = OnceLock::new();

/// Sets the handler for the whole process. Only the first call has an effect.
pub(crate) fn on_failure(handler: impl Fn(&'static str, &Path, io::Error) + Send + Sync + 'static) {
    HANDLER.get_or_init(|| Box::new(handler));
}

/// Passes on the result of a sync. Any error is a failure, even a lack of space.
pub(crate) fn synced(path: &Path, result: io::Result<()>) -> io::Result<()> {
    result.inspect_err(|error| report("syncing", path, error))
}

/// Passes on the result of a write. Running out of space is no failure: nothing else is lost.
pub(super) fn written(path: &Path, result: io::Result<()>) -> io::Result<()> {
    use io::ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
    result.inspect_err(|error| {
        if !matches!(error.kind(), StorageFull | QuotaExceeded | FileTooLarge) {
            report("writing", path, error);
        }
    })
}

fn report(doing: &'static str, path: &Path, error: &io::Error) {
    if let Some(handler) = HANDLER.get() {
        let copy = error.raw_os_error().map_or(error.kind().into(), io::Error::from_raw_os_error);
        handler(doing, path, copy);
    }
}
