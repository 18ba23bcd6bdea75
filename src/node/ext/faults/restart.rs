//! The part of a start that follows FAULT CRASH: the server stays down until it is restarted.
//!
//! It keeps its data directory locked, so that no second process takes its place. Its client port
//! is closed, and its HTTP port reports that it is not ready.

use std::sync::Arc;
use std::time::Instant;

use crossbeam_channel::Receiver;

use super::Faults;
use super::crash::Marker;
use super::crashed::CrashedAcceptor;
use crate::config::ServerConfig;
use crate::node::error::ServeError;
use crate::node::lifecycle::descriptors::Budget;
use crate::node::lifecycle::progress::Progress;
use crate::node::peers::peer_tls;
use crate::node::peers::pending_handshakes::PendingHandshakes;
use crate::transport::handshake::inquiry::Party;
use crate::transport::listener::Listener;
use crate::transport::tls::TlsCredentials;

/// If this program was started by FAULT CRASH, waits for the restart. Takes and returns the
/// listeners for clients and for peers, and returns the faults that hold.
pub fn wait_for_restart(
    config: &ServerConfig,
    (clients, mut peers): (Listener, Listener),
    credentials: Option<&Arc<TlsCredentials>>,
    budget: Budget,
    progress: &mut Progress,
    sighups: &Receiver<()>,
) -> Result<(Listener, Listener, Arc<Faults>), ServeError> {
    let faults = Arc::new(Faults::new(&config.raft));
    let Some(marker) = Marker::from_environment(config) else {
        return Ok((clients, peers, faults));
    };
    drop(clients);
    let stage = progress.stage();
    progress.set_stage(Progress::CRASHED);
    let acceptor = CrashedAcceptor {
        marker,
        faults: Arc::clone(&faults),
        party: Party::new(&config.cluster, config.id),
        tls: peer_tls(config, credentials),
        handshakes: PendingHandshakes::new(budget.peer_handshakes),
    };
    acceptor.run(&mut peers, sighups);
    progress.set_stage(stage);
    progress.started = Instant::now();
    Ok((Listener::bind(&config.client_listen)?, peers, faults))
}
