//! The protocol between servers.

mod frames;
mod links;
mod verdicts;

use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use socket2::SockRef;

use super::dial::{DialError, Dialled, Dialler};
use super::handshake::{HandshakeError, Identity, PeerHistory};
use super::listener::{Inbound, Opening};
use crate::raft::types::ServerId;

/// Connects without TLS.
fn dial(
    name: &str,
    last_address: Option<SocketAddr>,
    timeout: Duration,
    ours: &Identity,
    peer: ServerId,
    history: &dyn PeerHistory,
) -> Result<Dialled, DialError> {
    let dialler = Dialler { ours, peer, timeout, security: &Default::default() };
    dialler.dial(name, last_address, history).map(|(dialled, _)| dialled)
}

/// Runs the acceptor's side of the handshake without TLS.
pub(super) fn accept_peer(
    stream: impl Into<Arc<TcpStream>>,
    ours: &Identity,
    peers: &[ServerId],
    history: &dyn PeerHistory,
) -> Result<Inbound, HandshakeError> {
    Opening::receive(stream.into(), None)?.answer_hello(ours, peers, history)
}

/// For a test that fills the socket before it reads. On a busy machine, filling megabytes takes so
/// long that the kernel would end the connection, as it does for a peer that has stalled.
pub(super) fn prepare_for_filling(stream: &TcpStream) {
    let socket = SockRef::from(stream);
    socket.set_send_buffer_size(128 << 10).expect("an open socket");
    #[cfg(target_os = "linux")]
    socket.set_tcp_user_timeout(None).expect("an open socket");
}
