//! The released message between gateways, which has only the variants of the first release.

use serde::{Deserialize, Serialize};

use crate::raft::types::{Command, Index, ServerId};
use crate::server::gateway::Space;
use crate::server::gateway::message::PeerMessage;
use crate::server::gateway::message::legacy::WireMessage;
pub use crate::server::gateway::message::{
    MalformedGatewayMessage, MalformedGatewayMessage as MalformedForGateway, ReadRequestId,
    ReadRequestId as QuestionId,
};

/// A message between gateways, as it is encoded.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum GatewayMessage {
    Forward { incarnation: u64, attempt: u64, part: u64, commands: Vec<Command> },
    ForwardRefused { incarnation: u64, attempt: u64 },
    ReadQuestion { question: ReadRequestId },
    ReadAnswer { question: ReadRequestId, read_index: Index },
    ReadRefused { question: ReadRequestId },
    StateHash { index: Index, hash: u64 },
    Space(Space),
}

convert! {
    shared {
        Forward { incarnation, attempt, part, commands },
        ForwardRefused { incarnation, attempt },
        ReadQuestion { question },
        ReadAnswer { question, read_index },
        ReadRefused { question },
        StateHash { index, hash },
        Space(space),
    }
    from GatewayMessage {}
    from WireMessage {
        WireMessage::Budget(_) | WireMessage::Limits(..) | WireMessage::TermStart(_) => {
            unreachable!("`of` drops it")
        },
    }
}

impl From<GatewayMessage> for PeerMessage {
    fn from(message: GatewayMessage) -> PeerMessage {
        WireMessage::from(message).into()
    }
}

#[doc(hidden)]
impl GatewayMessage {
    /// `None` for a message that a server which is driven through the library never sends.
    pub(crate) fn of(message: PeerMessage) -> Option<GatewayMessage> {
        match WireMessage::from(message) {
            WireMessage::Budget(_) | WireMessage::Limits(..) | WireMessage::TermStart(_) => None,
            released => Some(released.into()),
        }
    }

    /// Must succeed before the message is passed to `Server::step`.
    pub fn check_shape(&self, from: ServerId) -> Result<(), MalformedGatewayMessage> {
        PeerMessage::from(self.clone()).check_shape(from)
    }
}
