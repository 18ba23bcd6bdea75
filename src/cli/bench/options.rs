//! The parameters of a benchmark run.

use std::num::NonZeroU64;
use std::time::Duration;

use clap::ValueEnum;
use serde::Serialize;

use super::wire::Protocol;

/// The fill phase is not measured, so it pipelines at least this many requests to finish sooner.
pub const FILL_PIPELINE_MIN: usize = 16;

/// The `--help` of `raft-server bench` describes each option.
#[derive(Clone, Debug)]
pub struct BenchOptions {
    /// The servers' client addresses, each as host:port.
    pub addresses: Vec<String>,
    pub clients: usize,
    /// Requests that each connection keeps in flight.
    pub pipeline: usize,
    pub reads_percent: u64,
    pub keys: u64,
    pub value_bytes: usize,
    pub until: Until,
    /// Time under load before measurement starts.
    pub warmup: Duration,
    /// Write every key once before the run.
    pub fill: bool,
    pub to: To,
    pub protocol: Protocol,
    /// A request without a reply after this long counts as lost, and its connection is closed.
    pub timeout: Duration,
    /// Report the periods without a successful write.
    pub outage: bool,
    /// Minimum length of a reported period. The longest one is always reported.
    pub gap: Duration,
    /// Requests per second of an open loop. Without it, the loop is closed.
    pub rate: Option<NonZeroU64>,
    pub commands: Commands,
}

impl BenchOptions {
    /// The options of the fill phase, which writes every key once.
    pub fn for_fill(&self) -> BenchOptions {
        BenchOptions {
            until: Until::Requests(self.keys),
            warmup: Duration::ZERO,
            pipeline: self.pipeline.max(FILL_PIPELINE_MIN),
            reads_percent: 0,
            rate: None,
            ..self.clone()
        }
    }
}

/// The commands for writes and for reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum Commands {
    /// SET; GET
    #[default]
    Set,
    /// RPUSH and LPOP in turn, on --keys lists; LINDEX
    Queue,
    /// HSET; HGET. --keys counts fields, of which each hash has 100
    Hash,
    /// EVALSHA of a script that calls SET, or GET
    Script,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Until {
    /// After measuring for this long.
    Elapsed(Duration),
    /// After this many requests have completed, successfully or not.
    Requests(u64),
}

/// Which servers receive the load.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum To {
    /// The leader. Clients reconnect when it changes.
    Leader,
    /// All servers, with the clients divided evenly among them.
    Spread,
}
