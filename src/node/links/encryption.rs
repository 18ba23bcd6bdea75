//! Which of the connections with one peer are encrypted.
//!
//! This is kept apart from the link itself, whose lock a blocked sender may hold for long.

use std::collections::BTreeMap;

use crate::locks::Mutex;
use crate::raft::ConnectionId;

/// For each open connection with one peer, whether it is encrypted.
#[derive(Default)]
pub struct LinkEncryption(Mutex<Connections>);

#[derive(Default)]
struct Connections {
    outgoing: Option<bool>,
    /// Several, while an old one has not been noticed to be dead.
    incoming: BTreeMap<ConnectionId, bool>,
}

impl LinkEncryption {
    /// Records a new outgoing connection, or with `None` its end.
    pub fn set_outgoing(&self, is_encrypted: Option<bool>) {
        self.0.lock().outgoing = is_encrypted;
    }

    pub fn add_incoming(&self, id: ConnectionId, is_encrypted: bool) {
        self.0.lock().incoming.insert(id, is_encrypted);
    }

    pub fn remove_incoming(&self, id: ConnectionId) {
        self.0.lock().incoming.remove(&id);
    }

    /// Whether the outgoing connection is plain although the peer speaks TLS. The dialler mistakes
    /// a peer that closes a connection early, under overload for example, for one without TLS.
    pub fn can_upgrade(&self) -> bool {
        let Connections { outgoing, incoming } = &*self.0.lock();
        *outgoing == Some(false) && incoming.last_key_value().is_some_and(|(_, newest)| *newest)
    }

    /// For STATUS: `plain` if any connection is, `tls` if both directions are up, or else `down`.
    pub fn describe(&self) -> &'static str {
        let Connections { outgoing, incoming } = &*self.0.lock();
        if outgoing.iter().chain(incoming.values()).any(|is_encrypted| !is_encrypted) {
            "plain"
        } else if outgoing.is_some() && !incoming.is_empty() {
            "tls"
        } else {
            "down"
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_counts_as_encrypted_only_if_all_its_connections_are() {
        let link = LinkEncryption::default();
        link.set_outgoing(Some(true));
        assert_eq!(link.describe(), "down");
        link.add_incoming(ConnectionId(1), false);
        link.add_incoming(ConnectionId(2), true);
        assert_eq!(link.describe(), "plain");
        link.remove_incoming(ConnectionId(1));
        assert_eq!((link.describe(), link.can_upgrade()), ("tls", false));
        link.set_outgoing(Some(false));
        assert_eq!((link.describe(), link.can_upgrade()), ("plain", true));
        link.add_incoming(ConnectionId(3), false); // the peer has gone back to plain text
        assert!(!link.can_upgrade());
    }
}
