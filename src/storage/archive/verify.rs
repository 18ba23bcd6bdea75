//! Reads the files of a history in full, and takes out those that a restore must not use.

use std::error::Error;
use std::path::Path;

use super::History;
use super::listing::{has_vanished, name_of, unusable};
use crate::storage::disk::RealDisk;
use crate::storage::snapshot;

impl History {
    /// Reads everything. The backups come last, so none counts whose log retention has removed.
    pub(crate) fn verify(&mut self) {
        self.verify_files();
        self.bases.retain(|base| {
            let note = |error| self.damaged.extend(unusable(&base.path, &error));
            verify_backup(&base.path).map_err(note).is_ok()
        });
        self.bases.retain(|base| !has_vanished(&base.path));
    }

    /// Reads every file of entries.
    pub(crate) fn verify_files(&mut self) {
        for at in (0..self.files.len()).rev() {
            if self.load(at).is_none() {
                self.files.remove(at);
            }
        }
    }
}

fn verify_backup(path: &Path) -> Result<(), Box<dyn Error>> {
    let disk = RealDisk::open(path.parent().unwrap_or(path))?;
    snapshot::open(&disk, name_of(path))?.verify()?;
    Ok(())
}
