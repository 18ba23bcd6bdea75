//! Client connections, without the threads that drive them.
//!
//! A [`Connection`] is a state machine without I/O: bytes in, requests out, answers in, bytes out.
//! Everything a client can wait for (a WATCH, a slow admin command, a FEED, its own unread replies)
//! is a state of that machine, so waiting needs no thread.
//!
//! A [`Client`] joins a connection to its socket and to its driver, the threads that read and write
//! that socket. [`Clients`] is the table in which an answer finds its client. All connections
//! share one [`MemoryBudget`].
//!
//! TLS ends in [`ClientSocket`], after a [`handshake`]. A `Connection` sees only plain text.

mod activity;
mod answer;
mod applied_scripts;
mod arrival_order;
mod connection;
mod half_close;
mod handle;
pub mod handshake;
mod ids;
mod memory;
mod memory_usage;
mod meter;
mod monitors;
mod output;
mod own_logins;
mod own_requests;
mod poll_queue;
mod pops;
mod read_ahead;
mod registry;
mod reply_queue;
mod request_stats;
mod scripts;
mod settings;
mod socket;

pub use self::activity::SlowEntry;
pub use self::answer::to_reply;
pub use self::arrival_order::await_earlier_input;
pub use self::connection::{
    Connection, ConnectionReport, DriverAction, LoginRequest, LoginVerdict, RequestTracking, Stall,
    Submission, TurnReport, WaitRequest,
};
pub use self::handle::{Client, Flushed, wake_all};
pub use self::ids::ClientIds;
pub use self::memory::MemoryBudget;
pub use self::meter::RequestOutcome;
pub use self::monitors::MonitorQueue;
pub use self::poll_queue::{PollEvent, PollQueue};
pub use self::read_ahead::ReadAheadStatus;
pub use self::registry::Clients;
pub use self::request_stats::CommandTotals;
pub use self::scripts::Scripts;
pub use self::socket::ClientSocket;
