//! A request that one running server sends to another on the peer port, outside Raft.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::config::{Member, ServerConfig, naming};
use crate::raft::types::ServerId;
use crate::transport::frame::to_bytes;
use crate::transport::handshake::inquiry::{Party, Request, Topic};

/// The inquiry itself names only the place and the configured cluster, which a replaced server, or
/// one from before a restore, has too.
#[derive(Serialize, Deserialize)]
pub struct Relayed<T> {
    pub cluster: String,
    pub sender: u32,
    pub request: T,
}

impl<T: Serialize> Relayed<T> {
    /// The inquiry that takes `request` from this server to `peer`.
    pub fn inquiry(config: &ServerConfig, peer: &Member, topic: Topic, request: T) -> Request {
        let cluster = config.cluster.clone();
        let sender = config.id;
        Request {
            sender: Party::new(&cluster, sender),
            receiver: naming::place(peer.id),
            topic,
            body: to_bytes(&Relayed { cluster, sender, request }),
        }
    }
}

impl<T: DeserializeOwned> Relayed<T> {
    /// Decodes the inquiry, or returns the reason for refusing it.
    pub fn of_peer(
        config: &ServerConfig,
        peers: &[ServerId],
        inquiry: &Request,
    ) -> Result<Relayed<T>, String> {
        let relayed: Relayed<T> =
            postcard::from_bytes(&inquiry.body).map_err(|_| "the request cannot be decoded")?;
        let sender = ServerId(relayed.sender);
        let is_peer = naming::place(sender.0) == inquiry.sender.place && peers.contains(&sender);
        if relayed.cluster != config.cluster || !is_peer {
            return Err(format!("{sender} is not a member of this cluster"));
        }
        Ok(relayed)
    }
}
