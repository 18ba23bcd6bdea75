//! The scrubber: reads the server's files again and again, to find damage before a restart does.
//!
//! A running server works from memory, so its files can decay unnoticed. If that happens on two
//! servers and the power fails, the majority is lost. The scrubber only reports: the operator
//! restarts the server while the others are healthy, and it replaces itself. A file that cannot be
//! read gets other advice, because a start exits on such an error.
//!
//! It holds no lock, and compaction may remove or overwrite a file while it is read. A file is
//! declared obsolete before that happens. So an error counts only if the file is still in use
//! afterwards.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use std::{io, thread};

use rustix::io::Errno;

use crate::config::limits::{
    SCRUB_BYTES_PER_SECOND, SCRUB_REST_FACTOR, SCRUB_REST_SECONDS_MAX, SCRUB_REST_SECONDS_MIN,
};
use crate::config::memory::Pool;
use crate::node::context::Node;
use crate::node::services::problems::Problem;
use crate::protocol::introspect::DAMAGE_KINDS;
use crate::storage::directory::{self, DirectoryError, JOURNAL, is_corruption};
use crate::storage::disk::DiskReader;
use crate::storage::journal::{scrub, segment_name};
use crate::storage::snapshot::{Reader, SnapshotError};

/// The result of reading one part of the data directory.
enum Verdict {
    Intact,
    /// Missing or corrupt.
    Damaged(String),
    /// A read has failed, and the data may be intact.
    Unreadable(String),
    /// The file has become obsolete, or the process was short of a resource.
    Unknown,
}

/// In the order of `DAMAGE_KINDS`.
const PARTS: [fn(&Node) -> Verdict; 3] = [check_metadata, check_journal, check_snapshot];

pub fn run(node: &Node) {
    let stats = &node.disk;
    let mut pass_bytes = 0;
    loop {
        let rest_s = pass_bytes * SCRUB_REST_FACTOR / SCRUB_BYTES_PER_SECOND;
        let rest_s = rest_s.clamp(SCRUB_REST_SECONDS_MIN, SCRUB_REST_SECONDS_MAX);
        thread::sleep(Duration::from_secs(rest_s));
        let before_bytes = stats.read_bytes.load(Relaxed);
        for (part, check) in PARTS.iter().enumerate() {
            let problem = match check(node) {
                Verdict::Intact => None,
                Verdict::Damaged(found) => Some(damage(part, &found, IF_DAMAGED)),
                Verdict::Unreadable(found) => Some(damage(part, &found, IF_UNREADABLE)),
                Verdict::Unknown => continue,
            };
            let known = &mut stats.damage.lock()[part];
            stats.findings.fetch_add((problem.is_some() && problem != *known).into(), Relaxed);
            *known = problem;
        }
        stats.passes.fetch_add(1, Relaxed);
        pass_bytes = stats.read_bytes.load(Relaxed) - before_bytes;
    }
}

const IF_DAMAGED: &str = "check the disk. While the others are healthy, restart it with `serve \
    --bootstrap`: it sets its files aside and rejoins";

const IF_UNREADABLE: &str = "do not just restart it: a start exits on a read error, even with \
    `--bootstrap`. Correct the file's permissions if they are the cause. Otherwise, while the \
    others are healthy, replace the disk and run `serve --bootstrap` on the empty one";

fn damage(part: usize, found: &str, advice: &str) -> Problem {
    let what = format!(
        "the scrub has found damage: {found}. This server still works from memory, but may be \
         unable to start again"
    );
    let advice = format!("{advice}. If it is the only server, take a backup now");
    Problem::error(DAMAGE_KINDS[part], what, advice)
}

fn check_metadata(node: &Node) -> Verdict {
    match directory::check_metadata(&node.config.data) {
        Ok(()) => Verdict::Intact,
        Err(DirectoryError::Damaged { file, source }) if is_corruption(&source) => {
            Verdict::Damaged(format!("{}: {source}", file.display()))
        }
        Err(DirectoryError::NotInitialized { directory, .. }) => {
            Verdict::Damaged(format!("{} has no identity.json", directory.display()))
        }
        Err(
            DirectoryError::Io { path, source, .. }
            | DirectoryError::Damaged { file: path, source },
        ) => unreadable(&path, &source),
        Err(error) => {
            log::debug!("the scrub skips the metadata: {error}");
            Verdict::Unknown
        }
    }
}

fn check_journal(node: &Node) -> Verdict {
    let extent = || *node.disk.extent.lock();
    let (Some(before), journal) = (extent(), node.config.data.join(JOURNAL)) else {
        return Verdict::Unknown;
    };
    let open = |name: &str, bytes| ThrottledFile::open(node, &journal.join(name), bytes, || true);
    let Err(flaw) = scrub::verify(before, open) else { return Verdict::Intact };
    if extent().is_some_and(|now| flaw.segment < now.oldest) {
        return Verdict::Unknown;
    }
    let file = journal.join(segment_name(flaw.segment));
    match flaw.source.kind() {
        io::ErrorKind::InvalidData => {
            damaged_at(&file, flaw.offset_bytes, &flaw.source.to_string())
        }
        _ => unreadable(&file, &flaw.source),
    }
}

/// Opens the file by name, as a start would: the server's own handle outlasts a deletion.
fn check_snapshot(node: &Node) -> Verdict {
    let newest = || node.snapshot_files.newest().map(|file| file.path().to_path_buf());
    let Some(path) = newest() else { return Verdict::Intact };
    let is_in_use = || newest().as_ref() == Some(&path);
    let opened = ThrottledFile::open(node, &path, u64::MAX, is_in_use);
    let verified = opened.map(|file| Reader::open(file, &path).and_then(Reader::verify));
    match verified {
        Ok(Ok(_)) => Verdict::Intact,
        _ if !is_in_use() => Verdict::Unknown,
        Err(source) | Ok(Err(SnapshotError::Io { source, .. })) => unreadable(&path, &source),
        Ok(Err(SnapshotError::Damaged { offset_bytes, reason, .. })) => {
            damaged_at(&path, offset_bytes, reason)
        }
        Ok(Err(error)) => Verdict::Damaged(error.to_string()),
    }
}

fn damaged_at(file: &Path, offset_bytes: u64, reason: &str) -> Verdict {
    Verdict::Damaged(format!("{} is damaged at byte {offset_bytes}: {reason}", file.display()))
}

fn unreadable(file: &Path, error: &io::Error) -> Verdict {
    match Errno::from_io_error(error) {
        Some(Errno::MFILE | Errno::NFILE | Errno::NOMEM) => Verdict::Unknown,
        _ if is_corruption(error) => {
            Verdict::Damaged(format!("{} is missing or damaged: {error}", file.display()))
        }
        _ => Verdict::Unreadable(format!("{} cannot be read: {error}", file.display())),
    }
}

/// A file whose reads keep to the scrub's rate.
struct ThrottledFile<'a, F> {
    node: &'a Node,
    file: File,
    /// Reads fail once this is false, so that an obsolete file does not keep its space for long.
    is_in_use: F,
}

impl<'a, F> ThrottledFile<'a, F> {
    /// The first `bytes` will come from the disk. The page cache would hide the disk's errors.
    fn open(node: &'a Node, path: &Path, bytes: u64, is_in_use: F) -> io::Result<Self> {
        let file = File::open(path)?;
        evict(&file, bytes.min(file.metadata()?.len()));
        Ok(ThrottledFile { node, file, is_in_use })
    }
}

/// Leaves a partial last block in the cache, where the log writer needs it.
#[cfg(target_os = "linux")]
fn evict(file: &File, bytes: u64) {
    let whole_blocks = bytes - bytes % crate::config::limits::BLOCK_BYTES;
    if let Some(length) = std::num::NonZeroU64::new(whole_blocks) {
        let _only_advice = rustix::fs::fadvise(file, 0, Some(length), rustix::fs::Advice::DontNeed);
    }
}

#[cfg(not(target_os = "linux"))]
fn evict(_: &File, _: u64) {}

impl<F: Fn() -> bool> DiskReader for ThrottledFile<'_, F> {
    fn length_bytes(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn read_at(&self, offset_bytes: u64, bytes: &mut [u8]) -> io::Result<()> {
        let gauge = &self.node.memory.gauge;
        if !(self.is_in_use)() {
            return Err(io::Error::other("the file is obsolete"));
        } else if gauge.snapshots.is_running() && gauge.measure().is_short_for(Pool::Entry) {
            // The scrub holds a whole batch or frame. It leaves that memory to the snapshot, which
            // will replace most of these files anyway.
            return Err(Errno::NOMEM.into());
        }
        let length = bytes.len() as u64;
        thread::sleep(Duration::from_micros(length * 1_000_000 / SCRUB_BYTES_PER_SECOND));
        self.node.disk.read_bytes.fetch_add(length, Relaxed);
        self.file.read_exact_at(bytes, offset_bytes)
    }
}
