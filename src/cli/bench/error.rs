//! The errors that end a benchmark run without a report.

use std::time::Duration;

use thiserror::Error;

/// How long to wait for a leader before the run starts.
pub const LEADER_TIMEOUT: Duration = Duration::from_secs(10);

/// A run with a fixed number of requests fails if none completes for this long.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Why a run with TLS or a password produced no report.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum RunError {
    /// TLS or authentication failed, or the user lacks a right. The text names the server.
    #[error("{0}")]
    Denied(String),
    /// Any other reason.
    #[error(transparent)]
    Other(#[from] BenchError),
}

/// Why a run produced no report.
#[derive(Debug, Error)]
pub enum BenchError {
    /// An address cannot be resolved.
    #[error("{address}: {reason}")]
    Address {
        /// The address as given.
        address: String,
        /// The resolver's error.
        reason: String,
    },
    /// No address accepts a connection.
    #[error("none of {addresses} can be reached: {reason}")]
    NoServer {
        /// All addresses.
        addresses: String,
        /// The last connection error.
        reason: String,
    },
    /// Something is listening, but it is not a raft-server.
    #[error(
        "cannot find the leader: no address is the client port of a server that supports STATUS \
         (use --to spread for other servers): {said}"
    )]
    NoStatus {
        /// Each address's reply.
        said: String,
    },
    /// None of the servers is the leader.
    #[error(
        "no leader within {} s; pass the client addresses of all servers, and check `raft-server \
         status`: {said}",
        LEADER_TIMEOUT.as_secs()
    )]
    NoLeader {
        /// Each address's reply.
        said: String,
    },
    /// The file descriptor limit is too low.
    #[error(
        "{clients} clients need one open file each, and the limit is {allowed}: raise `ulimit -n`"
    )]
    Descriptors {
        /// Connections requested.
        clients: usize,
        /// The process's limit on open files.
        allowed: u64,
    },
    /// The run was stopped during the fill phase or the warm-up.
    #[error("stopped before anything was measured")]
    Stopped,
    /// Every request failed.
    #[error("no request succeeded; {trouble}")]
    NothingDone {
        /// A summary of the failures.
        trouble: String,
    },
    /// A run with a fixed number of requests has stalled.
    #[error(
        "no reply for {} s; {ended} of {requests} requests had completed; {trouble}",
        STALL_TIMEOUT.as_secs()
    )]
    Silence {
        /// Requests completed.
        ended: u64,
        /// Requests that the run was to make.
        requests: u64,
        /// A summary of the failures.
        trouble: String,
    },
    /// Polling the sockets failed.
    #[error("cannot poll sockets: {0}")]
    Poll(#[from] std::io::Error),
}
