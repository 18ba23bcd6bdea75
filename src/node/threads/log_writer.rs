//! The log writer: appends all new entries to the journal with one write and one fsync.
//!
//! This is group commit without a timer. The next batch accumulates while the current one is being
//! synced, so a slower disk gets larger batches.

use std::convert::Infallible;
use std::sync::atomic::Ordering::Relaxed;
use std::thread;
use std::time::{Duration, Instant};

use super::segment_worker::SegmentTasks;
use crate::config::limits::WRITE_BYTES_MAX;
use crate::kv::cluster::ClusterVersion;
use crate::node::context::{Node, Setup};
use crate::node::error::{ServeError, ShutdownReason};
use crate::node::ext::disk::space::{CHECK_INTERVAL, DiskMonitor};
use crate::node::fast_path;
use crate::node::lifecycle::recovery::LogFiles;
use crate::node::notifier::Wakeups;
use crate::raft::durability::{Write, WriteTicket};
use crate::raft::types::EntryId;
use crate::server::Server;
use crate::storage::directory::{ClockFile, DIRECTORY_FORMAT_MAX, FormatMarker};
use crate::storage::disk::{RealDisk, Throttle};
use crate::storage::journal::{Journal, JournalError};

/// A sync that takes longer than this is logged.
const SLOW_SYNC: Duration = Duration::from_millis(500);

/// The journal is sealed after this long without a write. Recovery can then tell corruption of the
/// last batch from a torn write.
const SEAL_AFTER: Duration = Duration::from_millis(10);

/// While space is plentiful, the files are maintained at least this often between writes.
const UPKEEP_INTERVAL: Duration = Duration::from_millis(20);

const _: () = assert!(DIRECTORY_FORMAT_MAX == ClusterVersion::LATEST.0 + 1);

/// The only owner of the journal.
struct LogWriter<'a> {
    node: &'a Node,
    wakeups: Wakeups,
    journal: Journal<RealDisk>,
    format: FormatMarker,
    clock: ClockFile,
    segment_tasks: SegmentTasks,
    /// Reserves disk space ahead of the writes.
    disk_monitor: DiskMonitor,
}

/// Starts the log writer and its segment worker. `wakeups` reports new entries, new snapshots and
/// finished segment tasks.
pub fn start(
    setup: &Setup,
    files: LogFiles,
    recycled_max: usize,
    wakeups: Wakeups,
) -> Result<(), ServeError> {
    let LogFiles { journal, disk, format, clock, snapshot_urgency } = files;
    let disk_monitor = DiskMonitor::of(setup.config, recycled_max, snapshot_urgency);
    let throttle = Throttle::Considerate(disk_monitor.space_urgency());
    let segment_tasks =
        SegmentTasks::start(disk, throttle, setup.server.channels.log_writer.clone())?;
    setup.threads.spawn("log-writer", move |node| {
        let writer =
            LogWriter { node, wakeups, journal, format, clock, segment_tasks, disk_monitor };
        let Err(error) = writer.run();
        // The main thread may have stopped listening: the disk has reported the failure too.
        drop(node.server.channels.shutdown.send(ShutdownReason::Disk(error)));
    })
}

/// The files need no maintenance before this time, this many written bytes, or another segment.
struct Upkeep(Option<(Instant, u64, u64)>);

impl Upkeep {
    const AT_ONCE: Upkeep = Upkeep(None);

    fn is_due(&self, now: Instant, journal: &Journal<RealDisk>) -> bool {
        self.0.is_none_or(|(at, at_bytes, segment)| {
            now >= at || journal.written_bytes() >= at_bytes || journal.segment() != segment
        })
    }
}

impl LogWriter<'_> {
    /// It returns only if a write or sync fails. The process must then
    /// exit, because the kernel may have dropped the unwritten pages. A full disk is not a failure.
    fn run(mut self) -> Result<Infallible, JournalError> {
        self.disk_monitor.start(&self.node.server, &mut self.journal)?;
        let mut upkeep = Upkeep::AT_ONCE;
        loop {
            let (write, version, clock_offset_ms) = self.node.server.take(|server| {
                (
                    server.take_write(WRITE_BYTES_MAX),
                    server.required_version(),
                    server.take_clock_offset(),
                )
            });
            if write.is_some() && version.0 > self.format.raised_for {
                self.format.raise_for(version.0)?; // ext::upgrade
            }
            self.record_clock_offset(clock_offset_ms)?;
            let needs_upkeep = match write {
                Some(write) => {
                    let synced_at = self.append_and_sync(&write)?;
                    let (needs_space, commit) = self.report_persisted(write.ticket)?;
                    if !self.wakeups.is_pending() {
                        // ext::rollback: sooner than the commit recorder would, if no write is
                        // waiting.
                        self.node.rollback.file.lock().record(commit);
                    }
                    needs_space || upkeep.is_due(synced_at, &self.journal)
                }
                None => true, // woken by a timeout, a snapshot or the segment worker
            };
            if needs_upkeep {
                upkeep = self.maintain_files()?; // ext::disk
            }
            self.node.memory.defragmenter.collect_if_due();
            self.wait()?;
        }
    }

    /// Returns when the sync has finished.
    fn append_and_sync(&mut self, write: &Write) -> Result<Instant, JournalError> {
        let start = Instant::now();
        match self.journal.append_and_sync(write) {
            Err(JournalError::NoSpace { bytes }) => self.retry_until_it_fits(write, bytes)?,
            result => result?,
        }
        let mut end = Instant::now();
        if end - start > SLOW_SYNC {
            let ms = (end - start).as_millis();
            let entries = write.entries.len();
            log::info!("slow disk: a write and its sync took ms={ms} entries={entries}");
        }
        if self.node.faults.is_active.load(Relaxed) {
            self.node.faults.delay_disk_write();
            end = Instant::now();
        }
        self.node.server.measurements.record_fsync(start, end);
        Ok(end)
    }

    /// Releases the votes and acknowledgements that have waited for the write. If more is to be
    /// written, that notifies this thread. Returns whether the next entry needs more space, and
    /// the last entry of the journal that is committed.
    fn report_persisted(&mut self, ticket: WriteTicket) -> Result<(bool, EntryId), JournalError> {
        let available_bytes = self.journal.available_bytes();
        let input = |server: &mut Server| {
            server.set_free_space(available_bytes);
            server.persisted(ticket);
            let raft = server.raft();
            let needs_space = raft.wants_more_space() || raft.wanted_bytes() > available_bytes;
            (needs_space, server.last_durable_commit(), server.take_clock_offset())
        };
        let (needs_space, commit, clock_offset_ms) = fast_path::update(self.node, input);
        self.record_clock_offset(clock_offset_ms)?;
        Ok((needs_space, commit))
    }

    fn wait(&mut self) -> Result<(), JournalError> {
        if !self.journal.needs_seal() {
            self.wakeups.wait_timeout(self.disk_monitor.until_next_step());
        } else if !self.wakeups.wait_timeout(SEAL_AFTER) && !self.journal.seal()? {
            self.wakeups.wait_timeout(self.disk_monitor.until_next_step()); // the disk is full
        }
        Ok(())
    }

    fn record_clock_offset(&mut self, offset_ms: Option<i64>) -> Result<(), JournalError> {
        if offset_ms.is_some() || self.clock.pending.is_some() {
            self.clock.record(offset_ms)?; // ext::time
        }
        Ok(())
    }

    /// The core hands out only writes that fit into reserved space. But if even the reserve for
    /// terms and votes is used up, they wait here.
    fn retry_until_it_fits(&mut self, write: &Write, bytes: u64) -> Result<(), JournalError> {
        log::info!("disk full: a write of bytes={bytes} is waiting for space");
        loop {
            thread::sleep(CHECK_INTERVAL);
            self.disk_monitor.check(&self.node.server, &mut self.journal)?;
            self.maintain_segments()?;
            match self.journal.append_and_sync(write) {
                Err(JournalError::NoSpace { .. }) => {}
                result => return result,
            }
        }
    }

    /// Reserves space and retires segments. Returns when that is due again.
    fn maintain_files(&mut self) -> Result<Upkeep, JournalError> {
        self.maintain_segments()?;
        self.disk_monitor.step(&self.node.server, &mut self.journal)?;
        let Some(bytes) = self.disk_monitor.next_step_at_bytes(self.journal.written_bytes()) else {
            return Ok(Upkeep::AT_ONCE);
        };
        Ok(Upkeep(Some((Instant::now() + UPKEEP_INTERVAL, bytes, self.journal.segment()))))
    }

    /// Has the segment worker prepare the next segment, or remove one that a snapshot covers.
    fn maintain_segments(&mut self) -> Result<(), JournalError> {
        let newest = self.node.server.read(|server| server.raft().snapshots().newest());
        self.journal.snapshot_published(newest);
        *self.node.disk.extent.lock() = Some(self.journal.extent());
        self.segment_tasks.exchange(&mut self.journal)
    }
}
