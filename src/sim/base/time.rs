//! Virtual time.

/// Microseconds of virtual time: a duration, or an instant counted from the start of the run.
pub type Micros = u64;

/// The tick interval of a server whose clock does not drift.
pub const TICK: Micros = 10_000;

/// The true time of day at which every run starts.
pub(crate) const START_UNIX_MS: u64 = 1_800_000_000_000;
