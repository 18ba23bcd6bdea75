//! Keeps scheduled backups out of the data directory, where they would be lost with it.

use std::path::{Component, Path, PathBuf};

use super::Backup;

impl Backup {
    /// Checks that the directory is not `data`, nor inside it. Neither need exist yet.
    pub(super) fn check_outside(&self, data: &Path) -> Result<(), String> {
        match &self.directory {
            Some(directory) if resolved(directory).starts_with(resolved(data)) => Err(format!(
                "[backup] directory {directory:?} is inside the data directory {data:?}, and would \
                 be lost with it; choose another one, preferably on another disk"
            )),
            _ => Ok(()),
        }
    }
}

/// The absolute path without `..`, and without links as far as it exists.
fn resolved(path: &Path) -> PathBuf {
    let mut resolved = std::env::current_dir().unwrap_or_default();
    for component in path.components() {
        if component == Component::ParentDir {
            resolved.pop();
        } else {
            resolved.push(component);
        }
        resolved = resolved.canonicalize().unwrap_or(resolved);
    }
    resolved
}
