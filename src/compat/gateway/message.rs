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

impl From<GatewayMessage> for PeerMessage {
    fn from(message: GatewayMessage) -> PeerMessage {
        PeerMessage::from(match message {
            GatewayMessage::Forward { incarnation, attempt, part, commands } => {
                WireMessage::Forward { incarnation, attempt, part, commands }
            }
            GatewayMessage::ForwardRefused { incarnation, attempt } => {
                WireMessage::ForwardRefused { incarnation, attempt }
            }
            GatewayMessage::ReadQuestion { question } => WireMessage::ReadQuestion { question },
            GatewayMessage::ReadAnswer { question, read_index } => {
                WireMessage::ReadAnswer { question, read_index }
            }
            GatewayMessage::ReadRefused { question } => WireMessage::ReadRefused { question },
            GatewayMessage::StateHash { index, hash } => WireMessage::StateHash { index, hash },
            GatewayMessage::Space(space) => WireMessage::Space(space),
        })
    }
}

#[doc(hidden)]
impl GatewayMessage {
    /// `None` for a message that a server which is driven through the library never sends.
    pub(crate) fn of(message: PeerMessage) -> Option<GatewayMessage> {
        Some(match WireMessage::from(message) {
            WireMessage::Forward { incarnation, attempt, part, commands } => {
                Self::Forward { incarnation, attempt, part, commands }
            }
            WireMessage::ForwardRefused { incarnation, attempt } => {
                Self::ForwardRefused { incarnation, attempt }
            }
            WireMessage::ReadQuestion { question } => Self::ReadQuestion { question },
            WireMessage::ReadAnswer { question, read_index } => {
                Self::ReadAnswer { question, read_index }
            }
            WireMessage::ReadRefused { question } => Self::ReadRefused { question },
            WireMessage::StateHash { index, hash } => Self::StateHash { index, hash },
            WireMessage::Space(space) => Self::Space(space),
            WireMessage::Budget(_) | WireMessage::TermStart(_) => return None,
        })
    }

    /// Must succeed before the message is passed to `Server::step`.
    pub fn check_shape(&self, from: ServerId) -> Result<(), MalformedGatewayMessage> {
        PeerMessage::from(self.clone()).check_shape(from)
    }
}
