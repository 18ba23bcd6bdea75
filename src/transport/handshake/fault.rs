//! Forwards a FAULT to another server's peer port.
//!
//! The request takes the place of the hello on a connection of its own, which ends with the reply.
//! So it is authenticated like any peer connection, and an injected partition does not affect it.

use std::collections::BTreeSet;
use std::time::Instant;

use serde::{Deserialize, Serialize};

use super::wire::{self, FAULT, FAULT_INJECTED, Packet, REFUSAL};
use super::{HandshakeError, Identity, PEER_PROTOCOL_VERSION, Refusal};
use super::{authenticate, checks, escape, message, refuse};
use crate::config::limits::CLUSTER_NAME_BYTES_MAX;
use crate::raft::types::ServerId;
use crate::transport::channel::Channel;
use crate::transport::frame::to_bytes;

/// What one server asks of another about faults. Add variants at the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ClusterFault {
    Heal,
    Partition {
        groups: Vec<BTreeSet<u32>>,
    },
    /// Any other action of FAULT. Its encoding is opaque here.
    Action(Vec<u8>),
    /// Asks for the faults that the sender has lost in a restart.
    Recall,
    /// The sender is about to crash. One receiver is asked to put that into its timeline.
    Crashing {
        narrate: bool,
    },
}

#[derive(Serialize, Deserialize)]
struct Request {
    sender: ServerId,
    receiver: ServerId,
    cluster_id: String,
    fault: ClusterFault,
}

/// Asks `receiver` to inject the fault, and returns its description of the result.
pub(in crate::transport) fn request(
    channel: Channel<'_>,
    ours: &Identity,
    receiver: ServerId,
    fault: &ClusterFault,
    deadline: Instant,
) -> Result<String, HandshakeError> {
    let sender = ours.server;
    let cluster_id = ours.cluster_id.clone();
    let body = to_bytes(&Request { sender, receiver, cluster_id, fault: fault.clone() });
    wire::send(channel, &Packet { version: PEER_PROTOCOL_VERSION, kind: FAULT, body }, deadline)?;
    let reply = wire::receive(channel, deadline)?;
    let text = escape(&String::from_utf8_lossy(&reply.body));
    match reply.kind {
        FAULT_INJECTED => Ok(text),
        REFUSAL => Err(HandshakeError::RefusedByPeer(text)),
        _ => Err(HandshakeError::Malformed("not a reply to a fault")),
    }
}

/// Checks a request, and replies with what `inject` returns for its sender and its fault.
pub(in crate::transport) fn answer(
    channel: Channel<'_>,
    packet: &Packet,
    ours: &Identity,
    peers: &[ServerId],
    deadline: Instant,
    inject: impl FnOnce(ServerId, ClusterFault) -> Result<String, String>,
) -> Result<(), HandshakeError> {
    let request: Request =
        postcard::from_bytes(&packet.body).map_err(|_| message::undecodable())?;
    authenticate(channel, request.sender, deadline)?;
    if request.cluster_id.len() > CLUSTER_NAME_BYTES_MAX {
        return Err(HandshakeError::Malformed("its cluster id is too long"));
    }
    check(&request, ours, peers).map_err(|refusal| refuse(channel, refusal, deadline))?;
    let (kind, text) = match inject(request.sender, request.fault) {
        Ok(text) => (FAULT_INJECTED, text),
        Err(text) => (REFUSAL, text),
    };
    wire::send(channel, &Packet::truncated(kind, text.into_bytes()), deadline)
}

fn check(request: &Request, ours: &Identity, peers: &[ServerId]) -> Result<(), Refusal> {
    checks::check_cluster_id(&request.cluster_id, ours)?;
    if request.receiver != ours.server {
        return Err(Refusal::Server { expected: request.receiver, found: ours.server });
    }
    if !peers.contains(&request.sender) {
        return Err(Refusal::Unknown { server: request.sender, peers: peers.to_vec() });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `tests/storage/golden` cannot see these types.
    #[test]
    fn requests_keep_their_bytes() {
        let golden = include_str!("../../../tests/data/golden/messages.txt");
        let prefix = golden.lines().find_map(|line| line.strip_prefix("fault-request "));
        let prefix = prefix.expect("a line for the request");
        for pin in golden.lines().filter(|line| line.starts_with("ClusterFault::")) {
            let words: Vec<&str> = pin.splitn(3, ' ').collect();
            let fault = serde_json::from_str(words[2]).expect("a fault in JSON");
            let sender = ServerId(1);
            let receiver = ServerId(2);
            let cluster_id = "c".to_owned();
            let bytes = to_bytes(&Request { sender, receiver, cluster_id, fault });
            let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
            assert_eq!(hex, format!("{prefix}{}", words[1]));
        }
    }
}
