//! Measures how much space the data directory uses, and how much is left.

use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::storage::directory::{is_set_aside, is_volume_entry};
use crate::storage::snapshot::{entry_of_name, is_being_written};

/// The server creates no deeper directories.
const DEPTH_MAX: u32 = 3;

#[derive(Default)]
pub struct Usage {
    /// The size of the data directory.
    pub used_bytes: u64,
    /// The size that it may reach, under the quota and on this file system.
    pub limit_bytes: u64,
    /// The size so far of a snapshot that is being written.
    pub partial_snapshot_bytes: u64,
    /// The size of the largest complete snapshot.
    pub snapshot_bytes: u64,
    /// The free space of the file system.
    pub free_bytes: u64,
}

/// Measures the directory `data`. A `quota_bytes` of 0 means no quota.
pub fn measure(data: &Path, quota_bytes: u64) -> io::Result<Usage> {
    let mut usage = Usage::default();
    add_files(data, DEPTH_MAX, &mut usage)?;
    let file_system = rustix::fs::statvfs(data)?;
    usage.free_bytes = file_system.f_bavail.saturating_mul(file_system.f_frsize);
    let capacity = usage.used_bytes.saturating_add(usage.free_bytes);
    usage.limit_bytes = if quota_bytes == 0 { capacity } else { quota_bytes.min(capacity) };
    Ok(usage)
}

/// The directories in `data` that hold set-aside files, and their sizes. No quota counts them.
pub fn measure_set_aside(data: &Path) -> Vec<(PathBuf, u64)> {
    let measure = |entry: fs::DirEntry| {
        let mut usage = Usage::default();
        add_files(&entry.path(), DEPTH_MAX, &mut usage).ok()?;
        Some((entry.path(), usage.used_bytes))
    };
    let entries = fs::read_dir(data).into_iter().flatten().flatten();
    entries.filter(|entry| is_set_aside(&entry.file_name())).filter_map(measure).collect()
}

/// Skips files and subdirectories that disappear in the meantime.
fn add_files(directory: &Path, depth: u32, usage: &mut Usage) -> io::Result<()> {
    for entry in fs::read_dir(directory)?.flatten() {
        if is_volume_entry(&entry.file_name()) {
            continue;
        }
        let Ok(metadata) = entry.metadata() else { continue };
        if metadata.is_dir() && depth > 0 {
            let _disappeared = add_files(&entry.path(), depth - 1, usage);
        } else if metadata.is_file() {
            let name = entry.file_name().to_string_lossy().into_owned();
            usage.used_bytes += metadata.len();
            if is_being_written(&name) {
                usage.partial_snapshot_bytes += metadata.len();
            } else if entry_of_name(&name).is_some() {
                usage.snapshot_bytes = usage.snapshot_bytes.max(metadata.len());
            }
        }
    }
    Ok(())
}
