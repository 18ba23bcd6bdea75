//! Client connections, without the threads that drive them.
//!
//! A [`Connection`] is a state machine without I/O: bytes in, requests out, answers in, bytes out.
//! Everything a client can wait for (a WATCH, a slow admin command, a FEED, its own unread replies)
//! is a state of that machine, so waiting needs no thread.
//!
//! A [`Client`] joins a connection to its socket and to its driver, the threads that read and write
//! that socket. [`Clients`] is the table in which an answer finds its client.
//!
//! TLS ends in [`ClientSocket`]. A `Connection` sees only plain text.

pub mod answer;
pub mod callers;
pub mod connection;
mod half_close;
mod handle;
mod ids;
pub mod output;
mod poll_queue;
mod pollers;
pub mod read_ahead;
mod registry;
pub mod reply_queue;
pub mod settings;
pub mod socket;

pub use self::answer::to_reply;
pub use self::connection::login::LoginVerdict;
pub use self::connection::{Connection, DriverAction, Submission, TurnReport};
pub use self::handle::{Client, Flushed, wake_all};
pub use self::ids::ClientIds;
pub use self::poll_queue::{PollEvent, PollQueue};
pub use self::pollers::{Pollers, REQUESTS_MAX};
pub use self::registry::Clients;
pub use self::settings::RuntimeSettings;
pub use self::socket::{ClientHost, ClientSocket};
