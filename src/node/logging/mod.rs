//! Logging: what an operator sees of a running server.
//!
//! The Raft core never logs. It records events, which [`events`] turns into log lines. [`logger`]
//! writes the lines to stderr without ever blocking the thread that logs.

pub mod events;
mod format;
pub(crate) mod histogram;
pub mod logger;
pub mod sampler;
