//! A running server: the threads, sockets and files around one [`Server`](crate::server::Server).
//!
//! ```text
//! client thread ── submit ───▶ ┌────────────────┐ ──▶ log writer ───▶ write, fsync
//! ticker ───────── tick ─────▶ │ Mutex<Server>  │ ──▶ peer sender ──▶ socket   (one per peer)
//! peer receiver ── receive ──▶ └────────────────┘ ──▶ applier ──────▶ client writer ──▶ socket
//!                                           crossbeam channels
//! ```
//!
//! The threads on the left block on a socket or a timer, and give the server an input under its
//! mutex. The threads on the right block on a channel, take all the work that has accumulated, and
//! do the slow part outside the mutex. Batching needs nothing more than that.
//!
//! | folder or file | contents |
//! |---|---|
//! | `run.rs`, `start.rs` | the main thread; the channels and the other threads |
//! | `context.rs`, `shared_server.rs` | what the threads share; the one mutex |
//! | `threads/` | one file for each kind of thread in the diagram, and the acceptors |
//! | `apply.rs` | what the applier does with a batch |
//! | `client/` | a client connection as a state machine without I/O, and its socket |
//! | `commands/` | STATUS, CONFIG and the other commands that are not about keys |
//! | `peers/`, `links/` | the other servers and the peer port; the connection to each |
//! | `eviction_order.rs` | which waiting connection a full port closes |
//! | `successor.rs` | which voter takes over the leadership |
//! | `prefix_map.rs` | finds the prefixes of a key, for feeds and client-side caching |
//! | `snapshots/` | the open snapshot files |
//! | `lifecycle/` | recovery before the threads start, and graceful shutdown |
//! | `logging/` | the log for operators |
//! | `fast_path.rs` | shortcuts that let a thread do the next short step itself |
//! | `simulated/`, `probe.rs`, `clock.rs` | a node without threads, for the simulator |
//! | `services/` | what every request needs: memory, rights, health and counters |
//! | `events.rs` | what the services and the features do after a batch, at a tick and so on |
//! | `ext/` | the features, one folder each: backups, MONITOR, pub/sub, TLS and more |
//!
//! A reader who follows a read or write can skip every call to a feature. Where the text of such a
//! call does not name the feature, it is marked `// ext::name`.
//!
//! There are two departures from the diagram: those shortcuts, and polling threads that replace
//! the client threads and writers while many connections are open. `[tuning] fast_paths = false`
//! turns both off. The [architecture](crate::docs::architecture) page describes threads and locks.

mod apply;
mod client;
mod clock;
mod commands;
mod context;
pub(crate) mod error;
mod events;
mod eviction_order;
pub(crate) mod ext;
mod fast_path;
pub(crate) mod lifecycle;
mod links;
pub(crate) mod logging;
mod notifier;
mod own_requests;
pub(crate) mod peers;
mod prefix_map;
mod probe;
mod run;
pub(crate) mod services;
mod shared_server;
pub(crate) mod simulated;
mod snapshots;
mod spawner;
mod start;
mod successor;
#[cfg(test)]
mod testing;
mod threads;

pub use self::error::{MajorityLost, ServeError};
pub(crate) use self::error::{NestedDirectory, is_rolled_back};
pub use self::ext::faults::crash::allow_crash_fault;
pub use self::ext::membership::bootstrap::WhenEmpty;
pub use self::peers::addresses::cached_addresses;
pub(crate) use self::run::run_server;
pub use self::services::auth::passwords::reset::request_password_reset;
