//! The history: every request that a client sent, and its outcome.

use std::fmt;

use super::Script;
use crate::config::limits::V1_VALUE_BYTES_MAX;
use crate::kv::bytes::Bytes;
use crate::kv::reply::Reply;
use crate::kv::request::{Call, Proposal, ScriptDigest, ScriptSource, Statement};
use crate::raft::types::Index;
use crate::server::gateway::request::Request;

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

    /// Whether `logged` is this request as the log holds it.
    pub(crate) fn is_logged_as(&self, logged: &Proposal) -> bool {
        let bare = |it: &Proposal| without_texts(it.clone(), &Script::ALL.map(Script::digest));
        self.proposal().is_some_and(|asked| bare(asked) == bare(logged))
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

/// The call with the words of `line`.
pub(crate) fn parse_call(line: &str) -> Call {
    parse_call_within(line, V1_VALUE_BYTES_MAX)
}

/// The same from a server with this limit on the length of a value.
pub(super) fn parse_call_within(line: &str, value_bytes_max: usize) -> Call {
    let mut words = line.split_whitespace();
    let name = words.next().unwrap_or_default().as_bytes();
    Call::new(name, words.map(Bytes::from).collect(), value_bytes_max as u64)
        .unwrap_or_else(|| panic!("the workload sends only known calls, not {line}"))
}
