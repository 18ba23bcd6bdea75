//! Divides the volume between the backups and the archived log. The backups have priority.
//!
//! Retention frees space only after a backup has succeeded, so a log that took the last of the
//! space would stop the backups for good. Two rules prevent that. The archiver pauses while little
//! space is left. And if a backup still does not fit, because the store has grown or fewer than
//! `keep` backups exist so far, `BackupDirectory::make_space` removes the oldest log.

use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use crate::node::context::Node;

/// On the file system of the data directory, the archive also leaves this much for the journal, but
/// at most a quarter of the volume.
const JOURNAL_GROWTH_BYTES: u64 = 1 << 30;

/// The file system of the backup directory.
#[derive(Clone, Copy, Debug)]
pub struct Volume {
    pub free_bytes: u64,
    size_bytes: u64,
    has_data_directory: bool,
}

impl Volume {
    /// One that reports no size, as some mounts of object stores do, counts as unlimited.
    pub fn measure(backups: &Path, data: &Path) -> io::Result<Volume> {
        let device = fs::metadata(backups)?.dev();
        let has_data_directory = fs::metadata(data).is_ok_and(|it| it.dev() == device);
        let found = rustix::fs::statvfs(backups).ok().filter(|it| it.f_blocks > 0);
        let (free_bytes, size_bytes) = found.map_or((u64::MAX, u64::MAX), |usage| {
            (
                usage.f_bavail.saturating_mul(usage.f_frsize),
                usage.f_blocks.saturating_mul(usage.f_frsize),
            )
        });
        Ok(Volume { free_bytes, size_bytes, has_data_directory })
    }

    /// What the archive leaves free: two backups for each server that may share the volume.
    fn reserve_bytes(&self, snapshot_bytes: u64, servers: u64) -> u64 {
        let for_data = 2 * snapshot_bytes + JOURNAL_GROWTH_BYTES.min(self.size_bytes / 4);
        2 * snapshot_bytes * servers + if self.has_data_directory { for_data } else { 0 }
    }
}

/// How many servers may be writing to the volume.
pub fn servers(node: &Node) -> u64 {
    node.server.read(|server| server.raft().membership().servers().count()).max(1) as u64
}

/// Fails unless the archive in `directory` may grow by `bytes`.
pub fn check_archive_fits(node: &Node, directory: &Path, bytes: u64) -> io::Result<()> {
    let volume = Volume::measure(directory, &node.config.data)?;
    let snapshot_bytes = node.server.read(|server| {
        server.store().snapshot_bytes().max(server.raft().snapshots().newest_bytes())
    });
    let reserve_bytes = volume.reserve_bytes(snapshot_bytes, servers(node));
    if volume.free_bytes >= reserve_bytes + bytes {
        return Ok(());
    }
    let text = format!(
        "the volume has free_bytes={}, and the archive leaves reserved_bytes={reserve_bytes} for \
         backups and data. Enlarge the volume, or lower [backup] keep or interval_s",
        volume.free_bytes
    );
    Err(io::Error::new(ErrorKind::StorageFull, text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_archive_leaves_space_for_each_server_and_for_a_data_directory_on_its_volume() {
        let volume = Volume { free_bytes: 0, size_bytes: 4000, has_data_directory: false };
        assert_eq!(volume.reserve_bytes(10, 3), 60);
        assert_eq!(Volume { has_data_directory: true, ..volume }.reserve_bytes(10, 3), 1080);
    }
}
