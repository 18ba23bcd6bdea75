//! Every limit of the server, with its unit and the reason for its value.
//!
//! A limit that affects the result of applying an entry is either a constant here or part of the
//! entry, never a setting. Otherwise two servers with different settings could reach different
//! states. Many of the other constants are the defaults of settings in `cluster.toml`.
//!
//! | file | limits on |
//! |---|---|
//! | `requests.rs` | the size of one request and of its reply |
//! | `version_4.rs` | the same in entries and clusters of version 4 and below |
//! | `clients.rs` | connections, pipelines and what is buffered for clients |
//! | `subscriptions.rs` | the channels of a connection, and its unread messages |
//! | `replication.rs` | the Raft log: replication, applying, snapshots, compaction |
//! | `roster.rs` | replicated addresses; how long a leader waits for a server |
//! | `transport.rs` | frames, handshakes and timeouts between servers |
//! | `inquiries.rs` | single requests to a peer port; a server with an empty directory |
//! | `storage.rs` | journal segments, snapshot files, background disk work |
//! | `restore.rs` | the id of a restored cluster |
//! | `backups.rs` | scheduled backups |
//! | `state_machine.rs` | the work of one entry or query, tombstones, ONCE |
//! | `scripts.rs` | stored scripts, their results and their log messages |
//! | `leases.rs` | lease reads |
//! | `numbers.rs` | floating-point numbers, bit offsets, LCS |
//! | `lua.rs` | the work, memory and text of a Lua script |
//! | `lua_libraries.rs` | arguments, nesting and patterns in the libraries of scripts |
//! | `streams.rs` | the blocks, entries and names of streams |
//! | `tls.rs` | certificates and TLS handshakes |
//! | `users.rs` | users and their rules |
//! | `acl.rs` | the ACL commands, requests before authentication |
//! | `authentication.rs` | passwords, failed attempts, connections before they authenticate |
//! | `http.rs` | the HTTP port and its probes |
//! | `reports.rs` | the servers' reports for the live dashboard |
//! | `faults.rs` | pauses, crashes, delays and slow motion injected by FAULT |
//! | `logging.rs` | log lines |
//! | `inspection.rs` | the slow log |
//! | `course.rs` | the grader of the exercises |

mod acl;
mod authentication;
mod backups;
mod blocking;
mod clients;
mod collections;
mod compat;
mod console;
mod course;
mod dashboard;
mod faults;
mod http;
mod inquiries;
mod inspection;
mod keyspace;
mod leases;
mod logging;
mod lua;
mod lua_libraries;
mod numbers;
mod replays;
mod replication;
mod reports;
mod requests;
mod restore;
mod roster;
mod scripts;
mod state_machine;
mod storage;
mod store;
mod streams;
mod subscriptions;
mod tls;
mod transport;
mod users;
mod version_4;

pub use acl::*;
pub use authentication::*;
pub(crate) use backups::*;
pub(crate) use blocking::*;
pub use clients::*;
pub use collections::*;
#[doc(hidden)]
pub use compat::*;
pub(crate) use console::*;
pub(crate) use course::*;
pub(crate) use dashboard::*;
pub(crate) use faults::*;
pub(crate) use http::*;
pub use inquiries::*;
pub(crate) use inspection::*;
pub use keyspace::*;
pub use leases::*;
pub use logging::*;
pub(crate) use lua::*;
pub(crate) use lua_libraries::*;
pub(crate) use numbers::*;
pub(crate) use replays::*;
pub use replication::*;
pub(crate) use reports::*;
pub use requests::*;
pub use restore::*;
pub use roster::*;
pub(crate) use scripts::*;
pub use state_machine::*;
pub use storage::*;
pub(crate) use store::*;
pub(crate) use streams::*;
pub use subscriptions::*;
pub use tls::*;
pub use transport::*;
pub use users::*;
pub(crate) use version_4::*;

/// Length of one tick. Every timeout of the core and the gateway is a multiple of it.
pub const TICK_MS: u64 = 10;
