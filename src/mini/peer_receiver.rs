//! The peer receivers: one thread for each incoming connection. Each passes messages to the core.
//!
//! The core asserts that its input is well formed, so whatever comes from a socket is checked here
//! first. Raft assumes that servers do not lie: a well-formed message is believed.

use std::io::{self, BufReader, ErrorKind, Read};
use std::net::{TcpListener, TcpStream};

use serde::de::DeserializeOwned;

use crate::listener;
use crate::machine::StateMachine;
use crate::node::Node;
use crate::peer_sender::{Handshake, IO_TIMEOUT};
use crate::raft::ConnectionId;
use crate::raft::message::Message;
use crate::raft::types::{Payload, ServerId};

const CONNECTIONS_MAX: usize = 64;
/// Well above the largest AppendEntries: `Options::append_bytes_max`, or one long line.
const FRAME_BYTES_MAX: usize = 4 << 20;

pub fn listen<M: StateMachine>(node: &Node<M>, socket: TcpListener) {
    listener::accept(socket, CONNECTIONS_MAX, b"", |stream, number| {
        serve(node, stream, ConnectionId(number))
    });
}

fn serve<M: StateMachine>(node: &Node<M>, stream: &TcpStream, id: ConnectionId) -> io::Result<()> {
    stream.set_read_timeout(Some(IO_TIMEOUT))?;
    let mut reader = BufReader::new(stream);
    let Handshake { from, to } = read_frame(&mut reader)?;
    if to != node.config.describe(node.config.id) || !node.peer_senders.contains_key(&from) {
        return Err(invalid(format!("{from} wants to reach {to:?}; check --peers and --machine")));
    }
    node.update(|state| state.raft.connected(from, id));
    let Err(error) = receive(node, from, &mut reader);
    node.update(|state| {
        // If this was the leader, the core starts an election without waiting for its timeout.
        state.raft.disconnected(from, id);
        if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) {
            state.silent_peers.insert(from);
        }
    });
    Err(error)
}

/// Receives messages until the connection fails.
fn receive<M: StateMachine>(
    node: &Node<M>,
    from: ServerId,
    reader: &mut impl Read,
) -> io::Result<std::convert::Infallible> {
    loop {
        for message in read_frame::<Vec<Message>>(reader)? {
            message.check_shape().map_err(invalid)?;
            if !is_supported(&message) {
                return Err(invalid("this server has no snapshots or membership changes"));
            }
            node.update(|state| state.raft.step(from, message));
        }
    }
}

fn is_supported(message: &Message) -> bool {
    match message {
        Message::InstallSnapshot(_) | Message::InstallSnapshotReply(_) => false,
        Message::AppendEntries(request) => {
            !request.entries.iter().any(|entry| matches!(entry.payload, Payload::Membership(_)))
        }
        _ => true,
    }
}

fn read_frame<T: DeserializeOwned>(reader: &mut impl Read) -> io::Result<T> {
    let mut length = [0; 4];
    reader.read_exact(&mut length)?;
    let length = u32::from_le_bytes(length) as usize;
    if length > FRAME_BYTES_MAX {
        return Err(invalid(format!(
            "a frame of {length} bytes; is this a client on a peer port?"
        )));
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body)?;
    postcard::from_bytes(&body).map_err(invalid)
}

fn invalid(cause: impl ToString) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, cause.to_string())
}
