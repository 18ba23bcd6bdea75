//! A request that one running server sends to another on the peer port, outside Raft.

use serde::{Deserialize, Serialize};

use crate::config::{Member, ServerConfig, naming};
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
        let (cluster, sender) = (config.cluster.clone(), config.id);
        Request {
            sender: Party::new(&cluster, sender),
            receiver: naming::place(peer.id),
            topic,
            body: to_bytes(&Relayed { cluster, sender, request }),
        }
    }
}
