//! The outgoing connection to each peer, and the channels to its sender thread.
//!
//! A thread locks a link *before* it takes that peer's messages from the server, and holds it until
//! they are written. Messages therefore reach the socket in the order in which they were taken.

use std::sync::OnceLock;

use super::link_encryption::LinkEncryption;
use super::notifier::Notifier;
use crate::raft::types::ServerId;
use crate::transport::link::PeerLink;

/// The highest server id that the configuration allows.
const ID_MAX: usize = 255;

/// All links, indexed by server id. A link is never removed.
pub struct Links([OnceLock<Link>; ID_MAX + 1]);

/// The link to one peer.
pub struct Link {
    /// The connection, which may be down.
    pub connection: PeerLink,
    /// Whether that connection, and those from the peer, are encrypted.
    pub encryption: LinkEncryption,
    /// Wakes the sender while the link is up.
    send: Notifier,
    /// Ends the sender's backoff while the link is down.
    redial: Notifier,
}

impl Default for Links {
    fn default() -> Links {
        Links([const { OnceLock::new() }; ID_MAX + 1])
    }
}

impl Links {
    /// Adds a link, initially down, whose sender waits on these notifiers.
    pub fn add(&self, peer: ServerId, send: Notifier, redial: Notifier) {
        let (connection, encryption) = Default::default();
        let link = Link { connection, encryption, send, redial };
        assert!(
            self.0[crate::naming::place(peer.0) as usize].set(link).is_ok(),
            "each peer has one link"
        );
    }

    /// The link to `peer`. A member of the cluster has none until `cluster.toml` gives its address.
    pub fn get(&self, peer: ServerId) -> Option<&Link> {
        self.0.get(crate::naming::place(peer.0) as usize)?.get()
    }

    /// The link to a peer that discovery has added.
    pub fn to(&self, peer: ServerId) -> &Link {
        self.get(peer).expect("discovery adds a peer's link before its address")
    }
}

impl Link {
    /// The peer has messages waiting.
    pub fn notify_sender(&self) {
        self.send.notify();
    }

    /// The peer has connected, disconnected or moved, so the sender should check its connection.
    pub fn check(&self) {
        self.redial.notify();
        self.send.notify();
    }
}
