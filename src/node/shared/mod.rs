//! State that several threads share.
//!
//! [`SharedServer`] is the one mutex around the Raft state. Everything else here is small and has
//! a lock of its own, which is held briefly.
//!
//! Lock order: a peer's link (see [`links`]) or discovery's state may be held while the server
//! mutex is taken, and a client's connection while the change buffer's lock is taken. The lock of
//! the [`waiters`] comes before a connection's and the server mutex. No other lock is held together
//! with the server mutex.

pub mod backups;
pub mod change_buffer;
pub mod dashboard;
pub mod discovery;
pub mod faults;
pub mod founding;
pub mod link_encryption;
pub mod links;
pub mod log_sampler;
pub mod master_watch;
pub mod measurements;
pub mod notifier;
pub mod peers;
pub mod pending_handshakes;
mod prefix_map;
pub mod presence;
pub mod process;
pub mod pubsub;
pub mod readiness;
pub mod redelivery;
pub mod replay_time;
pub mod replay_watch;
pub mod round_trip;
pub mod scrub;
mod server;
pub mod snapshot_files;
pub mod snapshot_handoff;
#[cfg(test)]
pub mod testing;
pub mod tracking_table;
pub mod undecided;
pub mod waiters;

use std::thread;

pub use self::server::{ApplyBatch, Channels, Outputs, SharedServer};
use super::error::ServeError;

/// Starts a named thread that the server cannot run without.
pub fn spawn(name: &str, body: impl FnOnce() + Send + 'static) -> Result<(), ServeError> {
    let started = thread::Builder::new().name(name.to_owned()).spawn(body);
    started.map(drop).map_err(|source| ServeError::System { doing: "starting a thread", source })
}
