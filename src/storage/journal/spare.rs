//! Spares: preallocated files that are ready to become the next segment.

use std::io;

use crate::storage::disk::{Disk, DiskFile, Throttle};

static ZEROS: [u8; 64 * 1024] = [0; 64 * 1024];

/// A preallocated file that can become the next segment.
#[derive(Debug)]
pub struct Spare<F> {
    pub(super) name: String,
    pub(super) file: F,
    /// How much of it has been written, with zeros or with obsolete batches.
    pub(super) reserved_bytes: u64,
}

/// Creates a spare and fills it with zeros, `step_bytes` at a time. `None` if space is short.
pub(super) fn create_spare<D: Disk>(
    disk: &D,
    name: &str,
    bytes: u64,
    step_bytes: u64,
    throttle: &Throttle,
) -> io::Result<Option<Spare<D::File>>> {
    let mut file = match disk.create(name) {
        Ok(file) => file,
        Err(error) if is_no_space(&error) => return Ok(None),
        Err(error) => return Err(error),
    };
    let mut from = 0;
    while from < bytes {
        let to = bytes.min(from + step_bytes);
        let is_filled = throttle.run(|| zero_fill(&mut file, from, to))?;
        if !is_filled || throttle.is_urgent() {
            disk.remove(name)?; // the space is needed elsewhere
            return Ok(None);
        }
        from = to;
    }
    disk.sync_directory()?;
    Ok(Some(Spare { name: name.to_owned(), file, reserved_bytes: bytes }))
}

/// Writes and syncs zeros. Returns `false` if a write finds the disk full. A failed sync is always
/// an error.
pub(super) fn zero_fill(file: &mut impl DiskFile, from: u64, to: u64) -> io::Result<bool> {
    let mut at = from;
    while at < to {
        let length = ZEROS.len().min(usize::try_from(to - at).unwrap_or(usize::MAX));
        match file.write_at(at, &ZEROS[..length]) {
            Ok(()) => at += length as u64,
            Err(error) if is_no_space(&error) => return Ok(false),
            Err(error) => return Err(error),
        }
    }
    file.sync()?;
    Ok(true)
}

/// Whether the error means a full disk or an exhausted quota, as opposed to a broken disk.
pub fn is_no_space(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}
