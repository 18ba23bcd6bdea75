//! The time for the code that serves clients. The simulator replaces it on its own thread.

use std::cell::Cell;
use std::time::{Duration, Instant};

/// What a simulated server's two clocks show.
#[derive(Clone, Copy)]
pub struct Reading {
    pub now: Instant,
    pub unix_ms: u64,
}

thread_local! {
    pub static SIMULATED: Cell<Option<Reading>> = const { Cell::new(None) };
}

pub fn now() -> Instant {
    SIMULATED.get().map_or_else(Instant::now, |reading| reading.now)
}

pub fn since(earlier: Instant) -> Duration {
    now().saturating_duration_since(earlier)
}
