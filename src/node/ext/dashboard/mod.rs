//! The data of the live dashboard.
//!
//! ```text
//! browser ── GET /api/cluster ──▶ this server ── inquiry ──▶ each peer
//! ```
//!
//! A browser polls one server. That server adds its own *report* to those of its peers, which it
//! requests on their peer ports. A request is a connection of its own, so it takes nothing from
//! Raft's links, and injected faults do not affect it. Nothing here waits long for the server mutex
//! or for a peer: the picture matters most when one of them is stuck.
//!
//! | file | contents |
//! |---|---|
//! | `cluster.rs` | the answer to a browser |
//! | `cursor.rs` | a browser's position in each server's report |
//! | `diagram.rs` | EXPLAIN as a sequence diagram |
//! | `own.rs` | this server's report, and who may see its entries and keys |
//! | `peer_report.rs` | the request for a peer's report |
//! | `samples.rs` | the measurements for the charts |
//!
//! `http/api` has the HTTP paths. What is kept between requests is in [`records`].

mod cluster;
mod cursor;
mod diagram;
mod own;
mod peer_report;
pub mod records;
mod samples;

use std::sync::Arc;
use std::time::{Duration, Instant};

pub use self::cluster::cluster_json;
pub use self::diagram::diagram;
pub use self::own::answer_peer;
pub use self::records::Records;
use self::records::report::unix_time_ms;
pub use self::samples::Sampler;
use crate::node::context::{Node, Setup};

pub fn start(setup: &Setup) -> Records {
    Records::new(Arc::clone(&setup.server.timeline))
}

/// Until the nearest whole second a second from now, so that all servers sample together.
pub fn time_to_next_sample() -> Duration {
    Duration::from_millis(1500 - (unix_time_ms() as u64 + 500) % 1000)
}

/// Measures for the charts, and notices that the viewers have gone.
pub fn sample(node: &Node, sampler: &mut Sampler) {
    sampler.sample(node);
    if node.dashboard.timeline.expire_viewers(Instant::now()) {
        node.dashboard.mirrors.lock().clear();
    }
}
