//! The gateway's limits and timeouts.

use std::collections::BTreeMap;

use crate::config::limits;
use crate::kv::database::Database;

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
    /// The same for each database that has a limit of its own.
    pub database_bytes_max: BTreeMap<Database, u64>,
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
            database_bytes_max: BTreeMap::new(),
        }
    }
}
