//! What the clients of this server have done, for INFO and SLOWLOG.
//!
//! Each connection follows its own requests with a [meter](self::meter), and adds to the shared
//! [`Activity`] once per batch. The counters only grow, because they are also metrics.

pub(crate) mod info;
pub mod measurements;
pub(crate) mod meter;
pub(crate) mod metrics;
pub mod process;
mod rates;
pub(crate) mod requests;
pub mod slow_log;

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::AtomicU64;

use parking_lot::Mutex;

pub use self::rates::Rates;
use self::requests::RequestStats;
pub use self::slow_log::{SlowEntry, SlowLog};

/// The totals of all connections since the start.
#[derive(Default)]
pub struct Activity {
    /// The finished requests, by command.
    pub requests: RequestStats,
    /// Bytes of requests, after decryption.
    pub input_bytes: AtomicU64,
    /// Bytes of replies, before encryption.
    pub output_bytes: AtomicU64,
    /// Connections that were refused because too many were open.
    pub rejected_connections: AtomicU64,
    /// Keys that GET, GETV and MGET have found.
    pub hits: AtomicU64,
    /// Keys that they have not found.
    pub misses: AtomicU64,
    /// Error replies by their code in RESP. The codes are the server's own, so there are few.
    pub errors: Mutex<BTreeMap<String, u64>>,
    pub rates: Mutex<Rates>,
    pub slow_log: SlowLog,
    /// The counters of INFO at the last CONFIG RESETSTAT, by name.
    pub baseline: Mutex<HashMap<String, u64>>,
}
