//! The metrics for Prometheus. The [monitoring](crate::docs::monitoring) page lists them.
//!
//! Nothing is registered in advance. A scrape reads the server's state and the counters that the
//! threads keep, and gives the values to `prometheus-client` as a collector. A request therefore
//! pays for no label, and the series of a removed peer disappear by themselves.
//!
//! | file | contents |
//! |---|---|
//! | `consensus.rs` | role, elections, log, peers and snapshots |
//! | `resources.rs` | requests, and connections, memory and disk against their limits |
//! | `operations.rs` | the process |

mod consensus;
mod operations;
mod resources;

use prometheus_client::encoding::{prometheus_text, text};
use prometheus_client::registry::Registry;

use crate::node::context::Node;
use crate::node::ext::{backups, disk, redelivery, tls};
use crate::node::services::problems;
use crate::node::services::stats::scrape::Scrape;

#[derive(Clone, Copy)]
pub enum Format {
    /// The text format 0.0.4, which every tool reads.
    Prometheus,
    OpenMetrics,
}

impl Format {
    /// The format for a request with this `Accept` field.
    pub fn accepted(accept: &str) -> Format {
        let is_first_choice = accept.starts_with("application/openmetrics-text");
        if is_first_choice { Format::OpenMetrics } else { Format::Prometheus }
    }

    pub fn content_type(self) -> &'static str {
        match self {
            Format::Prometheus => prometheus_text::CONTENT_TYPE,
            Format::OpenMetrics => "application/openmetrics-text; version=1.0.0; charset=utf-8",
        }
    }
}

/// The current value of every metric.
pub fn encode(node: &Node, format: Format) -> String {
    let mut scrape = Scrape::default();
    consensus::collect(node, &mut scrape);
    resources::collect(node, &mut scrape);
    operations::collect(node, &mut scrape);
    problems::collect_metrics(node, &mut scrape);
    tls::collect_metrics(node, &mut scrape);
    disk::collect_metrics(node, &mut scrape);
    backups::metrics::collect(node, &mut scrape);
    redelivery::collect_metrics(node, &mut scrape);
    let mut registry = Registry::with_prefix("raft_server");
    let mut out = String::new();
    registry.register_collector(Box::new(scrape));
    let encoded = match format {
        Format::Prometheus => prometheus_text::encode(&mut out, &registry),
        Format::OpenMetrics => text::encode(&mut out, &registry),
    };
    encoded.expect("writing to a string does not fail");
    out
}
