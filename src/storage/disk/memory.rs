//! An in-memory disk that fails and crashes on request.
//!
//! A function `choose(n)`, which returns a number below `n`, decides which unsynced changes survive
//! a crash. A seeded generator gives random crashes; a counter enumerates them.

use std::io;

use super::model::{FaultModel, ModelDisk, Operation, injected_failure};

/// An in-memory directory that fails and crashes on request. Clones share the directory.
pub type MemoryDisk = ModelDisk<Countdown>;

/// Fails every operation after a given number of them.
#[derive(Debug, Default)]
pub struct Countdown {
    /// How many more operations succeed; `None` if all do.
    operations_left: Option<u64>,
    operations: u64,
}

impl FaultModel for Countdown {
    fn intercept(&mut self, _: Operation<'_>) -> io::Result<()> {
        self.operations += 1;
        if let Some(left) = &mut self.operations_left {
            *left = left.checked_sub(1).ok_or_else(injected_failure)?;
        }
        Ok(())
    }
}

impl MemoryDisk {
    /// An empty directory.
    pub fn new() -> MemoryDisk {
        MemoryDisk::default()
    }

    /// Lets this many more mutating operations succeed. All later ones fail, until the next crash;
    /// a failing write stores half of its bytes. `None` lets all succeed.
    pub fn fail_after(&self, operations: Option<u64>) {
        self.faults_mut().operations_left = operations;
    }

    /// The number of mutating operations so far.
    pub fn operations(&self) -> u64 {
        self.faults().operations
    }

    /// Simulates a power loss. The directory keeps a prefix of its unsynced changes. Each file
    /// keeps none of its unsynced bytes, all of them, a prefix, or a prefix followed by zeros.
    pub fn crash(&self, choose: &mut dyn FnMut(usize) -> usize) {
        self.fail_after(None);
        let mut file_system = self.file_system_mut();
        file_system.kill_process();
        let kept = choose(file_system.unsynced_directory_changes() + 1);
        file_system.lose_directory_changes(kept);
        file_system.lose_unsynced_writes(|written, durable| survivor(written, durable, choose));
    }

    /// Durably replaces a file's content, to simulate corruption.
    pub fn overwrite(&self, name: &str, bytes: Vec<u8>) {
        self.file_system_mut().insert(name, bytes);
    }
}

/// What a crash leaves of a file.
fn survivor(
    mut written: Vec<u8>,
    durable: Vec<u8>,
    choose: &mut dyn FnMut(usize) -> usize,
) -> Vec<u8> {
    if written == durable {
        return durable;
    }
    let unchanged = written.iter().zip(&durable).take_while(|(new, old)| new == old).count();
    let cuts = written.len() - unchanged + 1;
    match choose(4) {
        0 => return durable,
        1 => {}
        2 => written.truncate(unchanged + choose(cuts)),
        _ => written[unchanged + choose(cuts)..].fill(0),
    }
    written
}
