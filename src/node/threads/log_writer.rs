//! The log writer: appends all new entries to the journal with one write and one fsync.
//!
//! This is group commit without a timer. The next batch accumulates while the current one is being
//! synced, so a slower disk gets larger batches.

use std::convert::Infallible;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use super::segment_worker::SegmentTasks;
use crate::kv::cluster::ClusterVersion;
use crate::limits::WRITE_BYTES_MAX;
use crate::node::context::Node;
use crate::node::disk_monitor::{CHECK_INTERVAL, DiskMonitor};
use crate::node::fast_path;
use crate::node::shared::latest_times::Timed;
use crate::node::shared::notifier::Wakeups;
use crate::raft::durability::Write;
use crate::server::Server;
use crate::storage::directory::{ClockFile, DIRECTORY_FORMAT_MAX, FormatMarker};
use crate::storage::disk::RealDisk;
use crate::storage::journal::Journal;
use crate::storage::journal::JournalError;

/// A sync that takes longer than this is logged as a warning.
const SLOW_SYNC: Duration = Duration::from_millis(500);

/// The journal is sealed after this long without a write. Recovery can then tell corruption of the
/// last batch from a torn write.
const SEAL_AFTER: Duration = Duration::from_millis(10);

const _: () = assert!(DIRECTORY_FORMAT_MAX == ClusterVersion::LATEST.0 + 1);

/// The only owner of the journal.
pub struct LogWriter {
    /// The running server.
    pub node: Arc<Node>,
    /// Notified of new entries, new snapshots and finished segment tasks.
    pub wakeups: Wakeups,
    /// The write-ahead log.
    pub journal: Journal<RealDisk>,
    /// Keeps older binaries from opening a log that they cannot execute.
    pub format: FormatMarker,
    /// Lets the server measure its downtime at the next start.
    pub clock: ClockFile,
    /// The channels to the segment worker.
    pub segment_tasks: SegmentTasks,
    /// Reserves disk space ahead of the writes.
    pub disk_monitor: DiskMonitor,
}

impl LogWriter {
    /// The body of the thread. It returns only if a write or sync fails. The process must then
    /// exit, because the kernel may have dropped the unwritten pages. A full disk is not a failure.
    pub fn run(mut self) -> Result<Infallible, JournalError> {
        self.disk_monitor.start(&self.node.server, &mut self.journal)?;
        loop {
            while let Some((write, version, clock_offset_ms)) = self.take_write() {
                self.format.raise_for(version.0)?;
                self.clock.record(clock_offset_ms)?;
                self.append_and_sync(&write)?;
                let available_bytes = self.journal.available_bytes();
                fast_path::update(&self.node, |server| {
                    server.set_free_space(available_bytes);
                    server.persisted(write.ticket); // releases the votes and acknowledgements
                });
                self.maintain_files()?;
            }
            self.clock.record(self.node.server.take(Server::take_clock_offset))?;
            self.wait()?;
            self.maintain_files()?;
        }
    }

    /// The next write, the highest cluster version that it may contain, and a new clock offset.
    fn take_write(&self) -> Option<(Write, ClusterVersion, Option<i64>)> {
        self.node.server.take(|it| {
            Some((it.take_write(WRITE_BYTES_MAX)?, it.required_version(), it.take_clock_offset()))
        })
    }

    fn wait(&mut self) -> Result<(), JournalError> {
        if self.journal.needs_seal() {
            if self.wakeups.wait_timeout(SEAL_AFTER) {
                return Ok(());
            }
            self.journal.seal()?;
        }
        self.wakeups.wait_timeout(self.disk_monitor.until_next_step());
        Ok(())
    }

    /// The core hands out only writes that fit into reserved space. But if even the reserve for
    /// terms and votes is used up, they wait here.
    fn append_and_sync(&mut self, write: &Write) -> Result<(), JournalError> {
        let start = Instant::now();
        let mut is_logged = false;
        while let Err(error) = self.journal.append_and_sync(write) {
            let JournalError::NoSpace { bytes } = error else { return Err(error) };
            if !std::mem::replace(&mut is_logged, true) {
                log::error!("disk full: a write of bytes={bytes} is waiting for space");
            }
            thread::sleep(CHECK_INTERVAL);
            self.disk_monitor.check(&self.node.server, &mut self.journal)?;
            self.maintain_segments()?;
        }
        if start.elapsed() > SLOW_SYNC {
            let (ms, entries) = (start.elapsed().as_millis(), write.entries.len());
            log::warn!("slow disk: a write and its sync took ms={ms} entries={entries}");
        }
        self.node.faults.delay_disk_write();
        let (measurements, end) = (self.node.server.measurements(), Instant::now());
        measurements.fsync.record(end - start, 1);
        measurements.latest.record(Timed::Fsync, start, end);
        Ok(())
    }

    fn maintain_files(&mut self) -> Result<(), JournalError> {
        self.maintain_segments()?;
        self.disk_monitor.step(&self.node.server, &mut self.journal)
    }

    /// Has the segment worker prepare the next segment, or remove one that a snapshot covers.
    fn maintain_segments(&mut self) -> Result<(), JournalError> {
        let newest = self.node.server.read(|server| server.raft().snapshots().newest());
        self.journal.snapshot_published(newest);
        self.segment_tasks.exchange(&mut self.journal)
    }
}
