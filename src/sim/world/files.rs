//! The simulator's faults on top of the in-memory file model of `storage::disk`: failed operations,
//! a full disk, power loss and bit flips.

use std::io;

use crate::sim::base::Random;
use crate::storage::disk::model::{FaultModel, Operation, injected_failure};
use crate::storage::disk::{ModelDisk, ModelFile};

/// A simulated directory. Clones share it.
pub type Directory = ModelDisk<FileFaults>;

/// An open file of a [`Directory`].
pub type OpenFile = ModelFile<FileFaults>;

/// Decides which operations of a [`Directory`] fail.
#[derive(Debug, Default)]
pub struct FileFaults {
    /// How many more operations succeed; `None` if all do.
    operations_left: Option<u64>,
    /// Operations succeed again after the first failure.
    fails_once: bool,
    /// No file can grow.
    is_full: bool,
}

impl FaultModel for FileFaults {
    const PATH: &str = "simulated";
    const FREES_REMOVED_FILES: bool = true;

    fn intercept(&mut self, operation: Operation<'_>) -> io::Result<()> {
        let fails = self.operations_left == Some(0);
        self.operations_left = match self.operations_left {
            Some(0) if self.fails_once => None,
            left => left.map(|left| left.saturating_sub(1)),
        };
        if self.is_full && matches!(operation, Operation::Write { extends_file: true, .. }) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        if fails { Err(injected_failure()) } else { Ok(()) }
    }
}

impl Directory {
    /// Lets this many operations succeed. The next one fails partway, and so do all later ones.
    pub fn fail_after(&self, operations: u64) {
        let mut faults = self.faults_mut();
        faults.operations_left = Some(operations);
        faults.fails_once = false;
    }

    /// Lets this many operations succeed. The next one fails partway, and later ones succeed.
    pub fn fail_once_after(&self, operations: u64) {
        let mut faults = self.faults_mut();
        faults.operations_left = Some(operations);
        faults.fails_once = true;
    }

    /// Makes every write that would extend a file fail, or succeed again.
    pub fn set_full(&self, is_full: bool) {
        self.faults_mut().is_full = is_full;
    }

    /// Whether files are unable to grow.
    pub fn is_full(&self) -> bool {
        self.faults().is_full
    }

    /// Kills the process. Its handles become invalid, but all writes stay readable, synced or not.
    pub fn kill(&self) {
        self.file_system_mut().kill_process();
        self.faults_mut().operations_left = None;
    }

    /// Kills the process and loses a random part of everything that was not synced.
    pub fn lose_power(&self, random: &mut Random) {
        self.kill();
        let mut file_system = self.file_system_mut();
        let changes = file_system.unsynced_directory_changes();
        if changes > 0 {
            file_system.lose_directory_changes(random.position(changes + 1));
        }
        file_system.lose_unsynced_writes(|written, durable| survivor(written, durable, random));
    }

    /// An independent directory with the same readable content.
    pub fn copy(&self) -> Directory {
        let copy = Directory::default();
        for (name, bytes) in self.file_system().files() {
            copy.file_system_mut().insert(name, bytes.to_vec());
        }
        copy
    }

    /// Flips a random bit of a random file.
    pub fn flip_bit(&self, random: &mut Random) {
        let mut file_system = self.file_system_mut();
        let names: Vec<String> = file_system.files().map(|(name, _)| name.to_owned()).collect();
        let name = &names[random.position(names.len())];
        let bytes = file_system.bytes_mut(name).expect("the file was just listed");
        if !bytes.is_empty() {
            let at = random.position(bytes.len());
            bytes[at] ^= 1 << random.below(8);
        }
    }
}

/// What a power loss leaves of a file with unsynced writes.
fn survivor(mut written: Vec<u8>, durable: Vec<u8>, random: &mut Random) -> Vec<u8> {
    let unchanged = written.iter().zip(&durable).take_while(|(new, old)| new == old).count();
    let kept = unchanged + random.position(written.len() - unchanged + 1);
    match random.below(5) {
        // Nothing reached the disk, or everything did.
        0 => return durable,
        1 => {}
        // A torn write.
        2 => written.truncate(kept),
        // The new length reached the disk, but not all of the data.
        3 => written[kept..].fill(0),
        // The tail shows what its blocks held before: stale but plausible records.
        _ => (kept..written.len()).for_each(|at| written[at] = written[at - kept]),
    }
    written
}
