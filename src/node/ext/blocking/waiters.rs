//! The clients that wait for a key, behind their lock.
//!
//! The lock may be held while a connection or the server mutex is taken. While nobody waits, no
//! thread takes it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use super::pipelines::WaitedKeys;
use crate::locks::Mutex;
use crate::node::clock;
use crate::server::Unhealthy;
use crate::server::waiters::{Pause, Waiters};

/// A tick that cannot get the lock within this time is skipped.
const TICK_WAIT_MAX: Duration = Duration::from_millis(1);

/// The [`Waiters`] of a running server, and their clock.
pub struct SharedWaiters {
    pub(super) waiters: Mutex<Waiters>,
    /// Nobody waits, so the lock need not be taken.
    pub(super) is_empty: AtomicBool,
    /// The two parts of the [`Pause`]. The ticker sets them, and must not wait for the lock.
    pub(super) are_plain_pops_paused: AtomicBool,
    pub(super) are_pipelined_pops_paused: AtomicBool,
    pub(super) started: Instant,
    pub keys: Arc<WaitedKeys>,
}

impl SharedWaiters {
    pub(crate) fn set_pause(&self, pause: Pause) {
        self.are_plain_pops_paused.store(pause.plain, Ordering::Relaxed);
        self.are_pipelined_pops_paused.store(pause.pipelined, Ordering::Relaxed);
    }

    pub(super) fn pause(&self) -> Pause {
        Pause {
            plain: self.are_plain_pops_paused.load(Ordering::Relaxed),
            pipelined: self.are_pipelined_pops_paused.load(Ordering::Relaxed),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.is_empty.load(Ordering::Acquire)
    }

    /// The time in which timeouts are measured.
    pub fn now_ms(&self) -> u64 {
        u64::try_from(clock::since(self.started).as_millis()).unwrap_or(u64::MAX)
    }

    pub fn update<R>(&self, access: impl FnOnce(&mut Waiters) -> R) -> R {
        let mut waiters = self.waiters.lock();
        let result = access(&mut waiters);
        self.is_empty.store(waiters.is_empty(), Ordering::Release);
        result
    }

    /// Like `update`, unless nobody waits. A client joins before its first request is submitted, so
    /// the thread that executes that request cannot miss it.
    pub fn update_if_any<R>(&self, access: impl FnOnce(&mut Waiters) -> R) -> Option<R> {
        (!self.is_empty()).then(|| self.update(access))
    }

    /// See [`Waiters::tick`]. Heartbeats must not wait for this lock, so a tick that is skipped
    /// leaves its work to the next.
    pub fn tick(&self, health: Result<(), Unhealthy>) -> bool {
        !self.is_empty()
            && self
                .waiters
                .try_lock_for(TICK_WAIT_MAX)
                .is_some_and(|mut waiters| waiters.tick(self.now_ms(), health))
    }
}
