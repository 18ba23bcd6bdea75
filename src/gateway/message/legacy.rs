//! The form that a [`PeerMessage`] has on the wire.
//!
//! Released servers close the connection at a variant that they do not know. So the messages about
//! time and budgets are written as replies to ReadIndex requests that nobody has made, which every
//! release ignores.

use serde::{Deserialize, Serialize};

use super::{PeerMessage, ReadRequestId};
use crate::gateway::Space;
use crate::kv::budget::{EntryBudget, MemberBudget};
use crate::raft::types::{Command, Index, Term, Timestamp};

/// Incarnations count from 1, so no server makes a request with this one.
const LOG_TIME_INCARNATION: u64 = 0;

/// No server is started this often.
const CORRECTION_INCARNATION: u64 = u64::MAX;
const BUDGET_INCARNATION: u64 = u64::MAX - 1;

/// A budget's time takes this many low bits of the sequence number, and its memory the others.
const BUDGET_TIME_BITS: u32 = 24;

/// A message between gateways, as it is encoded. Its variants and fields never change.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[allow(missing_docs)]
pub enum GatewayMessage {
    Forward { incarnation: u64, attempt: u64, part: u64, commands: Vec<Command> },
    ForwardRefused { incarnation: u64, attempt: u64 },
    ReadQuestion { question: ReadRequestId },
    ReadAnswer { question: ReadRequestId, read_index: Index },
    ReadRefused { question: ReadRequestId },
    StateHash { index: Index, hash: u64 },
    Space(Space),
}

impl From<PeerMessage> for GatewayMessage {
    fn from(message: PeerMessage) -> GatewayMessage {
        match message {
            PeerMessage::Forward { incarnation, attempt, part, commands } => {
                Self::Forward { incarnation, attempt, part, commands }
            }
            PeerMessage::ForwardRefused { incarnation, attempt } => {
                Self::ForwardRefused { incarnation, attempt }
            }
            PeerMessage::ReadQuestion { question } => Self::ReadQuestion { question },
            PeerMessage::ReadAnswer { question, read_index } => {
                Self::ReadAnswer { question, read_index }
            }
            PeerMessage::ReadRefused { question } => Self::ReadRefused { question },
            PeerMessage::StateHash { index, hash } => Self::StateHash { index, hash },
            PeerMessage::Space(space) => Self::Space(space),
            PeerMessage::LogTime { term, time } => {
                let question = ReadRequestId { incarnation: LOG_TIME_INCARNATION, serial: time.0 };
                Self::ReadAnswer { question, read_index: Index(term.0) }
            }
            PeerMessage::TimeCorrection { term, index } => {
                let question =
                    ReadRequestId { incarnation: CORRECTION_INCARNATION, serial: term.0 };
                Self::ReadAnswer { question, read_index: index }
            }
            PeerMessage::Budget(MemberBudget { incarnation, budget }) => {
                let serial = budget.memory_bytes << BUDGET_TIME_BITS | u64::from(budget.time_ms);
                let question = ReadRequestId { incarnation: BUDGET_INCARNATION, serial };
                Self::ReadAnswer { question, read_index: Index(incarnation) }
            }
        }
    }
}

impl From<GatewayMessage> for PeerMessage {
    fn from(message: GatewayMessage) -> PeerMessage {
        match message {
            GatewayMessage::Forward { incarnation, attempt, part, commands } => {
                Self::Forward { incarnation, attempt, part, commands }
            }
            GatewayMessage::ForwardRefused { incarnation, attempt } => {
                Self::ForwardRefused { incarnation, attempt }
            }
            GatewayMessage::ReadQuestion { question } => Self::ReadQuestion { question },
            GatewayMessage::ReadAnswer { question, read_index } => match question.incarnation {
                LOG_TIME_INCARNATION => {
                    Self::LogTime { term: Term(read_index.0), time: Timestamp(question.serial) }
                }
                CORRECTION_INCARNATION => {
                    Self::TimeCorrection { term: Term(question.serial), index: read_index }
                }
                BUDGET_INCARNATION => {
                    let time_ms = (question.serial % (1 << BUDGET_TIME_BITS)) as u32;
                    let budget = EntryBudget::new(time_ms, question.serial >> BUDGET_TIME_BITS);
                    Self::Budget(MemberBudget { incarnation: read_index.0, budget })
                }
                _ => Self::ReadAnswer { question, read_index },
            },
            GatewayMessage::ReadRefused { question } => Self::ReadRefused { question },
            GatewayMessage::StateHash { index, hash } => Self::StateHash { index, hash },
            GatewayMessage::Space(space) => Self::Space(space),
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
            assert_eq!(postcard::to_stdvec(&message).as_ref(), Ok(&bytes));
            assert_eq!(postcard::from_bytes(&bytes), Ok(message));
        }
    }

    #[test]
    fn the_smallest_and_the_largest_budget_survive_the_wire() {
        for budget in [EntryBudget::new(0, 0), EntryBudget::new(u32::MAX, u64::MAX)] {
            let message = PeerMessage::Budget(MemberBudget { incarnation: 7, budget });
            let bytes = postcard::to_stdvec(&message).expect("memory");
            assert_eq!(postcard::from_bytes(&bytes), Ok(message));
        }
    }
}
