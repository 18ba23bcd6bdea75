//! What every request needs. The [features](super::ext) use these services, and no service uses a
//! feature.
//!
//! | folder | service |
//! |---|---|
//! | [`auth`] | users, passwords, AUTH and ACL |
//! | [`memory`] | keeping the server within its memory plan |
//! | [`conditions`] | telling the peers of queued logins, or of a lack of memory |
//! | [`problems`] | the list of what is wrong with the server |
//! | [`readiness`] | whether the server is live, and ready for clients |
//! | [`stats`] | counters, timings and the slow log |
//!
//! Each has one field in [`Node`](super::context::Node), which its function `start` creates. The
//! rights and the memory of a single client are part of its
//! [connection](super::client::connection).

pub mod auth;
pub mod conditions;
pub mod memory;
pub mod problems;
pub mod readiness;
pub mod stats;
