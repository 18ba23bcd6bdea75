//! The history: every request that a client sent, and its outcome.

use std::fmt;

use crate::kv::bytes::Bytes;
use crate::kv::reply::Reply;
use crate::kv::request::{
    Action, Call, Command, Proposal, Query, ScriptAction, ScriptDigest, ScriptSource, Statement,
};
use crate::raft::types::Index;
use crate::server::gateway::request::Request;

/// A call's limit on the length of a string is this plus its operation id. No run comes near it.
pub(super) const CALL_ID_BASE: u64 = 1 << 20;

/// The operation id of the first blocking pop. No history is this long.
pub(crate) const WAIT_IDS: usize = 1 << 24;

/// A request of a simulated client.
#[derive(Clone)]
pub(crate) enum ClientRequest {
    /// A write.
    Write(Proposal),
    /// A linearizable read.
    Read(Statement),
    /// A read that may return stale data.
    Stale(Statement),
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
pub(crate) struct HistoryEntry {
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
    pub outcome: Option<Reply>,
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
    /// What the request proposes, if it is a write.
    pub(crate) fn proposal(&self) -> Option<&Proposal> {
        let ClientRequest::Write(proposal) = self else { return None };
        Some(proposal)
    }

    /// Like a real server, this leaves out the text of an EVAL if the script is `known` there.
    pub(super) fn to_gateway(&self, known: &[ScriptDigest]) -> Request {
        match self.clone() {
            ClientRequest::Write(proposal) => Request::write(&without_texts(proposal, known), 0),
            ClientRequest::Read(statement) => Request::read(statement),
            ClientRequest::Stale(statement) => Request::stale_read(statement),
            ClientRequest::Wait { index, ticks } => Request::wait(Index(index), ticks),
        }
    }
}

fn without_texts(mut proposal: Proposal, known: &[ScriptDigest]) -> Proposal {
    for call in proposal.script_calls() {
        if call.source != ScriptSource::Table && known.contains(&call.digest) {
            call.source = ScriptSource::Omitted;
        }
    }
    proposal
}

/// Whether this outcome of a ONCE leaves its sequence number unused, because a script is missing.
pub(crate) fn is_not_executed(outcome: &Reply) -> bool {
    outcome.as_refused().is_some()
        || outcome.as_coded_error().is_some_and(|error| error.starts_with(b"NOSCRIPT"))
}

/// The request as a client would type it.
impl fmt::Display for ClientRequest {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ClientRequest::Write(proposal) => proposal.fmt(out),
            ClientRequest::Read(statement) => statement.fmt(out),
            ClientRequest::Stale(statement) => write!(out, "STALE {statement}"),
            ClientRequest::Wait { index, .. } => write!(out, "WAITINDEX {index}"),
        }
    }
}

impl fmt::Debug for ClientRequest {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "`{self}`")
    }
}

/// The call with the words of `line`, which embeds `op_id`.
pub(crate) fn call_with_id(line: &str, op_id: usize) -> Call {
    let mut words = line.split_whitespace();
    let name = words.next().unwrap_or_default().as_bytes();
    Call::new(name, words.map(Bytes::from).collect(), CALL_ID_BASE + op_id as u64)
        .unwrap_or_else(|| panic!("the workload sends only known calls, not {line}"))
}

/// The operation id embedded in a write. ONCE has none: each retry is a separate operation in the
/// history, but all retries look the same in the log.
pub(crate) fn op_id_of(proposal: &Proposal) -> Option<usize> {
    match (proposal, &proposal.statements().first()?.action) {
        (Proposal::Single(_), Action::Command(command)) => op_id_of_command(command),
        (Proposal::Single(_), Action::Call(call)) => {
            usize::try_from(call.value_bytes_max().checked_sub(CALL_ID_BASE)?).ok()
        }
        (Proposal::Single(_), Action::Script(ScriptAction::Run(call))) => {
            usize::try_from(call.limits.value_bytes_max.checked_sub(CALL_ID_BASE)?).ok()
        }
        (Proposal::Transaction { .. }, Action::Query(Query::Exists { keys })) => {
            parse_op_id(keys.first()?)
        }
        _ => None,
    }
}

pub(crate) fn op_id_of_command(command: &Command) -> Option<usize> {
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
