//! FAULT PAUSE and FAULT SLOW, on the ticker's thread.
//!
//! For a pause, the ticker takes the server mutex and waits here, which stops all other threads. In
//! slow motion the timer keeps its pace, and the server gets only every nth tick.

use std::time::{Duration, Instant};

use super::Faults;
use crate::config::limits::FAULT_MS_MAX;
use crate::node::context::Node;
use crate::server::Server;

/// Which ticks of the timer reach the server.
#[derive(Default)]
pub struct Pace {
    is_slow: bool,
    skipped_ticks: u32,
}

impl Pace {
    /// Blocks for as long as the server is paused. Returns whether the server gets this tick.
    /// `on_pause` sees the state in which the server is paused.
    pub fn wait_for_tick(&mut self, node: &Node, on_pause: impl FnOnce(&Server)) -> bool {
        if node.faults.is_paused() {
            node.faults.hold(|wait| {
                node.server.update(|server| {
                    on_pause(server);
                    wait();
                });
            });
        }
        let factor = node.faults.slow_factor();
        if self.is_slow != (factor > 1) {
            self.is_slow = factor > 1;
            node.server.update(|server| server.allow_fast_retries(!self.is_slow));
        }
        self.skipped_ticks = (self.skipped_ticks + 1) % factor;
        self.skipped_ticks == 0
    }
}

impl Faults {
    /// Whether a pause has been requested and has not ended.
    pub fn is_paused(&self) -> bool {
        self.read(|state| state.is_paused).unwrap_or(false)
    }

    /// Whether that pause has no duration, and so may last for hours.
    pub fn is_paused_until_resumed(&self) -> bool {
        self.is_paused() && self.inner.lock().pause_duration > Duration::from_millis(FAULT_MS_MAX)
    }

    /// Runs `work`, which may take the server mutex, unless a pause would block it. A pause that is
    /// requested meanwhile begins afterwards.
    pub fn unless_paused<R>(&self, work: impl FnOnce() -> R) -> Option<R> {
        let _delays_a_pause = self.pause_lock.try_read()?;
        Some(work())
    }

    /// Pauses the server. `with_server` takes the server mutex and calls its argument, which
    /// returns when the pause is over.
    pub fn hold(&self, with_server: impl FnOnce(&dyn Fn())) {
        let _exclusive = self.pause_lock.write();
        with_server(&|| {
            self.wait_out_pause();
            self.crash_if_due();
        });
    }

    /// Blocks until a requested pause has taken effect, for at most `timeout`.
    pub fn wait_for_pause(&self, timeout: Duration) {
        let is_pending = |it: &mut super::Inner| it.state.is_paused && it.paused_at.is_none();
        self.changed.wait_while_for(&mut self.inner.lock(), is_pending, timeout);
    }

    /// Blocks while the server is paused, for at most `timeout`. Returns whether it runs.
    pub fn wait_for_resume(&self, timeout: Duration) -> bool {
        let mut inner = self.inner.lock();
        self.changed.wait_while_for(&mut inner, |it| it.state.is_paused, timeout);
        !inner.state.is_paused
    }

    fn wait_out_pause(&self) {
        let mut inner = self.inner.lock();
        inner.paused_at = Some(Instant::now());
        self.publish(&inner);
        while let Some(end) = inner.paused_at.map(|at| at + inner.pause_duration)
            && inner.state.is_paused
            && Instant::now() < end
        {
            self.changed.wait_until(&mut inner, end);
        }
        inner.state.is_paused = false;
        inner.paused_at = None;
        self.publish(&inner);
    }
}
