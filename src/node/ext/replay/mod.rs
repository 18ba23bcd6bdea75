//! What it takes to apply the log again after a restart.

pub mod time;
pub mod watch;
