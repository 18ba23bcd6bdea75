//! An in-memory disk that records its operations, so that a test can enumerate every state in which
//! a crash could have left it.

use std::io;

use super::crash_states::{self, Cuts, Files, Recorded};
use super::model::{FaultModel, ModelDisk, Operation, injected_failure, partial_write};

/// An in-memory directory that can enumerate its crash states. Clones share the directory.
pub type RecordingDisk = ModelDisk<Recorder>;

/// Records every operation, and fails at most one.
#[derive(Debug, Default)]
pub struct Recorder {
    /// The durable state when the recording began.
    initial: Files,
    operations: Vec<Recorded>,
    /// The index of the operation that fails.
    fail_at: Option<usize>,
}

impl FaultModel for Recorder {
    fn intercept(&mut self, operation: Operation<'_>) -> io::Result<()> {
        let succeeded = self.fail_at != Some(self.operations.len());
        self.operations.push(match operation {
            Operation::Invalid => return Ok(()),
            Operation::Write { inode, offset, bytes, .. } => {
                let bytes = if succeeded { bytes } else { partial_write(bytes) };
                Recorded::Write { inode, offset, bytes: bytes.into() }
            }
            Operation::Sync { inode } => Recorded::Sync { inode, succeeded },
            Operation::SyncDirectory => Recorded::SyncDirectory { succeeded },
            _ if !succeeded => Recorded::NoEffect,
            Operation::Create { name, inode } => Recorded::Create { name: name.into(), inode },
            Operation::Remove { name, inode } => Recorded::Remove { name: name.into(), inode },
            Operation::Rename { from, to, inode } => {
                Recorded::Rename { from: from.into(), to: to.into(), inode }
            }
        });
        if succeeded { Ok(()) } else { Err(injected_failure()) }
    }
}

impl RecordingDisk {
    /// A directory with these files, all durable.
    pub fn new(files: &Files) -> RecordingDisk {
        let disk = RecordingDisk::default();
        for (name, bytes) in files {
            disk.file_system_mut().insert(name, bytes.clone());
        }
        disk.faults_mut().initial = files.clone();
        disk
    }

    /// Fails the operation with this index (from 0). Later ones succeed.
    pub fn fail_at(&self, operation: usize) {
        self.faults_mut().fail_at = Some(operation);
    }

    /// The number of mutating operations so far.
    pub fn operations(&self) -> usize {
        self.faults().operations.len()
    }

    /// The files as readers see them.
    pub fn files(&self) -> Files {
        self.file_system().files().map(|(name, bytes)| (name.into(), bytes.into())).collect()
    }

    /// Visits every state that a crash right after the first `operations` operations could leave.
    pub fn crash_states(&self, operations: usize, cuts: Cuts, visit: &mut dyn FnMut(Files)) {
        let recorder = self.faults();
        crash_states::enumerate(&recorder.initial, &recorder.operations[..operations], cuts, visit);
    }
}
