//! Paths and names of earlier releases.

use std::io::Read;
use std::time::Duration;

use self::frame::Frame;
use crate::compat::gateway::message::GatewayMessage;
use crate::server::gateway::message::MessageBatch;
use crate::transport::frame::{FrameError, FrameReader};
use crate::transport::link::{LinkGuard, Sent};
use crate::transport::listener::{Inbound, ReceiveError};

pub mod hello {
    pub use crate::transport::handshake::{
        HANDSHAKE_TIMEOUT as HANDSHAKE_MAX, HandshakeError as HelloError, Identity,
        OLDEST_PEER_PROTOCOL_VERSION, PEER_PROTOCOL_VERSION, PeerHistory as Memory, Refusal, Run,
        accept as answer, initiate as greet,
    };
}

pub(crate) mod dial {
    pub use crate::transport::dial::{
        CONNECT_TIMEOUT as CONNECT_MAX, LONG_TIMEOUT_EVERY as FAR_EVERY,
        connect_timeout as connect_max,
    };
}

pub(crate) mod frame {
    use serde::{Deserialize, Serialize};

    use crate::compat::gateway::message::GatewayMessage;
    use crate::raft::message::Message;

    #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
    pub struct Frame {
        pub raft: Vec<Message>,
        pub gateway: Vec<GatewayMessage>,
    }
}

pub(crate) mod link {
    pub use crate::transport::link::LinkGuard as OpenWire;
}

pub(crate) mod listener {
    pub use crate::transport::listener::accept_peer as accept_hello;
}

impl crate::transport::dial::Backoff {
    deprecated!(fn next_pause(&mut self) -> Duration => next_delay);
}

impl Frame {
    pub fn is_empty(&self) -> bool {
        self.raft.is_empty() && self.gateway.is_empty()
    }

    pub fn encode(&self, buffer: &mut Vec<u8>) {
        self.to_batch().encode(buffer);
    }

    fn to_batch(&self) -> MessageBatch {
        let gateway = self.gateway.iter().cloned().map(Into::into).collect();
        MessageBatch { raft: self.raft.clone(), gateway }
    }

    fn of(MessageBatch { raft, gateway }: MessageBatch) -> Frame {
        Frame { raft, gateway: gateway.into_iter().filter_map(GatewayMessage::of).collect() }
    }
}

#[doc(hidden)]
impl FrameReader {
    pub fn next_frame(&mut self) -> Result<Option<Frame>, FrameError> {
        Ok(self.next_batch()?.map(Frame::of))
    }
}

#[doc(hidden)]
impl LinkGuard<'_> {
    pub fn send(&mut self, frame: &Frame) -> Sent {
        self.send_batch(&frame.to_batch())
    }

    pub fn send_blocking(&mut self, frame: &Frame) -> Sent {
        self.send_batch_blocking(&frame.to_batch())
    }
}

#[doc(hidden)]
impl Inbound {
    pub fn receive(&mut self) -> Result<Option<Frame>, ReceiveError> {
        Ok(self.receive_with(|mut stream, buffer| stream.read(buffer))?.map(Frame::of))
    }

    pub fn receive_nonblocking(&mut self) -> Result<Option<Frame>, ReceiveError> {
        Ok(self.receive_with(crate::transport::socket::receive_nonblocking)?.map(Frame::of))
    }
}
