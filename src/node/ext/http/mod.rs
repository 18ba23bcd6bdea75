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
//! | `api/` | the dashboard's paths |
//! | `access.rs` | who may read the status and the metrics |
//! | `acceptor.rs`, `exchange.rs` | the threads: one that accepts, and one for each connection |

pub mod acceptor;
pub mod access;
mod api;
mod connections;
pub(crate) mod exchange;
mod message;
mod routes;
mod socket;

use std::net::SocketAddr;
use std::sync::Arc;

pub use self::access::{Caller, Policy};
use self::api::Dashboard;
pub use self::connections::{Connections, Registration};
pub use self::message::{Request, Response};
pub use self::routes::Routes;
pub use self::socket::Socket;
use crate::config::{ServerConfig, TlsMode};
use crate::node::context::Node;
use crate::node::error::ServeError;
use crate::node::lifecycle::descriptors::DescriptorLimits;
use crate::node::lifecycle::listen;
use crate::node::lifecycle::progress::Progress;
use crate::node::spawner::spawn;
use crate::transport::tls::TlsCredentials;

/// Binds the port and starts its acceptor. It answers before the server has started, so that a
/// probe can tell a slow start from a dead server. The client port is bound to `client_address`.
pub fn start(
    config: &ServerConfig,
    client_address: SocketAddr,
    credentials: Option<&Arc<TlsCredentials>>,
    descriptors: DescriptorLimits,
    progress: Progress,
) -> Result<HttpPort, ServeError> {
    let Some(listener) = listen::bind_optional("http", config.http_listen.as_deref())? else {
        return Ok(HttpPort(None));
    };
    let tls = credentials.filter(|_| config.client_tls() != TlsMode::Off).cloned();
    let dashboard = Dashboard::new(config, client_address.ip());
    let routes = Arc::new(Routes::new(Policy::of(config), dashboard, progress));
    let port = HttpPort(Some((listen::address(&listener)?, Arc::clone(&routes))));
    spawn("http-accept", move || {
        acceptor::run(listener, descriptors.http_connections, &routes, tls.as_ref());
    })?;
    Ok(port)
}

#[derive(Default)]
pub struct HttpPort(Option<(SocketAddr, Arc<Routes>)>);

impl HttpPort {
    pub fn address(&self) -> Option<SocketAddr> {
        self.0.as_ref().map(|(address, _)| *address)
    }

    /// The server has started.
    pub fn open(&self, node: &Arc<Node>) {
        self.0.iter().for_each(|(_, routes)| routes.open(node));
    }
}
