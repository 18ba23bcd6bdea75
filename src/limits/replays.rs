//! Replays of the simulator, and lessons.

/// The entries of one server whose contents a step of a recording holds. Only the first step and a
/// restart have that many. Earlier entries are drawn with their terms alone.
pub const REPLAY_ENTRIES_MAX: usize = 64;

/// The simulator's steps that one replay shows. Most runs of the default length have fewer. A step
/// takes about 200 bytes of the page.
pub const REPLAY_STEPS_MAX: u64 = 16_000;
