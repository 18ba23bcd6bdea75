//! `clock.json`: this server's wall clock minus log time, from which it measures its downtime.
//!
//! A missing file only keeps the downtime from counting, but an outdated one could expire keys
//! early. So the file is overwritten in place, which works on a full disk and leaves a wrong CRC if
//! it is torn, and it is removed if even that fails for lack of space.

use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use super::error::DirectoryError;
use super::fs::open_disk;
use super::layout::CLOCK;
use crate::storage::disk::replace::write_temporary;
use crate::storage::disk::{Disk, DiskFile, RealDisk};
use crate::storage::journal::JournalError;
use crate::storage::journal::reserve::is_no_space;

/// Every version is padded with spaces to this length.
const FILE_BYTES: usize = 64;

/// The interval between attempts while the disk is full.
const RETRY_AFTER: Duration = Duration::from_secs(1);

#[derive(Serialize, Deserialize)]
struct Stored {
    offset_ms: i64,
    crc32: u32,
}

/// The file of an open directory.
#[derive(Debug)]
pub(crate) struct ClockFile<D: Disk = RealDisk> {
    root: D,
    /// An offset for which there was no space, and when to try again.
    pub(crate) pending: Option<(i64, Instant)>,
}

impl ClockFile {
    /// `path` must be a locked data directory.
    pub(crate) fn open(path: &Path) -> Result<ClockFile, DirectoryError> {
        Ok(ClockFile { root: open_disk(path)?, pending: None })
    }
}

impl<D: Disk> ClockFile<D> {
    /// The recorded offset, unless the file is missing or damaged.
    pub(crate) fn read(&self) -> Option<i64> {
        match self.root.read(CLOCK).and_then(|bytes| decode(&bytes)) {
            Ok(offset_ms) => Some(offset_ms),
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            Err(error) => {
                log::warn!(
                    "cannot read {}: {error}; the time for which this server was down may not \
                     count toward expiry",
                    self.root.path(CLOCK).display()
                );
                None
            }
        }
    }

    /// Durably records an offset. With `None`, only retries one for which there was no space.
    pub(crate) fn record(&mut self, offset_ms: Option<i64>) -> Result<(), JournalError> {
        if let Some((pending_ms, retry_at)) = &mut self.pending {
            *pending_ms = offset_ms.unwrap_or(*pending_ms);
            if Instant::now() < *retry_at {
                return Ok(());
            }
        }
        let Some(offset_ms) = self.pending.take().map(|(ms, _)| ms).or(offset_ms) else {
            return Ok(());
        };
        let written = match self.write(&encode(offset_ms)) {
            Err(error) if is_no_space(&error) => {
                self.pending = Some((offset_ms, Instant::now() + RETRY_AFTER));
                self.remove()
            }
            written => written,
        };
        let file = self.root.path(CLOCK);
        written.map_err(|source| JournalError::Io { doing: "writing", file, source })
    }

    fn write(&self, bytes: &[u8]) -> io::Result<()> {
        if self.root.length_bytes(CLOCK).is_ok_and(|length| length == bytes.len() as u64)
            && let Ok(mut file) = self.root.reopen(CLOCK)
        {
            file.write_at(0, bytes)?;
            return file.sync();
        }
        write_temporary(&self.root, CLOCK, bytes)?;
        self.root.sync_directory()
    }

    fn remove(&self) -> io::Result<()> {
        match self.root.remove(CLOCK) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed.and_then(|()| self.root.sync_directory()),
        }
    }
}

fn encode(offset_ms: i64) -> Vec<u8> {
    let stored = Stored { offset_ms, crc32: crc32fast::hash(&offset_ms.to_le_bytes()) };
    let json = serde_json::to_string(&stored).expect("numbers serialize to JSON");
    format!("{json:<width$}\n", width = FILE_BYTES - 1).into_bytes()
}

fn decode(bytes: &[u8]) -> io::Result<i64> {
    let Stored { offset_ms, crc32 } = serde_json::from_slice(bytes)?;
    match crc32 == crc32fast::hash(&offset_ms.to_le_bytes()) {
        true => Ok(offset_ms),
        false => Err(io::Error::new(ErrorKind::InvalidData, "its checksum is wrong")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_flipped_bit_yields_another_offset() {
        for offset_ms in [0, -3_600_000, i64::MIN, i64::MAX] {
            let bytes = encode(offset_ms);
            assert_eq!((bytes.len(), decode(&bytes).ok()), (FILE_BYTES, Some(offset_ms)));
            for bit in 0..FILE_BYTES * 8 {
                let mut damaged = bytes.clone();
                damaged[bit / 8] ^= 1 << (bit % 8);
                assert!(decode(&damaged).ok().is_none_or(|it| it == offset_ms), "bit {bit}");
            }
        }
    }
}
