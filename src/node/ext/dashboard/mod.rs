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
//! What is kept between requests is in [`shared::dashboard`](self::records).

pub(crate) mod api;
mod cluster;
mod cursor;
mod diagram;
mod own;
mod peer_report;
pub mod records;
pub mod sampler;
mod samples;

pub use self::cluster::cluster_json;
pub use self::diagram::diagram;
pub use self::own::answer_peer;
pub use self::samples::Sampler;
