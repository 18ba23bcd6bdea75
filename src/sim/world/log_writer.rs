//! A server's log writer: completes writes, seals the journal, and preallocates space.

use super::disk::WriteOutcome;
use super::queue::Event;
use super::{World, describe};
use crate::server::gateway::{Level, Space};
use crate::sim::base::{CheckResult, HostId, TICK, Violation, ensure, id_of};
use crate::sim::check::bounds;
use crate::sim::nemesis::{Act, CrashKind, Moment};
use crate::storage::journal::JournalError;
use crate::storage::journal::reserve;

/// The journal space that one simulated DEL needs.
const DELETION_BYTES: u64 = 200;

impl World {
    /// The write in progress is due: performs it, and reports it to the server as durable.
    pub(super) fn finish_write(&mut self, host: HostId) -> CheckResult {
        let machine = &mut self.hosts[usize::from(host)];
        if self.now < machine.disk.hangs_until {
            self.queue.push(machine.disk.hangs_until, Event::Synced(host, machine.incarnation));
            return Ok(());
        }
        let write = match machine.disk.finish() {
            WriteOutcome::Synced(write) => write,
            WriteOutcome::NoSpace => return self.retry_write(host),
            WriteOutcome::Failed(error) => return self.shut_down(host, &error),
        };
        self.trace(|| format!("{} syncs {}", id_of(host), describe::write(&write)));
        self.advance_clock(host);
        self.report_free_space(host);
        self.server(host).persisted(write.ticket);
        self.record_clock_offset(host);
        let raft = self.server(host).raft();
        if raft.is_leader() && raft.commit_index() < raft.log().last_index() {
            self.notice(host, None, Moment::Act(Act::Synced));
        }
        self.finish_step(host)
    }

    /// The log writer's work on each tick: seals an idle journal and preallocates space. Returns
    /// whether the server is still running.
    pub(super) fn maintain_journal(&mut self, host: HostId) -> Result<bool, Violation> {
        if !self.host_mut(host).disk.seal() {
            self.queue.push(self.now + 50_000, Event::Restart(host));
            self.crash(host, CrashKind::Killed);
            return Ok(false);
        }
        let wanted_bytes = self.server(host).raft().wanted_bytes();
        if let Err(error) = self.host_mut(host).disk.preallocate(wanted_bytes) {
            self.shut_down(host, &error)?;
            return Ok(false);
        }
        self.advance_clock(host);
        self.report_free_space(host);
        self.record_clock_offset(host);
        self.finish_step(host)?;
        Ok(true)
    }

    /// The offset is durable at once, which is no later than the write that follows it.
    pub(super) fn record_clock_offset(&mut self, host: HostId) {
        let machine = &mut self.hosts[usize::from(host)];
        let server = &mut machine.process.as_mut().expect("the server is running").server;
        machine.clock_offset_ms = server.take_clock_offset().or(machine.clock_offset_ms);
        self.true_time.on_record(host, self.now, machine.wall_clock.error_ms(), server.raft());
    }

    pub(super) fn report_free_space(&mut self, host: HostId) {
        let disk = &self.host(host).disk;
        let free_bytes = disk.available_bytes();
        let level = Level::of(disk.is_full() && disk.reserves(), free_bytes, DELETION_BYTES);
        let server = self.server(host);
        let has_changed = server.space().level != level;
        server.set_free_space(free_bytes);
        if has_changed {
            server.set_space(Space { level, used_bytes: 0, limit_bytes: 0 });
            self.trace(|| format!("{} reports disk space: {level:?}", id_of(host)));
        }
    }

    /// There was no space for the write in progress. Tries again after a tick.
    fn retry_write(&mut self, host: HostId) -> CheckResult {
        let machine = &self.hosts[usize::from(host)];
        let process = machine.process.as_ref().expect("the server is running");
        bounds::check_may_wait_for_space(machine.disk.pending_entries(), process.server.raft())?;
        self.queue.push(self.now + TICK, Event::Synced(host, machine.incarnation));
        Ok(())
    }

    /// A journal error ends the process, which restarts later. With preallocation, a full disk
    /// must not cause one.
    fn shut_down(&mut self, host: HostId, error: &JournalError) -> CheckResult {
        let is_full =
            matches!(error, JournalError::Io { source, .. } if reserve::is_no_space(source));
        ensure(
            !is_full || !self.host(host).disk.reserves(),
            "A server survives a full disk",
            || format!("{} shuts down: {error}", id_of(host)),
        )?;
        self.trace(|| format!("{} shuts down after a failed write", id_of(host)));
        let restart_at = self.now + self.random.between(10_000, 200_000);
        self.queue.push(restart_at, Event::Restart(host));
        self.crash(host, CrashKind::Killed);
        self.narrate(host, "fault", "shuts down after a failed write");
        Ok(())
    }
}
