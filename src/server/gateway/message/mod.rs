//! What servers send each other besides Raft's messages: forwarded writes, ReadIndex requests, log
//! time, state hashes, disk usage and budgets.

pub(crate) mod wire;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::Space;
use crate::kv::budget::MemberBudget;
use crate::kv::request::encoding::{self, DecodeError};
use crate::raft::message::Message;
use crate::raft::types::{Command, EntryId, Index, NUMBER_MAX, ServerId, Term, Timestamp};

/// Identifies a ReadIndex request among those of one server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ReadRequestId {
    /// The requester's incarnation.
    pub incarnation: u64,
    /// A sequence number that increases within the incarnation.
    pub sequence: u64,
}

/// The messages that one server sends another at once. The transport makes a frame of them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MessageBatch {
    /// The core's messages, which are processed first.
    pub raft: Vec<Message>,
    pub gateway: Vec<PeerMessage>,
}

impl MessageBatch {
    pub(crate) fn is_empty(&self) -> bool {
        self.raft.is_empty() && self.gateway.is_empty()
    }
}

/// A message to another server that is not for its Raft core.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "wire::WireMessage", into = "wire::WireMessage")]
pub enum PeerMessage {
    /// Writes for the leader to append. The leader accepts part `n` of an attempt only after part
    /// `n - 1`, and no part after one that it has refused. So one gateway's writes enter the log in
    /// order.
    Forward {
        incarnation: u64,
        /// Increases each time the sender starts over from its oldest pending write.
        attempt: u64,
        /// The number of this message within the attempt, from 0.
        part: u64,
        /// The commands, each tagged with its request ID.
        commands: Vec<Command>,
    },
    /// The receiver of a `Forward` could not append all of it, so the sender should retry later.
    /// Some of the commands may still be in a log.
    ForwardRefused {
        /// The incarnation in the `Forward`.
        incarnation: u64,
        /// The attempt, of which no further part is accepted.
        attempt: u64,
    },
    /// A ReadIndex request (diss. §6.4): which index must the sender apply before it serves the
    /// reads that it holds now? It goes to the leader of the sender's term, and so also counts as a
    /// heartbeat ack (`raft::read_index`).
    ReadIndexRequest { request: ReadRequestId },
    /// The reply to a ReadIndex request.
    ReadIndexReply {
        request: ReadRequestId,
        /// The reads may execute on a store that has applied this index.
        read_index: Index,
    },
    /// The receiver of a ReadIndex request is not the leader, so the sender should retry.
    ReadRefused { request: ReadRequestId },
    /// The hash of the sender's state machine, for the receiver to compare with its own.
    StateHash {
        /// The index of the last entry applied.
        index: Index,
        /// The hash of the state at that index.
        hash: u64,
    },
    /// The sender's disk usage.
    Space(Space),
    /// The sender's estimate of log time. It accompanies a vote or a read index.
    LogTime { term: Term, time: Timestamp },
    /// The index of the leader's latest correction of the time of day. It accompanies a lower read
    /// index.
    TimeCorrection { term: Term, index: Index },
    /// What one entry and the state may take on the sender. It is the last message of its batch.
    Budget(MemberBudget),
    /// The first entry of the sender's term as leader. It accompanies a part of a snapshot.
    TermStart(EntryId),
}

/// Why a gateway message from the network is invalid.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum MalformedGatewayMessage {
    /// A forwarded command cannot be decoded.
    #[error("a forwarded command cannot be decoded: {0}")]
    Command(#[from] DecodeError),
    /// A forwarded command was not accepted by the sender's current incarnation.
    #[error("{from} forwarded a request of n{server}, incarnation {incarnation}, as its own")]
    NotItsOwn {
        /// The server that sent the message.
        from: ServerId,
        /// The server in the command's request ID.
        server: u32,
        /// The incarnation in the command's request ID.
        incarnation: u64,
    },
    /// An index is larger than any log can reach.
    #[error("index {0} exceeds the largest possible log index")]
    IndexTooLarge(Index),
}

impl PeerMessage {
    /// Whether this message forwards a large write, which is always sent alone.
    pub(crate) fn has_large_write(&self) -> bool {
        matches!(self, PeerMessage::Forward { commands, .. }
            if commands.first().is_some_and(|command| super::is_large(command.len())))
    }

    /// Validates everything that does not depend on the receiver's state, so that a peer's bytes
    /// never reach the state machine unchecked. Must succeed before the message is passed to
    /// `Server::receive`.
    pub(crate) fn check_shape(&self, from: ServerId) -> Result<(), MalformedGatewayMessage> {
        match self {
            PeerMessage::Forward { incarnation, commands, .. } => {
                commands.iter().try_for_each(|command| check_command(from, *incarnation, command))
            }
            PeerMessage::ReadIndexReply { read_index: index, .. }
            | PeerMessage::TimeCorrection { index, .. }
            | PeerMessage::StateHash { index, .. }
                if index.0 > NUMBER_MAX =>
            {
                Err(MalformedGatewayMessage::IndexTooLarge(*index))
            }
            PeerMessage::LogTime { term, .. } if term.0 > NUMBER_MAX => {
                Err(MalformedGatewayMessage::IndexTooLarge(Index(term.0)))
            }
            _ => Ok(()),
        }
    }
}

fn check_command(
    from: ServerId,
    incarnation: u64,
    command: &Command,
) -> Result<(), MalformedGatewayMessage> {
    let request = encoding::check(&command.0)?;
    if (request.server, request.incarnation) != (from.0, incarnation) {
        let server = request.server;
        let incarnation = request.incarnation;
        return Err(MalformedGatewayMessage::NotItsOwn { from, server, incarnation });
    }
    Ok(())
}
