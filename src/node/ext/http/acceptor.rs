//! The HTTP acceptor: accepts connections on the HTTP port and starts a thread for each.

use std::sync::Arc;
use std::thread;
use std::time::Instant;

use super::{Connections, Routes, exchange};
use crate::node::logging::sampler::LogSampler;
use crate::transport::listener::{Accepted, Listener};
use crate::transport::tls::TlsCredentials;

/// The stack is only reserved; a connection uses a few pages of it.
const STACK_BYTES: usize = 512 * 1024;

/// It runs from before recovery until the process ends.
pub fn run(
    mut listener: Listener,
    connections_max: usize,
    routes: &Arc<Routes>,
    tls: Option<&Arc<TlsCredentials>>,
) {
    let connections = Connections::new(connections_max);
    let warnings = LogSampler::default();
    loop {
        let error = match listener.accept() {
            Accepted::Connection(socket, address) => {
                let connection = connections.add(Arc::new(socket), address);
                let routes = Arc::clone(routes);
                let tls = tls.cloned();
                let serve = move || exchange::run(&connection, &routes, tls.as_deref());
                let thread = thread::Builder::new().name("http".to_owned());
                let Err(error) = thread.stack_size(STACK_BYTES).spawn(serve) else { continue };
                error
            }
            Accepted::Trouble(error) => error,
            Accepted::Closed => return,
        };
        if let Some(times) = warnings.count("cannot accept", Instant::now()) {
            log::warn!("cannot accept an HTTP connection times={times}: {error}");
        }
    }
}
