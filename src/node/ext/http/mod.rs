//! The HTTP port: probes, status, metrics and the dashboard. See the
//! [monitoring](crate::docs::monitoring) page.
//!
//! A connection has a thread, carries one request, and is then closed. Probes matter most when
//! something is wrong, so they wait for nothing: not for the server mutex, not for a password, and
//! not for a connection that another client holds.
//!
//! | file | contents |
//! |---|---|
//! | `connections.rs` | the limit on connections, and eviction |
//! | `socket.rs` | blocking reads and writes with a deadline |
//! | `message.rs` | requests and responses |
//! | `routes.rs` | the response to each path |
//! | `access.rs` | who may read the status and the metrics |
//! | `dashboard/` | the dashboard's paths, and their protection |

pub mod acceptor;
pub mod access;
mod connections;
pub(crate) mod exchange;
mod message;
pub(crate) mod port;
mod routes;
mod socket;

pub use self::access::{Caller, Policy};
pub use self::connections::{Connections, Registration};
pub use self::message::{Request, Response};
pub use self::routes::Routes;
pub use self::socket::Socket;
