//! Bytes that can be read more than once, and that may not fit in memory.
//!
//! A backup is verified in full before it is used or passed on, which a pipe does not allow. So a
//! stream is first copied to an unnamed temporary file. A migration keeps what it knows about each
//! key in such files too. A tool may share its memory limit with a server, so they should be on a
//! disk. Only if no directory can be written is memory used instead, with a warning.

use std::cell::{RefCell, RefMut};
use std::env;
use std::fs::{self, File, OpenOptions};
use std::io::{self, IsTerminal, Read, Seek, SeekFrom, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Once;

use crate::config::is_standard_stream;
use crate::storage::disk::{DiskReader, read_from};
use crate::storage::snapshot::{Reader, SnapshotError};

use super::file_kind::FileKind;
use crate::cli::exit::{DAMAGED, FAILED, Failure, failure};
use crate::cli::output;

/// Far more than a snapshot's header.
const CHUNK_BYTES: u64 = 1 << 20;

/// A temporary spool moves to a file when it exceeds this size.
const MEMORY_BYTES_MAX: u64 = 1 << 20;

/// What error messages call a spool that holds a download.
pub const TEMPORARY_NAME: &str = "(temporary file in TMPDIR)";

pub struct Spool {
    store: RefCell<Store>,
    /// For error messages.
    name: PathBuf,
}

enum Store {
    File(File),
    Memory(Vec<u8>),
}

impl Spool {
    pub fn of(file: File, name: PathBuf) -> Spool {
        Spool { store: Store::File(file).into(), name }
    }

    /// An empty spool that leaves nothing behind, even if the process is killed.
    pub fn temporary(name: &str) -> Spool {
        Spool { store: Store::Memory(Vec::new()).into(), name: name.into() }
    }

    /// Opens a backup, or copies a pipe. `-` is standard input.
    pub fn open(path: &Path) -> Result<Spool, Failure> {
        let spool = Spool::open_as(path, |spool| spool.reader().is_ok())?;
        match FileKind::of(&spool) {
            FileKind::Wrapped(advice) => Err(spool.unusable(&advice)),
            FileKind::Rdb => {
                Err(spool.unusable("it is an RDB file, not a backup: use `raft-server import`"))
            }
            FileKind::Json if (&spool).length_bytes().is_ok_and(|bytes| bytes > 0) => {
                Err(spool.unusable("it is JSON, not a backup: use `raft-server import`"))
            }
            _ => Ok(spool),
        }
    }

    /// Like `open`, for any format. Only the start of a pipe is copied if `is_known` rejects it.
    pub fn open_as(path: &Path, is_known: fn(&Spool) -> bool) -> Result<Spool, Failure> {
        let (opened, name) = match is_standard_stream(path) {
            true => (duplicate(io::stdin()), "(standard input)".to_owned()),
            false => (File::open(path), path.display().to_string()),
        };
        let file = opened.map_err(|source| match source.kind() {
            io::ErrorKind::NotFound => Failure::new(FAILED, format!("there is no backup {name}")),
            _ => failure(SnapshotError::Io { doing: "opening", file: path.into(), source }),
        })?;
        if file.is_terminal() {
            let text =
                format!("{name} is a terminal, but a backup is binary: use < FILE or a pipe");
            return Err(Failure::usage(text));
        }
        if !is_standard_stream(path) && path.is_file() {
            return Ok(Spool::of(file, path.into()));
        }
        let spool = Spool::temporary(&name);
        spool.fill(&file, is_known)?;
        Ok(spool)
    }

    fn fill(&self, source: &File, is_known: fn(&Spool) -> bool) -> Result<(), Failure> {
        let mut chunk = Vec::new();
        let mut offset_bytes = 0;
        loop {
            chunk.clear();
            let read = source.take(CHUNK_BYTES).read_to_end(&mut chunk);
            read.map_err(|source| self.failed("reading", source))?;
            let written = self.write(offset_bytes, &chunk);
            written.map_err(|source| self.failed("writing to TMPDIR a copy of", source))?;
            // An endless stream that is no backup must not fill the disk.
            if chunk.is_empty() || offset_bytes == 0 && !is_known(self) {
                return Ok(());
            }
            offset_bytes += chunk.len() as u64;
        }
    }

    pub fn reader(&self) -> Result<Reader<&Spool>, SnapshotError> {
        Reader::open(self, &self.name)
    }

    /// Reads or writes from the start.
    pub fn cursor(&self) -> Cursor<'_> {
        Cursor { spool: self, offset_bytes: 0 }
    }

    pub fn name(&self) -> &Path {
        &self.name
    }

    pub fn clear(&self) -> Result<(), Failure> {
        self.resize(0).map_err(|it| self.failed("truncating", it))
    }

    /// Truncates, or extends with zeros.
    pub fn resize(&self, length_bytes: u64) -> io::Result<()> {
        match &mut *self.store_for(length_bytes)? {
            Store::File(file) => file.set_len(length_bytes)?,
            Store::Memory(held) => held.resize(length_bytes as usize, 0),
        }
        Ok(())
    }

    /// The store, ready to grow to this length.
    fn store_for(&self, length_bytes: u64) -> io::Result<RefMut<'_, Store>> {
        let mut store = self.store.borrow_mut();
        if let Store::Memory(held) = &*store
            && (held.len() as u64..length_bytes).contains(&MEMORY_BYTES_MAX)
            && let Some(file) = temporary_file()
        {
            file.write_all_at(held, 0)?;
            *store = Store::File(file);
        }
        Ok(store)
    }

    /// Appends `bytes`. `offset_bytes` is the length so far.
    pub fn append(&self, offset_bytes: u64, bytes: &[u8]) -> Result<(), Failure> {
        self.write(offset_bytes, bytes).map_err(|source| self.failed("writing", source))
    }

    pub fn write(&self, offset_bytes: u64, bytes: &[u8]) -> io::Result<()> {
        match &mut *self.store_for(offset_bytes + bytes.len() as u64)? {
            Store::File(file) => file.write_all_at(bytes, offset_bytes),
            Store::Memory(held) => {
                let mut cursor = io::Cursor::new(held);
                cursor.set_position(offset_bytes);
                cursor.write_all(bytes)
            }
        }
    }

    /// Writes everything to standard output, durably if that is a file. Returns the length.
    pub fn copy_to_stdout(&self) -> Result<u64, Failure> {
        let copy = || {
            // `io::Stdout` would report success for a descriptor that is not open for writing.
            let mut stdout = duplicate(io::stdout())?;
            let mut input = io::BufReader::with_capacity(CHUNK_BYTES as usize, self.cursor());
            let length_bytes = io::copy(&mut input, &mut stdout)?;
            if stdout.metadata()?.is_file() {
                stdout.sync_all()?;
            }
            Ok(length_bytes)
        };
        let file = "(standard output)".into();
        copy().map_err(|source| failure(SnapshotError::Io { doing: "writing", file, source }))
    }

    /// The failure for a file whose contents are wrong. `why` may quote them.
    pub fn unusable(&self, why: &str) -> Failure {
        let why = why.replace(char::is_control, "?");
        Failure::new(DAMAGED, format!("{} cannot be used: {why}", self.name.display()))
    }

    pub fn failed(&self, doing: &'static str, source: io::Error) -> Failure {
        failure(SnapshotError::Io { doing, file: self.name.clone(), source })
    }
}

impl DiskReader for &Spool {
    fn length_bytes(&self) -> io::Result<u64> {
        match &*self.store.borrow() {
            Store::File(file) => Ok(file.metadata()?.len()),
            Store::Memory(held) => Ok(held.len() as u64),
        }
    }

    fn read_at(&self, offset_bytes: u64, bytes: &mut [u8]) -> io::Result<()> {
        match &*self.store.borrow() {
            Store::File(file) => file.read_exact_at(bytes, offset_bytes),
            Store::Memory(held) => read_from(held, offset_bytes, bytes),
        }
    }
}

/// A position in a [`Spool`].
pub struct Cursor<'a> {
    spool: &'a Spool,
    offset_bytes: u64,
}

impl Read for Cursor<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let left_bytes = self.spool.length_bytes()?.saturating_sub(self.offset_bytes);
        let count = left_bytes.min(buffer.len() as u64);
        if count > 0 {
            self.spool.read_at(self.offset_bytes, &mut buffer[..count as usize])?;
        }
        self.offset_bytes += count;
        Ok(count as usize)
    }
}

impl Write for Cursor<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.spool.write(self.offset_bytes, bytes)?;
        self.offset_bytes += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Seek for Cursor<'_> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let offset_bytes = match to {
            SeekFrom::Start(offset_bytes) => Some(offset_bytes),
            SeekFrom::Current(step) => self.offset_bytes.checked_add_signed(step),
            SeekFrom::End(step) => self.spool.length_bytes()?.checked_add_signed(step),
        };
        self.offset_bytes = offset_bytes.ok_or(io::ErrorKind::InvalidInput)?;
        Ok(self.offset_bytes)
    }
}

/// Uses TMPDIR if that is set. Otherwise `/tmp` is often in memory, and a container may have no
/// writable directory other than its data volume.
fn temporary_file() -> Option<File> {
    let create = |directory: PathBuf| {
        let path = directory.join(format!("raft-server-{:016x}", fastrand::u64(..)));
        let mut options = OpenOptions::new();
        let file = options.read(true).write(true).create_new(true).mode(0o600).open(&path).ok()?;
        fs::remove_file(&path).ok().map(|()| file)
    };
    let named = |variable| env::var_os(variable).filter(|it| !it.is_empty()).map(PathBuf::from);
    let others = ["/tmp".into(), "/var/tmp".into()].into_iter().chain(named("RAFT_SERVER_DATA"));
    let file =
        named("TMPDIR").and_then(create).or_else(|| others.filter_map(create).find(is_on_disk));
    static WARNING: Once = Once::new();
    if file.is_none() {
        WARNING.call_once(|| {
            output::warn(
                "temporary files are kept in memory, which a server on this host may need: set \
                 TMPDIR to a writable directory on a disk",
            )
        });
    }
    file
}

#[cfg(target_os = "linux")]
fn is_on_disk(file: &File) -> bool {
    const TMPFS_MAGIC: rustix::fs::FsWord = 0x0102_1994;
    !rustix::fs::fstatfs(file).is_ok_and(|it| it.f_type == TMPFS_MAGIC)
}

#[cfg(not(target_os = "linux"))]
fn is_on_disk(_: &File) -> bool {
    true
}

fn duplicate(stream: impl AsFd) -> io::Result<File> {
    stream.as_fd().try_clone_to_owned().map(File::from)
}
