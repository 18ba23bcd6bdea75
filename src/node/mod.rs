//! A running server: the threads, sockets and files around one [`Server`](crate::server::Server).
//!
//! ```text
//! client thread ── submit ──▶ ┌────────────────┐ ──▶ log writer ───▶ write, fsync
//! ticker ───────── tick ────▶ │ Mutex<Server>  │ ──▶ peer sender ──▶ socket      (one per peer)
//! peer receiver ── step ────▶ └────────────────┘ ──▶ applier ──────▶ client writer ──▶ socket
//!                                          crossbeam channels
//! ```
//!
//! The threads on the left block on a socket or a timer, and give the server an input under its
//! mutex. The threads on the right block on a channel, take all the work that has accumulated, and
//! do the slow part outside the mutex. Batching needs nothing more than that.
//!
//! | folder or file | contents |
//! |---|---|
//! | `threads/` | one file per thread; `start.rs` starts them all |
//! | `shared/` | the mutex (`server.rs`), the channels, and the other shared state |
//! | `client/` | a client connection as a state machine without I/O |
//! | `client_port.rs` | the way of a new connection: accept, TLS handshake, startup gate |
//! | `auth/`, `users.rs` | passwords, and the replicated users as this server enforces them |
//! | `addresses/` | which server is in each place, and where |
//! | `apply.rs` | what the applier does with a batch |
//! | `blocking.rs` | the requests and answers of clients that wait for a key |
//! | `tracking/` | the invalidations for clients that cache values |
//! | `commands/` | STATUS, INFO, RAFT, BACKUP, FAULT, ACL: what is not about keys |
//! | `cut_off.rs` | disconnects Redis clients while there is no leader |
//! | `http_port.rs`, `http/`, `metrics/` | probes, status and metrics over HTTP |
//! | `dashboard/` | the servers' reports for the live picture |
//! | `disk_monitor/` | disk space reservation, and the response to a full disk |
//! | `scheduled_backups/` | the directory of `[backup]`: names, verification, retention |
//! | `lifecycle/` | recovery before the threads start, and graceful shutdown |
//! | `inputs.rs`, `dry_run.rs` | the certificates and the password; `serve --check-config` |
//! | `bootstrap/`, `inquiries.rs` | how an empty or damaged server gets an id, and the answers |
//! | `crash.rs` | the wait between FAULT CRASH and FAULT RESTART |
//! | `fast_path.rs` | shortcuts that let a thread do the next short step itself |
//!
//! There are two departures from the diagram: those shortcuts, and a polling thread that replaces
//! the client threads and writers while many connections are open. `[tuning] fast_paths = false`
//! turns both off. The [architecture](crate::docs::architecture) page lists every thread and lock.

mod apply;
mod client;
mod commands;
mod context;
pub(crate) mod error;
pub(crate) mod ext;
mod fast_path;
pub(crate) mod lifecycle;
mod links;
pub(crate) mod logging;
mod notifier;
mod own_requests;
pub(crate) mod peers;
mod run;
mod shared_server;
mod snapshots;
mod spawner;
mod start;
#[cfg(test)]
mod testing;
mod threads;

pub(crate) use self::error::is_rolled_back;
pub use self::error::{MajorityLost, ServeError};
pub use self::ext::auth::passwords::reset::request_password_reset;
pub use self::ext::faults::crash::allow_crash_fault;
pub use self::ext::membership::bootstrap::WhenEmpty;
pub use self::ext::scripts::cache::Scripts;
pub use self::peers::addresses::cached_addresses;
pub(crate) use self::run::run_server;
#[doc(hidden)]
pub use crate::compat::node::*;
