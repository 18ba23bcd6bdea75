//! Virtual time.

/// Microseconds of virtual time: a duration, or an instant counted from the start of the run.
pub type Micros = u64;

/// The tick interval of a server whose clock does not drift.
pub const TICK: Micros = 10_000;
