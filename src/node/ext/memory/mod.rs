//! The memory of the server.

pub(crate) mod budget;
pub(crate) mod cgroup;
pub(crate) mod connection;
pub mod enforcer;
pub(crate) mod read_ahead;
pub mod reclaimer;
