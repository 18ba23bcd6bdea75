//! The gateway's inputs and outputs: requests, refusals and options.

use super::Space;
use crate::limits;
use crate::raft::types::ServerId;

/// Identifies a client connection. Unique until the server restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClientId(pub u64);

/// A request's position in its connection's pipeline. Replies are sent in slot order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Slot(pub u64);

impl From<Slot> for u64 {
    fn from(slot: Slot) -> u64 {
        slot.0
    }
}

/// Why a request was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// No leader is known.
    NoLeader {
        /// The last known leader.
        last: Option<ServerId>,
    },
    /// Too many requests are pending at this server.
    TooMuchPending {
        /// The limit, in bytes.
        limit_bytes: usize,
    },
    /// A leader is known, but the write could not be sent, or the read could not be confirmed and
    /// executed, before the deadline. The leader's backlog is full, the leader does not respond, or
    /// this server has not caught up.
    NotInTime,
    /// This server has received no committed entry for a full deadline, so it could not answer in
    /// time. Its disk is stalled or full, or it is receiving a snapshot.
    Behind,
    /// The leader's disk is too full for this write, or no majority has space for it.
    NoSpace {
        /// The leader, or one of the full servers.
        server: ServerId,
        /// That server's last reported disk usage.
        space: Space,
    },
    /// The store has reached its memory limit.
    StoreFull {
        /// The memory in use.
        used_bytes: u64,
        /// The limit.
        limit_bytes: u64,
    },
    /// This server is shutting down.
    Stopping,
}

/// The gateway's limits and timeouts. Each must be at least 1.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// The total size of pending requests above which new ones wait or are refused.
    pub pending_bytes_max: usize,
    /// Every request is answered within this time.
    pub deadline_ticks: u64,
    /// Pending requests are resent after this long without progress. Must be less than the
    /// deadline, or a lost request is never resent.
    pub resend_ticks: u64,
    /// The delay before a retry after the leader has refused a message.
    pub backoff_ticks: u64,
    /// The size limit for the commands in one forwarded message. A larger command is sent alone.
    pub forward_bytes_max: usize,
    /// The store's memory use above which writes that could grow it are refused.
    pub store_bytes_max: u64,
}

impl Default for Options {
    /// Suits a tick of 10 ms. The store's memory is not limited.
    fn default() -> Options {
        Options {
            pending_bytes_max: 64 * 1024 * 1024,
            deadline_ticks: 500,
            resend_ticks: 50,
            backoff_ticks: 2,
            forward_bytes_max: limits::FORWARD_BYTES_MAX,
            store_bytes_max: u64::MAX,
        }
    }
}
