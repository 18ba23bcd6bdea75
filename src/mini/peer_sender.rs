//! The peer senders: one thread for each other server, so that a slow peer delays nobody else.
//!
//! Each connection carries messages in one direction, and replies come back on the peer's own
//! connection. A *frame* is a length of four bytes and a postcard value. The first frame is the
//! `Handshake`, and each later frame is a list of messages.
//!
//! Nothing is queued here. The core builds a message when it is taken, from the newest state, and
//! Raft tolerates the loss of any message.

use std::io::{self, Write};
use std::net::TcpStream;
use std::thread;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::machine::StateMachine;
use crate::node::Node;
use crate::raft::types::ServerId;

const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
const RECONNECT_DELAY: Duration = Duration::from_millis(50);
/// An idle sender sends an empty frame this often, so that both ends notice a dead connection.
const KEEPALIVE: Duration = Duration::from_millis(200);
/// A connection that makes no progress for this long is closed.
pub const IO_TIMEOUT: Duration = Duration::from_secs(3);

/// Who is connecting, and whom it expects. This catches a mistake in the addresses.
#[derive(Serialize, Deserialize)]
pub struct Handshake {
    pub from: ServerId,
    /// See `Config::describe`.
    pub to: String,
}

pub fn run<M: StateMachine>(node: &Node<M>, peer: ServerId) {
    loop {
        let Err(error) = connect_and_send(node, peer);
        log::debug!("no connection to {peer}: {error}");
        thread::sleep(RECONNECT_DELAY);
    }
}

/// Sends messages until the connection fails.
fn connect_and_send<M: StateMachine>(
    node: &Node<M>,
    peer: ServerId,
) -> io::Result<std::convert::Infallible> {
    let stream = TcpStream::connect_timeout(&node.config.peer_address(peer), CONNECT_TIMEOUT)?;
    stream.set_nodelay(true)?;
    stream.set_write_timeout(Some(IO_TIMEOUT))?;
    write_frame(&stream, &Handshake { from: node.config.id, to: node.config.describe(peer) })?;
    node.update(|state| {
        state.silent_peers.remove(&peer);
        // What was sent on the previous connection may be lost, so the core sends it again.
        state.raft.link_renewed(peer);
    });
    loop {
        node.peer_senders[&peer].wait_at_most(KEEPALIVE);
        let messages = node.update(|state| {
            if state.silent_peers.contains(&peer) {
                return Err(io::Error::other("the peer has gone silent"));
            }
            Ok(state.raft.take_messages(peer)) // [L1] [L3]
        })?;
        write_frame(&stream, &messages)?;
    }
}

fn write_frame(mut stream: &TcpStream, value: &impl Serialize) -> io::Result<()> {
    let body = postcard::to_vec(value).map_err(io::Error::other)?;
    let length = u32::try_from(body.len()).map_err(io::Error::other)?;
    stream.write_all(&[&length.to_le_bytes()[..], &body].concat())
}
