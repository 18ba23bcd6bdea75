//! The file system as the journal and the snapshots see it: one directory of files.
//!
//! The [`Disk`] trait is narrow so that tests and the simulator can implement it in memory. It
//! promises only what a real file system promises:
//!
//! - written bytes are durable once [`DiskFile::sync`] has returned;
//! - a directory change (create, rename, remove) is durable once [`Disk::sync_directory`] has.
//!
//! Until then a crash may lose either, wholly or in part.
//!
//! [`RealDisk`] is the operating system. [`ModelDisk`] is the in-memory model, with two fault
//! models on top of it: [`MemoryDisk`] produces one crash chosen by the caller, and
//! [`RecordingDisk`] enumerates all of them. [`Throttle`] slows background I/O down.

mod crash_states;
pub(crate) mod failure;
mod memory;
pub(crate) mod model;
mod real;
mod recording;
pub(crate) mod replace;
mod throttle;

use std::fmt;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

pub use crash_states::{Cuts, Files};
pub use memory::MemoryDisk;
pub use model::{ModelDisk, ModelFile};
pub use real::{RealDisk, RealFile};
pub use recording::RecordingDisk;
pub use throttle::{Throttle, Urgency};

/// One directory that contains only files.
pub trait Disk {
    /// A file open for writing.
    type File: DiskFile + fmt::Debug;
    /// A file open for reading.
    type Reader: DiskReader + fmt::Debug;

    /// The names of all files, in no particular order.
    fn list(&self) -> io::Result<Vec<String>>;
    /// The length of a file.
    fn length_bytes(&self, name: &str) -> io::Result<u64>;
    /// Reads a whole file.
    fn read(&self, name: &str) -> io::Result<Vec<u8>>;
    /// Opens a file for reading. It stays readable after it is removed.
    fn open(&self, name: &str) -> io::Result<Self::Reader>;
    /// Creates an empty file. Fails if the name exists.
    fn create(&self, name: &str) -> io::Result<Self::File>;
    /// Opens an existing file for writing, without truncating it.
    fn reopen(&self, name: &str) -> io::Result<Self::File>;
    /// Renames a file, replacing any file named `to`. Open handles stay valid.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    /// Removes a file.
    fn remove(&self, name: &str) -> io::Result<()>;
    /// Removes a possibly large file that is not open anywhere. An implementation may free its
    /// space gradually, so that other I/O is not delayed.
    fn remove_unread(&self, name: &str, _throttle: &Throttle) -> io::Result<()> {
        self.remove(name)
    }
    /// Makes all earlier creates, renames and removes durable.
    fn sync_directory(&self) -> io::Result<()>;
    /// The path of a file, for error messages.
    fn path(&self, name: &str) -> PathBuf;
}

/// A file of a [`Disk`], open for writing.
pub trait DiskFile {
    /// Writes all bytes at an offset. After an error, any part of them may have been written.
    fn write_at(&mut self, offset_bytes: u64, bytes: &[u8]) -> io::Result<()>;
    /// Makes earlier writes durable. After an error their state is unknown, and a retry proves
    /// nothing: the kernel may have dropped the dirty pages and cleared the error.
    fn sync(&mut self) -> io::Result<()>;
}

/// A file of a [`Disk`], open for reading. The file is complete before it is opened and is not
/// written afterwards.
pub trait DiskReader {
    /// The length of the file.
    fn length_bytes(&self) -> io::Result<u64>;
    /// Fills `bytes` from an offset. Fails if the file ends first.
    fn read_at(&self, offset_bytes: u64, bytes: &mut [u8]) -> io::Result<()>;
}

/// [`DiskReader::read_at`] for a file held in memory.
pub fn read_from(content: &[u8], offset_bytes: u64, bytes: &mut [u8]) -> io::Result<()> {
    let from = usize::try_from(offset_bytes).ok();
    let found = from.and_then(|from| content.get(from..)?.get(..bytes.len()));
    bytes.copy_from_slice(found.ok_or_else(|| io::Error::from(io::ErrorKind::UnexpectedEof))?);
    Ok(())
}

impl<R: DiskReader> DiskReader for Arc<R> {
    fn length_bytes(&self) -> io::Result<u64> {
        R::length_bytes(self)
    }

    fn read_at(&self, offset_bytes: u64, bytes: &mut [u8]) -> io::Result<()> {
        R::read_at(self, offset_bytes, bytes)
    }
}
