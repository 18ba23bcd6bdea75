//! The in-memory model of a directory, shared by the tests and the simulator.
//!
//! Readers see every write at once, as they would through the page cache. Each file also keeps an
//! undo log of the writes since its last sync, and the directory keeps its earlier states since its
//! last sync. A sync discards this history; a power loss goes back through it, all or part of the
//! way. After a failed sync the undo log is never discarded, because the kernel has marked the
//! pages clean without writing them.
//!
//! The model makes no choices. A [`FaultModel`] decides which operations fail, and the caller of
//! [`FileSystem::lose_unsynced_writes`] decides what a power loss leaves.

use std::cell::{Ref, RefCell, RefMut};
use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::path::PathBuf;
use std::rc::Rc;

use super::{Disk, DiskFile, DiskReader, read_from};

/// Identifies a file whatever its name. Files are numbered in order of creation.
pub type Inode = usize;

/// An operation that changes the disk, as shown to a [`FaultModel`].
#[derive(Clone, Copy, Debug)]
pub enum Operation<'a> {
    Create {
        name: &'a str,
        inode: Inode,
    },
    Rename {
        from: &'a str,
        to: &'a str,
        inode: Inode,
    },
    Remove {
        name: &'a str,
        inode: Inode,
    },
    Write {
        inode: Inode,
        offset: usize,
        bytes: &'a [u8],
        extends_file: bool,
    },
    Sync {
        inode: Inode,
    },
    SyncDirectory,
    /// An operation that fails anyway, because a name exists or is missing.
    Invalid,
}

/// Decides which operations of a [`ModelDisk`] fail.
pub trait FaultModel: fmt::Debug {
    /// The directory's name in error messages.
    const PATH: &str = "memory";
    /// Whether a directory sync frees the memory of removed files, which long runs need. Readers
    /// then get a copy of the file when they open it.
    const FREES_REMOVED_FILES: bool = false;

    /// Called before each operation. On an error, a write stores the first half of its bytes, a
    /// sync loses the dirty pages, and any other operation has no effect.
    fn intercept(&mut self, operation: Operation<'_>) -> io::Result<()>;
}

/// The state of a modelled directory.
#[derive(Debug, Default)]
pub struct FileSystem {
    files: Vec<FileState>,
    names: BTreeMap<String, Inode>,
    /// The directory before each unsynced change, oldest first.
    earlier_names: Vec<BTreeMap<String, Inode>>,
    /// Incremented when the process dies. Handles of earlier incarnations are invalid.
    incarnation: u64,
}

#[derive(Debug, Default)]
struct FileState {
    /// What readers see.
    bytes: Vec<u8>,
    /// One record for each unsynced write, oldest first.
    undo_log: Vec<Undo>,
    sync_failed: bool,
}

#[derive(Debug)]
struct Undo {
    offset: usize,
    old_bytes: Vec<u8>,
    old_length: usize,
}

impl FileSystem {
    /// Adds a file with durable content, replacing any file of that name.
    pub fn insert(&mut self, name: &str, bytes: Vec<u8>) -> Inode {
        let inode = self.files.len();
        self.files.push(FileState { bytes, ..FileState::default() });
        self.names.insert(name.to_owned(), inode);
        inode
    }

    /// The files as readers see them, in order of their names.
    pub fn files(&self) -> impl Iterator<Item = (&str, &[u8])> {
        self.names.iter().map(|(name, &inode)| (name.as_str(), &self.files[inode].bytes[..]))
    }

    /// A file's bytes, to corrupt them in place.
    pub fn bytes_mut(&mut self, name: &str) -> Option<&mut [u8]> {
        Some(&mut self.files[*self.names.get(name)?].bytes)
    }

    /// Invalidates all open handles. Unsynced changes stay visible, as after `kill -9`.
    pub fn kill_process(&mut self) {
        self.incarnation += 1;
    }

    /// The number of creates, renames and removes since the last directory sync.
    pub fn unsynced_directory_changes(&self) -> usize {
        self.earlier_names.len()
    }

    /// Models a power loss that only the first `kept` unsynced directory changes survive.
    pub fn lose_directory_changes(&mut self, kept: usize) {
        if kept < self.earlier_names.len() {
            self.names = self.earlier_names.swap_remove(kept);
        }
        self.earlier_names.clear();
    }

    /// Models a power loss. Calls `survivor(written, durable)` for each file with unsynced writes,
    /// in order of creation; the result becomes the file's content.
    pub fn lose_unsynced_writes(&mut self, mut survivor: impl FnMut(Vec<u8>, Vec<u8>) -> Vec<u8>) {
        for file in &mut self.files {
            file.sync_failed = false;
            if file.undo_log.is_empty() {
                continue;
            }
            let mut durable = file.bytes.clone();
            while let Some(Undo { offset, old_bytes, old_length }) = file.undo_log.pop() {
                durable.truncate(old_length);
                durable[offset..offset + old_bytes.len()].copy_from_slice(&old_bytes);
            }
            file.bytes = survivor(std::mem::take(&mut file.bytes), durable);
        }
    }

    fn find(&self, name: &str) -> io::Result<Inode> {
        self.names.get(name).copied().ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn begin_directory_change(&mut self) {
        self.earlier_names.push(self.names.clone());
    }

    fn free_removed_files(&mut self) {
        let linked: Vec<Inode> = self.names.values().copied().collect();
        for (inode, file) in self.files.iter_mut().enumerate() {
            if !linked.contains(&inode) {
                *file = FileState::default();
            }
        }
    }
}

impl FileState {
    fn write(&mut self, offset: usize, bytes: &[u8]) {
        let old_length = self.bytes.len();
        let end = offset + bytes.len();
        let overwritten = offset.min(old_length)..end.min(old_length);
        let old_bytes = self.bytes[overwritten.clone()].to_vec();
        self.undo_log.push(Undo { offset: overwritten.start, old_bytes, old_length });
        self.bytes.resize(old_length.max(end), 0);
        self.bytes[offset..end].copy_from_slice(bytes);
    }
}

/// A directory in memory whose failures are decided by `F`. Clones share the directory.
#[derive(Debug, Default)]
pub struct ModelDisk<F> {
    shared: Rc<Shared<F>>,
}

#[derive(Debug, Default)]
struct Shared<F> {
    file_system: RefCell<FileSystem>,
    faults: RefCell<F>,
}

impl<F> Clone for ModelDisk<F> {
    fn clone(&self) -> ModelDisk<F> {
        ModelDisk { shared: self.shared.clone() }
    }
}

impl<F: FaultModel> ModelDisk<F> {
    pub(crate) fn file_system(&self) -> Ref<'_, FileSystem> {
        self.shared.file_system.borrow()
    }

    pub(crate) fn file_system_mut(&self) -> RefMut<'_, FileSystem> {
        self.shared.file_system.borrow_mut()
    }

    pub(crate) fn faults(&self) -> Ref<'_, F> {
        self.shared.faults.borrow()
    }

    pub(crate) fn faults_mut(&self) -> RefMut<'_, F> {
        self.shared.faults.borrow_mut()
    }

    /// Shows the fault model an operation on `inode`, or `Invalid` if the lookup failed.
    fn intercept<'a>(
        &self,
        inode: io::Result<Inode>,
        operation: impl FnOnce(Inode) -> Operation<'a>,
    ) -> io::Result<Inode> {
        let operation = inode.as_ref().map_or(Operation::Invalid, |&inode| operation(inode));
        self.faults_mut().intercept(operation)?;
        inode
    }

    fn handle(&self, inode: Inode, copy: Option<Vec<u8>>) -> ModelFile<F> {
        ModelFile { disk: self.clone(), inode, incarnation: self.file_system().incarnation, copy }
    }
}

impl<F: FaultModel> Disk for ModelDisk<F> {
    type File = ModelFile<F>;
    type Reader = ModelFile<F>;

    fn list(&self) -> io::Result<Vec<String>> {
        Ok(self.file_system().names.keys().cloned().collect())
    }

    fn length_bytes(&self, name: &str) -> io::Result<u64> {
        let file_system = self.file_system();
        Ok(file_system.files[file_system.find(name)?].bytes.len() as u64)
    }

    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        let file_system = self.file_system();
        Ok(file_system.files[file_system.find(name)?].bytes.clone())
    }

    fn open(&self, name: &str) -> io::Result<ModelFile<F>> {
        let copy = F::FREES_REMOVED_FILES.then(|| self.read(name)).transpose()?;
        Ok(self.handle(self.file_system().find(name)?, copy))
    }

    fn create(&self, name: &str) -> io::Result<ModelFile<F>> {
        let next_inode = match self.file_system().find(name) {
            Ok(_) => Err(io::ErrorKind::AlreadyExists.into()),
            Err(_) => Ok(self.file_system().files.len()),
        };
        self.intercept(next_inode, |inode| Operation::Create { name, inode })?;
        self.file_system_mut().begin_directory_change();
        let inode = self.file_system_mut().insert(name, Vec::new());
        Ok(self.handle(inode, None))
    }

    fn reopen(&self, name: &str) -> io::Result<ModelFile<F>> {
        Ok(self.handle(self.file_system().find(name)?, None))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut file_system = self.file_system_mut();
        let found = file_system.find(from);
        let inode = self.intercept(found, |inode| Operation::Rename { from, to, inode })?;
        file_system.begin_directory_change();
        file_system.names.remove(from);
        file_system.names.insert(to.to_owned(), inode);
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let mut file_system = self.file_system_mut();
        self.intercept(file_system.find(name), |inode| Operation::Remove { name, inode })?;
        file_system.begin_directory_change();
        file_system.names.remove(name);
        Ok(())
    }

    fn sync_directory(&self) -> io::Result<()> {
        self.faults_mut().intercept(Operation::SyncDirectory)?;
        let mut file_system = self.file_system_mut();
        file_system.earlier_names.clear();
        if F::FREES_REMOVED_FILES {
            file_system.free_removed_files();
        }
        Ok(())
    }

    fn path(&self, name: &str) -> PathBuf {
        PathBuf::from(F::PATH).join(name)
    }
}

/// An open file of a [`ModelDisk`].
#[derive(Debug)]
pub struct ModelFile<F> {
    disk: ModelDisk<F>,
    inode: Inode,
    incarnation: u64,
    /// A reader's own copy; see [`FaultModel::FREES_REMOVED_FILES`].
    copy: Option<Vec<u8>>,
}

impl<F: FaultModel> ModelFile<F> {
    /// The file's state. Fails if the process that opened the handle has died.
    fn state(&self) -> io::Result<RefMut<'_, FileState>> {
        let file_system = self.disk.file_system_mut();
        if file_system.incarnation != self.incarnation {
            return Err(io::Error::other("the file was opened before the crash"));
        }
        Ok(RefMut::map(file_system, |file_system| &mut file_system.files[self.inode]))
    }
}

impl<F: FaultModel> DiskFile for ModelFile<F> {
    fn write_at(&mut self, offset_bytes: u64, bytes: &[u8]) -> io::Result<()> {
        let mut file = self.state()?;
        let offset = usize::try_from(offset_bytes).expect("a modelled file fits in memory");
        let extends_file = offset + bytes.len() > file.bytes.len();
        let operation = Operation::Write { inode: self.inode, offset, bytes, extends_file };
        let result = self.disk.faults_mut().intercept(operation);
        file.write(offset, if result.is_ok() { bytes } else { partial_write(bytes) });
        result
    }

    fn sync(&mut self) -> io::Result<()> {
        let mut file = self.state()?;
        let result = self.disk.faults_mut().intercept(Operation::Sync { inode: self.inode });
        file.sync_failed |= result.is_err();
        if !file.sync_failed {
            file.undo_log.clear();
        }
        result
    }
}

impl<F: FaultModel> DiskReader for ModelFile<F> {
    fn length_bytes(&self) -> io::Result<u64> {
        let file = self.state()?;
        Ok(self.copy.as_ref().unwrap_or(&file.bytes).len() as u64)
    }

    fn read_at(&self, offset_bytes: u64, bytes: &mut [u8]) -> io::Result<()> {
        let file = self.state()?;
        read_from(self.copy.as_ref().unwrap_or(&file.bytes), offset_bytes, bytes)
    }
}

/// The part of a failed write that reaches the file.
pub fn partial_write(bytes: &[u8]) -> &[u8] {
    &bytes[..bytes.len() / 2]
}

/// The error of an operation that a fault model fails.
pub fn injected_failure() -> io::Error {
    io::Error::other("injected disk failure")
}
