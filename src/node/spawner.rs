//! State that several threads share.
//!
//! [`SharedServer`] is the one mutex around the Raft state. Everything else here is small and has
//! a lock of its own, which is held briefly.
//!
//! Lock order: a peer's link (see [`links`]) or discovery's state may be held while the server
//! mutex is taken, and a client's connection while the change buffer's lock is taken. The lock of
//! the [`waiters`] comes before a connection's and the server mutex. No other lock is held together
//! with the server mutex.

use std::thread;

use super::error::ServeError;

/// Starts a named thread that the server cannot run without.
pub fn spawn(name: &str, body: impl FnOnce() + Send + 'static) -> Result<(), ServeError> {
    let started = thread::Builder::new().name(name.to_owned()).spawn(body);
    started.map(drop).map_err(|source| ServeError::System { doing: "starting a thread", source })
}
