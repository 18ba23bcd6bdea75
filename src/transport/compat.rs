//! Paths and names of earlier releases.

#![allow(missing_docs)]

use std::time::Duration;

pub mod hello {
    pub use crate::transport::handshake::{
        HANDSHAKE_TIMEOUT as HANDSHAKE_MAX, HandshakeError as HelloError, Identity,
        OLDEST_PEER_PROTOCOL_VERSION, PEER_PROTOCOL_VERSION, PeerHistory as Memory, Refusal, Run,
        accept as answer, initiate as greet,
    };
}

/// Re-exported by `dial`.
pub(super) mod dial_names {
    pub use crate::transport::dial::{
        CONNECT_TIMEOUT as CONNECT_MAX, LONG_TIMEOUT_EVERY as FAR_EVERY,
        connect_timeout as connect_max,
    };
}

/// Re-exported by `link`.
pub(super) mod link_names {
    pub use crate::transport::link::LinkGuard as OpenWire;
}

/// Re-exported by `listener`.
pub(super) mod listener_names {
    pub use crate::transport::listener::accept_peer as accept_hello;
}

#[doc(hidden)]
impl super::dial::Backoff {
    #[deprecated(note = "use `next_delay`")]
    pub fn next_pause(&mut self) -> Duration {
        self.next_delay()
    }
}
