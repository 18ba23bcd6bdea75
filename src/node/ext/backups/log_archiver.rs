//! Copies the entries that this server has executed to the [log archive](crate::storage::archive).
//!
//! It takes them from the log in memory, so no request does any work for it. Compaction leaves
//! them there until they are archived, but only up to a limit: a backup directory that hangs or is
//! full must not exhaust the memory. Beyond that limit, and when the leader sends a snapshot in
//! place of entries, the archive gets a gap. The archiver then begins a new *chain* of files, and
//! the backup writer takes a backup as its base. The directory counts as full once only the
//! [space for the next backups](backup_space) is left.
//!
//! An executed entry is committed. But it may kill the server when it is replayed, and an operator
//! may then skip it. So the archiver compares its files with the log before it continues them.

use std::path::Path;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};
use std::{io, thread};

use super::{LogDirectory, space};
use crate::node::context::{Node, Setup};
use crate::node::notifier::Notifier;
use crate::raft::types::{Entry, Index};
use crate::server::{Server, Unhealthy};
use crate::storage::archive::file::{Header, Name, Start};
use crate::storage::archive::{Position, contradicts};

/// How often to check whether entries should be archived before the interval has passed.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A new file takes at most about this much, and is written as soon as so much is waiting.
const FILE_BYTES_MAX: usize = 4 << 20;

/// How much is copied while the server's mutex is held.
const SLICE_BYTES_MAX: usize = 128 << 10;

/// How many entries are compared while the mutex is held.
const COMPARED_ENTRIES_MAX: usize = 256;

/// A smaller file is written again with the next entries, so that a quiet cluster does not leave a
/// file for each interval. Both limits bound the bytes that are written more than once.
const EXTENDED_FILE_BYTES_MAX: usize = 128 << 10;
const EXTENSIONS_MAX: u32 = 60;

const RETRY_DELAY: Duration = Duration::from_secs(1);

/// How long a backup or a graceful shutdown waits for the last entries to be archived.
const ARCHIVED_TIMEOUT: Duration = Duration::from_secs(2);

pub struct LogArchiver {
    directory: LogDirectory,
    backup_writer: Notifier,
    /// The entry after which to continue.
    position: Position,
    /// The file that ends at `position`, unless the next file begins a chain.
    newest: Option<NewestFile>,
    has_joined: bool,
}

struct NewestFile {
    name: Name,
    header: Header,
    /// Its entries, if it may be written again with more.
    entries: Vec<Entry>,
    extensions: u32,
}

impl LogArchiver {
    /// Call it before the server executes or compacts anything. Touches no file.
    pub fn new(setup: &Setup, backups: &Path, backup_writer: Notifier) -> LogArchiver {
        let directory = LogDirectory::new(backups, &setup.config.cluster, setup.config.id);
        let position = setup.server.update(skip_to_executed).expect("the log follows the snapshot");
        LogArchiver {
            directory,
            backup_writer,
            position,
            newest: None,
            has_joined: setup.has_joined,
        }
    }

    /// No failure ends it.
    pub fn run(mut self, node: &Node) {
        let interval = Duration::from_millis(node.config.backup.archive_interval_ms);
        loop {
            let start = Instant::now();
            let result = self.archive(node);
            *node.backups.archive.error.lock() = result.as_ref().err().map(io::Error::to_string);
            if result.is_err() {
                node.backups.archive.failures.fetch_add(1, Relaxed);
                thread::sleep(RETRY_DELAY);
                continue;
            }
            while let Some(left) = interval.checked_sub(start.elapsed()) {
                thread::sleep(left.min(POLL_INTERVAL));
                if node.server.read(|server| self.is_urgent(server)) {
                    break;
                }
            }
        }
    }

    /// After a restart, the entries that a snapshot covers would no longer be in memory.
    fn is_urgent(&self, server: &Server) -> bool {
        let raft = server.raft();
        let index = self.position.index();
        let waiting_bytes = || raft.log().bytes_between(index, server.executed_index());
        index < server.executed_index()
            && (index < raft.snapshots().newest().last.index
                || raft.snapshots().is_being_written()
                || server.health() == Err(Unhealthy::Stopping)
                || waiting_bytes() >= FILE_BYTES_MAX as u64)
    }

    fn archive(&mut self, node: &Node) -> io::Result<()> {
        let start = Instant::now();
        let goal = node.server.read(Server::executed_index);
        if !self.newest.as_ref().is_some_and(|it| self.directory.has(it.name, &it.header)) {
            self.resume(node)?;
        }
        while self.position.index() < goal {
            let entries = self.take_entries(node);
            if !entries.is_empty() {
                self.write(node, entries)?;
            } else if let Some(position) = node.server.update(skip_to_executed) {
                self.note_gap(node, self.position, position);
                self.position = position;
                self.newest = None;
            } else {
                return Ok(()); // the leader's snapshot is still being loaded
            }
            self.publish(node);
        }
        node.backups.archive.record_complete(start);
        Ok(())
    }

    /// Continues after the directory's newest file, if the log in memory has its last entry.
    fn resume(&mut self, node: &Node) -> io::Result<()> {
        let found = self.directory.newest()?;
        let is_in_log = |server: &Server, last: Position| {
            let log = server.raft().log();
            log.term_at(last.index()).is_some() && log.snapshot_id_at(last.index()) == last.id
        };
        let had_chain = self.newest.take().is_some() || node.backups.archive.chain().is_none();
        match found {
            Some((name, header)) if node.server.read(|it| is_in_log(it, header.last)) => {
                self.correct_files(node, header.last.index())?;
                node.server.update(|server| server.keep_log_after(header.last.index()));
                self.position = header.last;
                self.newest = Some(NewestFile { name, header, entries: Vec::new(), extensions: 0 });
            }
            Some((_, header)) if had_chain && header.last.index() < self.position.index() => {
                self.note_gap(node, header.last, self.position);
            }
            _ => {}
        }
        self.publish(node);
        Ok(())
    }

    /// Makes the archived entries up to `last` agree with the log in memory, which has those that
    /// this server has replayed.
    fn correct_files(&self, node: &Node, last: Index) -> io::Result<()> {
        let correct = |server: &Server, entry: &mut Entry| {
            let own = server.raft().log().entry_at(entry.id.index);
            own.filter(|own| contradicts(own, entry)).map(|own| entry.clone_from(own)).is_some()
        };
        let first = node.server.read(|server| server.raft().log().base().index.next());
        self.directory.correct(first..=last, |entries| {
            let mut is_corrected = false;
            for slice in entries.chunks_mut(COMPARED_ENTRIES_MAX) {
                node.server.read(|server| {
                    slice.iter_mut().for_each(|entry| is_corrected |= correct(server, entry));
                });
            }
            is_corrected
        })
    }

    /// The next executed entries. There are none if they have been compacted.
    fn take_entries(&self, node: &Node) -> Vec<Entry> {
        let mut entries = Vec::<Entry>::new();
        let mut bytes = 0;
        while bytes < FILE_BYTES_MAX {
            let after = entries.last().map_or(self.position.index(), |entry| entry.id.index);
            let slice = node.server.read(|server| server.executed_entries(after, SLICE_BYTES_MAX));
            if slice.is_empty() {
                break;
            }
            bytes += slice.iter().map(Entry::bytes).sum::<usize>();
            entries.extend(slice);
        }
        entries
    }

    fn write(&mut self, node: &Node, new_entries: Vec<Entry>) -> io::Result<()> {
        let (name, previous, extensions, mut entries) = match &self.newest {
            Some(it) if !it.entries.is_empty() => {
                (it.name, it.header.previous, it.extensions + 1, it.entries.clone())
            }
            _ => {
                let index = new_entries[0].id.index;
                let timestamp = new_entries[0].timestamp;
                (Name { timestamp, index, nonce: fastrand::u32(..) }, self.position, 0, Vec::new())
            }
        };
        entries.extend(new_entries);
        let chain = self.newest.as_ref().map(|it| it.header.chain);
        let header = Header::new(&node.config.cluster, chain, previous, &entries);
        let bytes: usize = entries.iter().map(Entry::bytes).sum();
        space::check_archive_fits(node, &self.directory.path, bytes as u64)?;
        self.directory.write(name, &header, &entries)?;

        if bytes > EXTENDED_FILE_BYTES_MAX || extensions >= EXTENSIONS_MAX {
            entries = Vec::new();
        }
        self.position = header.last;
        self.newest = Some(NewestFile { name, header, entries, extensions });
        node.server.update(|server| server.keep_log_after(self.position.index()));
        Ok(())
    }

    fn publish(&self, node: &Node) {
        let empty = Start { previous: self.position.id, timestamp_min: self.position.id.timestamp };
        let chain = self.newest.as_ref().map_or(empty, |it| it.header.chain);
        if node.backups.archive.record_progress(self.position.index(), chain) {
            self.backup_writer.notify();
        }
    }

    fn note_gap(&self, node: &Node, archived: Position, resumed: Position) {
        // A server that has joined with the leader's snapshot never had the earlier entries.
        if self.has_joined && archived.index() == Index::ZERO {
            log::info!("this server archives the log after index={}", resumed.index());
            return;
        }
        node.backups.archive.gaps.fetch_add(1, Relaxed);
        log::warn!(
            "the archive in {:?} has a gap: this server no longer has the entries from index={} to \
             index={}; a new backup will make later points restorable",
            self.directory.path,
            archived.index().next(),
            resumed.index(),
        );
    }
}

/// The last executed entry, after which the log is kept from now on. `None` if the state machine
/// has yet to load the snapshot at which the log begins.
fn skip_to_executed(server: &mut Server) -> Option<Position> {
    let index = server.executed_index();
    let log = server.raft().log();
    let id = log.term_at(index).map(|_| log.snapshot_id_at(index))?;
    server.keep_log_after(index);
    Some(Position::new(id, server.cluster()))
}

/// Gives the archiver a moment for the last entries, when the server stops.
pub fn wait_until_archived(node: &Node) {
    wait_for_index(node, node.server.read(Server::executed_index));
}

pub(super) fn wait_for_index(node: &Node, index: Index) {
    if node.config.backup.is_archiving() {
        node.wait_until(ARCHIVED_TIMEOUT, |_| node.backups.archive.last_index() >= index);
    }
}
