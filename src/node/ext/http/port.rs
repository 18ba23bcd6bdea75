//! Starts the HTTP port. It answers before the server has started, so that a probe can tell a slow
//! start from a dead server.

use std::net::SocketAddr;
use std::sync::Arc;

use super::{Policy, Routes, acceptor};
use crate::config::{ServerConfig, TlsMode};
use crate::node::context::Node;
use crate::node::error::ServeError;
use crate::node::ext::dashboard::api::Dashboard;
use crate::node::lifecycle::descriptors::Budget;
use crate::node::lifecycle::listen;
use crate::node::lifecycle::progress::Progress;
use crate::node::spawner::spawn;
use crate::node::threads::client_acceptor;
use crate::transport::tls::TlsCredentials;

/// The HTTP port, if the server has one.
pub struct HttpPort(Option<(SocketAddr, Arc<Routes>)>);

impl HttpPort {
    /// Binds the port and starts its acceptor. The client port is bound to `client_address`.
    pub fn start(
        config: &ServerConfig,
        client_address: SocketAddr,
        credentials: Option<&Arc<TlsCredentials>>,
        budget: Budget,
        progress: Progress,
    ) -> Result<HttpPort, ServeError> {
        let Some(listener) = listen::bind_optional("http", config.http_listen.as_deref())? else {
            return Ok(HttpPort(None));
        };
        let tls = credentials.filter(|_| config.client_tls() != TlsMode::Off).cloned();
        let dashboard = Dashboard::new(config, client_address.ip(), client_acceptor::admit);
        let routes = Arc::new(Routes::new(Policy::of(config), dashboard, progress));
        let port = HttpPort(Some((listen::address(&listener)?, Arc::clone(&routes))));
        spawn("http-accept", move || {
            acceptor::run(listener, budget.http_connections, &routes, tls.as_ref());
        })?;
        Ok(port)
    }

    /// The address that the port is bound to.
    pub fn address(&self) -> Option<SocketAddr> {
        self.0.as_ref().map(|(address, _)| *address)
    }

    /// The server has started.
    pub fn open(&self, node: &Arc<Node>) {
        self.0.iter().for_each(|(_, routes)| routes.open(node));
    }
}
