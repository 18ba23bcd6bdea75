//! The errors that end a benchmark run without a report.

use std::time::Duration;

use thiserror::Error;

/// How long to wait for a leader before the run starts.
pub const LEADER_TIMEOUT: Duration = Duration::from_secs(10);

/// A run with a fixed number of requests fails if none completes for this long.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Why a run produced no report. `said` describes the reply of each server, and `trouble` counts
/// the failures.
#[derive(Debug, Error)]
pub enum BenchError {
    /// TLS or authentication failed, or the user lacks a right. The text names the server.
    #[error("{0}")]
    Denied(String),
    #[error("{address}: {reason}")]
    Address { address: String, reason: String },
    #[error("none of {addresses} can be reached: {reason}")]
    NoServer { addresses: String, reason: String },
    #[error(
        "cannot find the leader: no address is the client port of a server that supports STATUS \
         (use --to spread for other servers): {said}"
    )]
    NoStatus { said: String },
    #[error(
        "no leader within {} s; pass the client addresses of all servers, and check `raft-server \
         status`: {said}",
        LEADER_TIMEOUT.as_secs()
    )]
    NoLeader { said: String },
    #[error(
        "{clients} clients need one open file each, and the limit is {allowed}: raise `ulimit -n`"
    )]
    Descriptors { clients: usize, allowed: u64 },
    #[error("stopped before anything was measured")]
    Stopped,
    #[error("no request succeeded; {trouble}")]
    NothingDone { trouble: String },
    #[error(
        "no reply for {} s; {ended} of {requests} requests had completed; {trouble}",
        STALL_TIMEOUT.as_secs()
    )]
    Silence { ended: u64, requests: u64, trouble: String },
    #[error("cannot poll sockets: {0}")]
    Poll(#[from] std::io::Error),
}
