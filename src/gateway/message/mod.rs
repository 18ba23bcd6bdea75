//! Messages between gateways: forwarded writes, ReadIndex requests, state hashes and disk usage.

use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::Space;
#[doc(hidden)]
pub use super::compat::message::*;
use crate::kv::request::encoding::{self, DecodeError};
use crate::raft::types::{Command, Index, NUMBER_MAX, ServerId, Term, Timestamp};

/// Identifies a ReadIndex request among those of one server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ReadRequestId {
    /// The requester's incarnation.
    pub incarnation: u64,
    /// A sequence number that increases within the incarnation.
    pub serial: u64,
}

/// A message from one server's gateway to another's. It shares a frame with Raft's messages, and is
/// processed after them.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum GatewayMessage {
    /// Writes for the leader to append. The leader accepts part `n` of an attempt only after part
    /// `n - 1`, and no part after one that it has refused. So one gateway's writes enter the log in
    /// order.
    Forward {
        /// The sender's incarnation.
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
    ReadQuestion {
        /// The request's ID.
        question: ReadRequestId,
    },
    /// The reply to a ReadIndex request.
    ReadAnswer {
        /// The request's ID.
        question: ReadRequestId,
        /// The reads may execute on a store that has applied this index.
        read_index: Index,
    },
    /// The receiver of a ReadIndex request is not the leader, so the sender should retry.
    ReadRefused {
        /// The request's ID.
        question: ReadRequestId,
    },
    /// The hash of the sender's state machine, for the receiver to compare with its own.
    StateHash {
        /// The index of the last entry applied.
        index: Index,
        /// The hash of the state at that index.
        hash: u64,
    },
    /// The sender's disk usage.
    Space(Space),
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

/// Incarnations count from 1, so no server makes a request with this one.
const LOG_TIME_INCARNATION: u64 = 0;

/// No server is started this often.
const CORRECTION_INCARNATION: u64 = u64::MAX;

impl GatewayMessage {
    /// The sender's term and its estimate of log time, which accompany a vote or a read index.
    ///
    /// This enum cannot get new variants, so the message has the form of a reply to a request that
    /// nobody has made. Every gateway ignores such a reply.
    pub(crate) fn log_time(term: Term, time: Timestamp) -> GatewayMessage {
        let question = ReadRequestId { incarnation: LOG_TIME_INCARNATION, serial: time.0 };
        GatewayMessage::ReadAnswer { question, read_index: Index(term.0) }
    }

    /// The arguments of [`log_time`](Self::log_time), if that made this message.
    pub(crate) fn as_log_time(&self) -> Option<(Term, Timestamp)> {
        let GatewayMessage::ReadAnswer { question, read_index } = self else { return None };
        let is_log_time = question.incarnation == LOG_TIME_INCARNATION;
        is_log_time.then_some((Term(read_index.0), Timestamp(question.serial)))
    }

    /// The leader's term and the index of its latest correction of the time of day, which accompany
    /// a lower read index. The message has the same form as [`log_time`](Self::log_time).
    pub(crate) fn correction(term: Term, index: Index) -> GatewayMessage {
        let question = ReadRequestId { incarnation: CORRECTION_INCARNATION, serial: term.0 };
        GatewayMessage::ReadAnswer { question, read_index: index }
    }

    /// The arguments of [`correction`](Self::correction), if that made this message.
    pub(crate) fn as_correction(&self) -> Option<(Term, Index)> {
        let GatewayMessage::ReadAnswer { question, read_index } = self else { return None };
        let is_correction = question.incarnation == CORRECTION_INCARNATION;
        is_correction.then_some((Term(question.serial), *read_index))
    }

    /// Whether this message forwards a [large](super::large) write, which is always sent alone.
    pub(crate) fn has_large_write(&self) -> bool {
        matches!(self, GatewayMessage::Forward { commands, .. }
            if commands.first().is_some_and(|command| super::is_large(command.len())))
    }

    /// Validates everything that does not depend on the receiver's state, so that a peer's bytes
    /// never reach the state machine unchecked. Must succeed before the message is passed to
    /// `Server::step`.
    pub fn check_shape(&self, from: ServerId) -> Result<(), MalformedGatewayMessage> {
        match self {
            GatewayMessage::Forward { incarnation, commands, .. } => {
                commands.iter().try_for_each(|command| check_command(from, *incarnation, command))
            }
            GatewayMessage::ReadAnswer { read_index: index, .. }
            | GatewayMessage::StateHash { index, .. }
                if index.0 > NUMBER_MAX =>
            {
                Err(MalformedGatewayMessage::IndexTooLarge(*index))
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
    let request = encoding::check_shared(&command.0)?;
    if (request.server, request.incarnation) != (from.0, incarnation) {
        let (server, incarnation) = (request.server, request.incarnation);
        return Err(MalformedGatewayMessage::NotItsOwn { from, server, incarnation });
    }
    Ok(())
}
