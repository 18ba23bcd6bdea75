//! The history: every request that a client sent, and its outcome.

use crate::gateway::Request;
use crate::kv::command::{Bytes, Command, Operation, Outcome, Query, Write};
use crate::kv::encoding;
use crate::raft::types::{self, Index};

/// A request of a simulated client.
#[derive(Clone, Debug)]
pub enum ClientRequest {
    /// A write.
    Write(Write),
    /// A linearizable read.
    Read(Query),
    /// A read that may return stale data.
    Stale(Query),
    /// WAITINDEX: returns the applied index once it reaches `index`, or after a timeout.
    Wait {
        /// The index to wait for.
        index: u64,
        /// The timeout.
        ticks: u64,
    },
}

/// One request and its outcome. Times are step numbers, so they are totally ordered.
#[derive(Clone, Debug)]
pub struct HistoryEntry {
    /// The client.
    pub client: u64,
    /// The connection on which the request was sent.
    pub connection: u64,
    /// The request.
    pub asked: ClientRequest,
    /// When the request was sent.
    pub call: u64,
    /// When its result arrived. `None` if it was refused or its outcome is unknown.
    pub ret: Option<u64>,
    /// The result, if one arrived.
    pub outcome: Option<Outcome>,
    /// The server refused the request, which guarantees that it is never executed.
    pub refused: bool,
}

/// The number of requests with each outcome.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counts {
    /// Executed.
    pub done: u64,
    /// Certainly not executed.
    pub refused: u64,
    /// Possibly executed.
    pub unknown: u64,
}

impl ClientRequest {
    pub(super) fn to_gateway(&self) -> Request {
        match self {
            ClientRequest::Write(write) => Request::Write(types::Command(encoding::encode(write))),
            ClientRequest::Read(query) => Request::Read(query.clone()),
            ClientRequest::Stale(query) => Request::StaleRead(query.clone()),
            ClientRequest::Wait { index, ticks } => {
                Request::Wait { index: Index(*index), ticks: *ticks }
            }
        }
    }
}

/// The operation id embedded in a write. ONCE has none: each retry is a separate operation in the
/// history, but all retries look the same in the log.
pub(crate) fn op_id_of(write: &Write) -> Option<usize> {
    let command = match write {
        Write::Command(command) => command,
        Write::Transaction { operations, .. } => match operations.first()? {
            Operation::Query(Query::Exists { keys }) => return parse_op_id(keys.first()?),
            _ => return None,
        },
        Write::Once { .. } => return None,
    };
    let value = match command {
        Command::Set { value, .. } | Command::Append { value, .. } => value,
        Command::CompareAndSet { new, .. } => new,
        Command::SetMany { pairs, .. } => &pairs.first()?.1,
        Command::Increment { delta, .. } => return usize::try_from(*delta).ok(),
        Command::Delete { keys } => keys.get(1)?,
        _ => return None,
    };
    parse_op_id(value)
}

fn parse_op_id(value: &Bytes) -> Option<usize> {
    let digits = value.split(|byte| *byte == b'.').next()?;
    std::str::from_utf8(digits).ok()?.parse().ok()
}
