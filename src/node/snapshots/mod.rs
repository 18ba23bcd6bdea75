//! The snapshots that the threads share: open files, and states on their way to or from one.

pub mod files;
pub mod handoff;
pub mod incoming;
