//! The disk monitor: keeps a full disk from crashing the server. It runs on the log writer's
//! thread, between writes.
//!
//! The journal writes only into space that it has reserved. The monitor reserves ahead, measures
//! the remaining space (`usage`), decides how it may be used (`policy`), and reports the level to
//! the server, which refuses growing writes when space is low. The level is checked continually,
//! so service resumes by itself.

mod policy;
#[cfg(test)]
mod tests;
mod usage;

use std::mem;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

pub use self::policy::CHECK_INTERVAL;
use self::policy::{Free, Needs};
use self::usage::Usage;
use crate::config::{ServerConfig, limits};
use crate::node::services::stats::disk_space::{Limit, SpaceReport};
use crate::node::shared_server::SharedServer;
use crate::raft::types::SnapshotId;
use crate::server::Server;
use crate::server::gateway::{Level, Space};
use crate::storage::disk::{Disk, Urgency};
use crate::storage::journal::reserve::{Reservation, Reserved};
use crate::storage::journal::{Journal, JournalError};

/// The interval between two reservation steps while nothing is written.
const STEP_INTERVAL: Duration = Duration::from_millis(10);

/// The smallest reservation step, however small the segments are.
const STEP_BYTES_MIN: u64 = 64 * 1024;

/// A replaced snapshot is freed gradually: within this time, plus its size at this rate.
const FREED_WITHIN: Duration = Duration::from_secs(5);
const FREED_BYTES_PER_S: u64 = 32 * 1024 * 1024;

/// The shortest interval between two snapshots requested for lack of space.
const SNAPSHOT_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub struct DiskMonitor {
    data: PathBuf,
    /// 0 means no quota.
    quota_bytes: u64,
    reservation: Reservation,
    /// Set while space is short, so that the segment worker frees files at full speed.
    space_urgency: Urgency,
    /// Set while space is short or the log is growing long, so that a snapshot is not throttled.
    snapshot_urgency: Urgency,
    /// What was last reported to the server.
    space: Space,
    last_partial_snapshot: Option<PartialSnapshot>,
    /// The initial reservation has been made.
    has_started: bool,
    checked_at: Instant,
    /// The next check is due at this time, or when the journal has written this many bytes.
    check_at: Instant,
    check_at_bytes: u64,
    /// The result of the last reservation step.
    is_reserving: bool,
    is_refused: bool,
    last_request: Option<SnapshotRequest>,
}

/// A request for a snapshot, made for lack of space.
#[derive(Debug)]
struct SnapshotRequest {
    at: Instant,
    /// While this is still the newest snapshot, the request has had no effect.
    previous: SnapshotId,
    /// The store's largest size since then.
    store_bytes_max: u64,
}

/// The last check that found a snapshot being written.
#[derive(Debug)]
struct PartialSnapshot {
    seen_at: Instant,
    /// The free space, not counting that snapshot.
    free_bytes: u64,
    journal_written_bytes: u64,
    /// The size of the snapshot that it replaces; 0 if there is none.
    old_snapshot_bytes: u64,
}

impl DiskMonitor {
    pub fn of(config: &ServerConfig, recycled_max: usize, urgency: Urgency) -> DiskMonitor {
        let quota_bytes = config.storage.quota_bytes;
        let segment_bytes = config.storage.segment_bytes;
        let request_bytes = config.limits.request_bytes.max(config.limits.transaction_bytes);
        // Space for a larger entry is reserved when one arrives.
        let request_bytes = request_bytes.min(limits::USUAL_REQUEST_BYTES_MAX) as u64;
        let entry_bytes = request_bytes + request_bytes / 4; // encoding adds at most a quarter
        Self::new(&config.data, quota_bytes, segment_bytes, entry_bytes, recycled_max, urgency)
    }

    /// `recycled_max` is how many obsolete segments may be kept for reuse.
    pub fn new(
        data: &Path,
        quota_bytes: u64,
        segment_bytes: u64,
        entry_bytes_max: u64,
        recycled_max: usize,
        snapshot_urgency: Urgency,
    ) -> DiskMonitor {
        let reservation = Reservation {
            // Each step costs a sync, and the server cannot vote before the largest entry fits.
            step_bytes: segment_bytes.clamp(STEP_BYTES_MIN, limits::PREALLOCATION_STEP_BYTES),
            ahead_bytes: entry_bytes_max + 2 * limits::RESERVED_FOR_VOTES_BYTES,
            kept_bytes: limits::RESERVED_FOR_VOTES_BYTES,
            ready_max: recycled_max,
            block_bytes: limits::BLOCK_BYTES,
        };
        DiskMonitor {
            data: data.to_path_buf(),
            quota_bytes,
            reservation,
            space_urgency: Urgency::default(),
            snapshot_urgency,
            space: Space::default(),
            last_partial_snapshot: None,
            has_started: false,
            checked_at: Instant::now(),
            check_at: Instant::now(),
            check_at_bytes: 0,
            is_reserving: false,
            is_refused: false,
            last_request: None,
        }
    }

    /// A flag that is set while space is short.
    pub fn space_urgency(&self) -> Urgency {
        self.space_urgency.clone()
    }

    /// Makes the initial reservation, before the first write.
    pub fn start(
        &mut self,
        server: &SharedServer,
        journal: &mut Journal<impl Disk>,
    ) -> Result<(), JournalError> {
        journal.enable_reservation(self.reservation);
        self.check(server, journal)?;
        while journal.reserve(0)? == Reserved::Some {}
        self.has_started = true;
        let available_bytes = journal.available_bytes();
        server.update(|server| server.set_free_space(available_bytes));
        Ok(())
    }

    /// Checks the disk if that is due, and reserves one more step if any is missing.
    pub fn step(
        &mut self,
        server: &SharedServer,
        journal: &mut Journal<impl Disk>,
    ) -> Result<(), JournalError> {
        if self.until_check().is_zero() || journal.written_bytes() >= self.check_at_bytes {
            self.check(server, journal)?;
        }
        let (reported, wanted, is_blocked, is_late) = server.read(|server| {
            let raft = server.raft();
            let wanted = self.wanted_bytes(server);
            (raft.free_bytes(), wanted, raft.wants_more_space(), raft.snapshot_is_late())
        });
        self.snapshot_urgency.set(is_late || self.space_urgency.is_on());
        let mut reserved = journal.reserve(wanted)?;
        // A large entry needs several steps, without a pause unless something else can be written.
        while reserved == Reserved::Some
            && journal.available_bytes() < wanted
            && (is_blocked || wanted > self.reservation.ahead_bytes)
            && !server.read(|server| server.raft().has_write())
        {
            reserved = journal.reserve(wanted)?;
        }
        self.is_reserving = reserved == Reserved::Some;
        let was_refused = mem::replace(&mut self.is_refused, reserved == Reserved::NoSpace);
        if self.is_refused {
            self.check_at = self.check_at.min(self.checked_at + CHECK_INTERVAL);
        } else if was_refused {
            self.check_at = Instant::now(); // the other servers are waiting for this news
        }
        let available_bytes = journal.available_bytes();
        if self.is_reserving || available_bytes != reported || is_blocked {
            server.update(|server| server.set_free_space(available_bytes));
        }
        Ok(())
    }

    /// A leader does not try to reserve for a large proposal that cannot fit. The attempt would
    /// take all the space that is left.
    fn wanted_bytes(&self, server: &Server) -> u64 {
        let raft = server.raft();
        let bytes = server.raft().wanted_bytes();
        let is_hopeless = bytes > self.reservation.ahead_bytes
            && raft.is_leader()
            && !raft.is_blocked_on_space()
            && !server.gateway().fits_on_disk(usize::try_from(bytes).unwrap_or(usize::MAX));
        if is_hopeless { 0 } else { bytes }
    }

    /// When `step` must be called again if nothing is written.
    pub fn until_next_step(&self) -> Duration {
        self.until_check().min(if self.is_reserving { STEP_INTERVAL } else { Duration::MAX })
    }

    /// When `step` must be called again, in bytes that the journal has written. `None` means after
    /// every write, because space is short or is still being reserved.
    pub fn next_step_at_bytes(&self, written_bytes: u64) -> Option<u64> {
        let is_settled = !self.is_reserving && !self.is_refused && self.space.level == Level::Ample;
        // The journal extends its segment when half a step is left.
        let at_bytes = self.check_at_bytes.min(written_bytes + self.reservation.step_bytes / 8);
        is_settled.then_some(at_bytes)
    }

    fn until_check(&self) -> Duration {
        self.check_at.saturating_duration_since(Instant::now())
    }

    /// Measures the disk, passes the decision to the journal and the server, and frees what it can.
    pub fn check(
        &mut self,
        server: &SharedServer,
        journal: &mut Journal<impl Disk>,
    ) -> Result<(), JournalError> {
        self.checked_at = Instant::now();
        self.schedule_check(CHECK_INTERVAL, journal.written_bytes() + self.reservation.step_bytes);
        let Some(usage) = self.measure(server) else { return Ok(()) };
        let free = self.free_space(&usage, journal.written_bytes());
        let (needs, is_saving, is_late) = server.read(|server| {
            let raft = server.raft();
            let is_saving = raft.snapshots().is_being_written();
            (self.needs(server), is_saving, raft.snapshot_is_late())
        });
        let reserved =
            if self.has_started { journal.available_bytes() } else { limits::DELETION_BYTES };
        let decision = policy::decide(free, needs, reserved, self.space.level);

        let check_at_bytes = journal.written_bytes() + decision.check_after_bytes;
        self.schedule_check(decision.check_after, check_at_bytes);
        self.space_urgency.set(decision.wants_snapshot);
        self.snapshot_urgency.set(is_late || decision.wants_snapshot);
        let is_short = decision.level < Level::Ample;
        journal.set_budget(decision.budget_bytes, is_short);
        if is_short && journal.rotate_obsolete()? {
            log::info!("starting a new segment to free the last one");
        }
        let Usage { used_bytes, limit_bytes, .. } = usage;
        let space = Space { level: decision.level, used_bytes, limit_bytes };
        let obtainable_bytes = if self.is_refused { 0 } else { decision.budget_bytes };
        let headroom_bytes = reserved.saturating_add(obtainable_bytes);
        server.take(|server| server.set_disk_headroom(space, headroom_bytes));
        server.take(|server| server.limit_journal(decision.log_bytes_max));
        // A snapshot in progress has already taken its part of the reserve.
        let snapshot_bytes = needs.snapshot_bytes.saturating_sub(usage.partial_snapshot_bytes);
        self.report(server, space, snapshot_bytes + needs.reserve_bytes);
        if decision.wants_snapshot && !is_saving {
            let fits = free.bytes >= needs.snapshot_bytes;
            if is_short && fits && !self.is_refused && !self.is_reserving {
                journal.rotate_if_large()?; // or any later entry would keep the whole segment
            }
            self.request_snapshot(server, fits);
        }
        Ok(())
    }

    fn schedule_check(&mut self, after: Duration, at_bytes: u64) {
        self.check_at = self.checked_at + after;
        self.check_at_bytes = at_bytes;
    }

    fn measure(&self, server: &SharedServer) -> Option<Usage> {
        let record = |error: &std::io::Error| {
            let text = format!("cannot measure the size of {}: {error}", self.data.display());
            server.measurements.disk_space.lock().error = Some(text);
        };
        usage::measure(&self.data, self.quota_bytes).inspect_err(record).ok()
    }

    /// A snapshot in progress uses the space that was kept for it, so it is not counted again. Nor
    /// is the snapshot that it has replaced, for as long as that may take to be freed.
    fn free_space(&mut self, usage: &Usage, journal_written_bytes: u64) -> Free {
        let mut bytes = usage.limit_bytes.saturating_sub(usage.used_bytes);
        if usage.partial_snapshot_bytes > 0 {
            bytes += usage.partial_snapshot_bytes;
            self.last_partial_snapshot = Some(PartialSnapshot {
                seen_at: self.checked_at,
                free_bytes: bytes,
                journal_written_bytes,
                old_snapshot_bytes: usage.snapshot_bytes,
            });
        } else if let Some(then) = &self.last_partial_snapshot
            && then.seen_at.elapsed()
                < FREED_WITHIN + Duration::from_secs(then.old_snapshot_bytes / FREED_BYTES_PER_S)
        {
            let growth = usage.snapshot_bytes.saturating_sub(then.old_snapshot_bytes);
            let used_since = journal_written_bytes - then.journal_written_bytes + growth;
            bytes = bytes.max(then.free_bytes.saturating_sub(used_since));
        }
        Free { bytes, on_disk_bytes: usage.free_bytes, is_refused: self.is_refused }
    }

    fn needs(&mut self, server: &Server) -> Needs {
        let raft = server.raft();
        let snapshots = server.raft().snapshots();
        let Reservation { step_bytes, ahead_bytes, .. } = self.reservation;
        let store_bytes = server.store().snapshot_bytes();
        let has_shrunk = store_bytes < snapshots.newest_bytes() / 2; // keys may have expired
        let has_changed = snapshots.has_commands_after_newest() || has_shrunk;
        let log_bytes = if has_changed { raft.bytes_after_snapshot() } else { 0 };
        let accepts_only_deletions = server.gateway().full_server().is_some();
        let deleted_bytes = self.last_request.as_mut().and_then(|request| {
            request.store_bytes_max = request.store_bytes_max.max(store_bytes);
            (request.previous != snapshots.newest()).then(|| request.store_bytes_max - store_bytes)
        });
        Needs {
            snapshot_bytes: (snapshots.newest_bytes() + log_bytes).max(store_bytes),
            log_bytes,
            deleted_bytes: deleted_bytes.unwrap_or(u64::MAX),
            reserve_bytes: ahead_bytes + 2 * step_bytes,
            journal_bytes: match (self.has_started, accepts_only_deletions) {
                // `check` assumes that `DELETION_BYTES` are reserved, but nothing is yet.
                (false, _) => ahead_bytes + limits::DELETION_BYTES,
                (true, true) => ahead_bytes,
                (true, false) => limits::DELETION_BYTES,
            },
            deletion_bytes: limits::DELETION_BYTES,
        }
    }

    fn report(&mut self, server: &SharedServer, space: Space, reserve_bytes: u64) {
        server.measurements.set_disk_usage(space.used_bytes, space.limit_bytes);
        let limit = match self.quota_bytes == space.limit_bytes {
            true => Limit::Quota,
            false if self.is_refused => Limit::Refusal,
            false => Limit::FileSystem,
        };
        let mut report = SpaceReport { space, reserve_bytes, limit, ..SpaceReport::default() };
        if report.is_short() && limit != Limit::Quota {
            report.set_aside = usage::measure_set_aside(&self.data);
        }
        *server.measurements.disk_space.lock() = report;
        let was_ample = mem::replace(&mut self.space, space).level == Level::Ample;
        if !was_ample || space.level != Level::Ample {
            server.update(|server| server.set_space(space));
        }
    }

    /// If the snapshot fits, the core does not wait out the backoff after an earlier failure.
    fn request_snapshot(&mut self, server: &SharedServer, fits: bool) {
        if self.last_request.as_ref().is_none_or(|it| it.at.elapsed() >= SNAPSHOT_INTERVAL) {
            self.last_request = Some(server.read(|server| SnapshotRequest {
                at: Instant::now(),
                previous: server.raft().snapshots().newest(),
                store_bytes_max: server.store().snapshot_bytes(),
            }));
            server.update(if fits { Server::retry_snapshot } else { Server::request_snapshot });
        }
    }
}
