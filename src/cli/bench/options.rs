//! The parameters of a benchmark run.

use std::num::NonZeroU64;
use std::time::Duration;

use serde::Serialize;

use super::wire::Protocol;

/// Minimum pipeline depth of each client during the fill phase.
pub const FILL_PIPELINE_MIN: usize = 16;

/// The workload and the servers it is sent to.
#[derive(Clone, Debug)]
pub struct BenchOptions {
    /// The servers' client addresses, each as host:port.
    pub addresses: Vec<String>,
    /// Number of connections.
    pub clients: usize,
    /// Requests that each connection keeps in flight.
    pub pipeline: usize,
    /// Percentage of requests that are reads.
    pub reads_percent: u64,
    /// Number of distinct keys.
    pub keys: u64,
    /// Length of each value.
    pub value_bytes: usize,
    /// When the run ends.
    pub until: Until,
    /// Time under load before measurement starts.
    pub warmup: Duration,
    /// Write every key once before the run.
    pub fill: bool,
    /// Which servers receive the load.
    pub to: To,
    /// How requests are encoded.
    pub protocol: Protocol,
    /// A request without a reply after this long counts as lost, and its connection is closed.
    pub timeout: Duration,
    /// Report the periods without a successful write.
    pub outage: bool,
    /// Minimum length of a reported period. The longest one is always reported.
    pub gap: Duration,
    /// Requests per second of an open loop. Without it, the loop is closed.
    pub rate: Option<NonZeroU64>,
    /// The commands that are sent.
    pub commands: Commands,
}

/// The commands for writes and for reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Commands {
    /// SET and GET.
    #[default]
    Set,
    /// RPUSH and LPOP in turn, and LINDEX.
    Queue,
    /// HSET and HGET. Each key of the other workloads is a field, and a hash has a hundred.
    Hash,
    /// EVALSHA of a script that calls SET or GET.
    Script,
}

/// The stop condition of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Until {
    /// After measuring for this long.
    Elapsed(Duration),
    /// After this many requests have completed, successfully or not.
    Requests(u64),
}

/// Which servers receive the load.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum To {
    /// The leader. Clients reconnect when it changes.
    Leader,
    /// All servers, with the clients divided evenly among them.
    Spread,
}
