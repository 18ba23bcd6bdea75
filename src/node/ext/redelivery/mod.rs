//! What the connections and the pop settler share for `redeliver_pops`.

pub(crate) mod connection;
pub(crate) mod receipts;
pub mod settler;

use std::sync::atomic::AtomicU64;

use parking_lot::Mutex;

use crate::kv::cluster::ClusterVersion;
use crate::server::Server;
use crate::server::redelivery::PopLedger;
use crate::transport::send_queue::SendQueues;

/// The default has `redeliver_pops` off.
#[derive(Default)]
pub struct Redelivery {
    /// The setting. Without it, a server still returns the pops of other servers and incarnations.
    pub is_enabled: bool,
    /// The recovered log allows held pops, even before the server has applied it.
    pub log_had_version: bool,
    /// No other lock is taken while this one is held.
    pub(crate) ledger: Mutex<PopLedger>,
    pub(crate) send_queues: SendQueues,
    /// The elements that the cluster held at the settler's last check.
    pub held_elements: AtomicU64,
    /// The elements that this server has returned.
    pub returned_elements: AtomicU64,
    /// The elements that could not return, because their key had expired or changed its type.
    pub dropped_elements: AtomicU64,
}

impl Redelivery {
    pub fn new(is_enabled: bool, server: &Server) -> Redelivery {
        if !is_enabled {
            return Redelivery::default();
        }
        let send_queues = SendQueues::open().unwrap_or_else(|error| {
            log::warn!(
                "redis.redeliver_pops cannot see TCP acknowledgements on this system, so a reply \
                 that is lost in the network may count as received: {error}"
            );
            SendQueues::default()
        });
        let log_had_version = server.log_has_version(ClusterVersion::V7);
        Redelivery { is_enabled, log_had_version, send_queues, ..Redelivery::default() }
    }
}
