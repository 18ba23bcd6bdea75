//! The form that a [`PeerMessage`] has on the wire.
//!
//! Released servers close the connection at a variant that they do not know. So the messages about
//! time are written as replies to ReadIndex requests that nobody has made, which every release
//! ignores. A newer variant is sent only to a peer that supports its cluster version.

use serde::{Deserialize, Serialize};

use super::{PeerMessage, ReadRequestId};
use crate::kv::budget::{MemberBudget, StateLimits};
use crate::raft::types::{Command, EntryId, Index, Term, Timestamp};
use crate::server::gateway::Space;

/// Incarnations count from 1, so no server makes a request with this one.
const LOG_TIME_INCARNATION: u64 = 0;

/// No server is started this often.
const CORRECTION_INCARNATION: u64 = u64::MAX;

/// A message between gateways, as it is encoded. Add variants at the end.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum WireMessage {
    Forward { incarnation: u64, attempt: u64, part: u64, commands: Vec<Command> },
    ForwardRefused { incarnation: u64, attempt: u64 },
    ReadIndexRequest { request: ReadRequestId },
    ReadIndexReply { request: ReadRequestId, read_index: Index },
    ReadRefused { request: ReadRequestId },
    StateHash { index: Index, hash: u64 },
    Space(Space),
    Budget(MemberBudget),
    TermStart(EntryId),
    Limits(MemberBudget, StateLimits),
}

impl From<PeerMessage> for WireMessage {
    fn from(message: PeerMessage) -> WireMessage {
        match message {
            PeerMessage::Forward { incarnation, attempt, part, commands } => {
                Self::Forward { incarnation, attempt, part, commands }
            }
            PeerMessage::ForwardRefused { incarnation, attempt } => {
                Self::ForwardRefused { incarnation, attempt }
            }
            PeerMessage::ReadIndexRequest { request } => Self::ReadIndexRequest { request },
            PeerMessage::ReadIndexReply { request, read_index } => {
                Self::ReadIndexReply { request, read_index }
            }
            PeerMessage::ReadRefused { request } => Self::ReadRefused { request },
            PeerMessage::StateHash { index, hash } => Self::StateHash { index, hash },
            PeerMessage::Space(space) => Self::Space(space),
            PeerMessage::LogTime { term, time } => {
                let request = ReadRequestId { incarnation: LOG_TIME_INCARNATION, sequence: time.0 };
                Self::ReadIndexReply { request, read_index: Index(term.0) }
            }
            PeerMessage::TimeCorrection { term, index } => {
                let request =
                    ReadRequestId { incarnation: CORRECTION_INCARNATION, sequence: term.0 };
                Self::ReadIndexReply { request, read_index: index }
            }
            PeerMessage::Budget(report) => match report.limits {
                Some(limits) => Self::Limits(report, limits),
                None => Self::Budget(report),
            },
            PeerMessage::TermStart(first) => Self::TermStart(first),
        }
    }
}

impl From<WireMessage> for PeerMessage {
    fn from(message: WireMessage) -> PeerMessage {
        match message {
            WireMessage::Forward { incarnation, attempt, part, commands } => {
                Self::Forward { incarnation, attempt, part, commands }
            }
            WireMessage::ForwardRefused { incarnation, attempt } => {
                Self::ForwardRefused { incarnation, attempt }
            }
            WireMessage::ReadIndexRequest { request } => Self::ReadIndexRequest { request },
            WireMessage::ReadIndexReply { request, read_index } => match request.incarnation {
                LOG_TIME_INCARNATION => {
                    Self::LogTime { term: Term(read_index.0), time: Timestamp(request.sequence) }
                }
                CORRECTION_INCARNATION => {
                    Self::TimeCorrection { term: Term(request.sequence), index: read_index }
                }
                _ => Self::ReadIndexReply { request, read_index },
            },
            WireMessage::ReadRefused { request } => Self::ReadRefused { request },
            WireMessage::StateHash { index, hash } => Self::StateHash { index, hash },
            WireMessage::Space(space) => Self::Space(space),
            WireMessage::Budget(report) => Self::Budget(report),
            WireMessage::TermStart(first) => Self::TermStart(first),
            WireMessage::Limits(report, limits) => {
                Self::Budget(MemberBudget { limits: Some(limits), ..report })
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_about_time_keep_the_bytes_of_a_read_index_reply() {
        let log_time = PeerMessage::LogTime { term: Term(7), time: Timestamp(9) };
        let correction = PeerMessage::TimeCorrection { term: Term(7), index: Index(9) };
        let correction_bytes = [&[3][..], &[0xff; 9], &[1, 7, 9]].concat();
        for (message, bytes) in [(log_time, vec![3, 0, 9, 7]), (correction, correction_bytes)] {
            assert_eq!(postcard::to_vec(&message).as_ref(), Ok(&bytes));
            assert_eq!(postcard::from_bytes(&bytes), Ok(message));
        }
    }
}
