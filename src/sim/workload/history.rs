//! The history: every request that a client sent, and its outcome.

use std::fmt;

use crate::config::limits::V1_VALUE_BYTES_MAX;
use crate::kv::bytes::Bytes;
use crate::kv::reply::Reply;
use crate::kv::request::{Call, Proposal, ScriptSource, Statement};

use crate::server::gateway::answer::Answer;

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
    /// The request arrived before its server had sent a refusal that invites a retry.
    pub follows_refusal: bool,
}

/// What a client learns from a reply.
#[derive(Clone, Debug)]
pub(crate) enum Outcome {
    Done(Reply),
    /// The request was not executed, and the client may send it again.
    Refused,
    /// The request was not executed, because there is no space or because it is invalid.
    Rejected,
    Unknown,
}

impl From<Answer> for Outcome {
    fn from(answer: Answer) -> Outcome {
        match answer {
            Answer::Done(reply) => Outcome::Done(reply),
            Answer::Deferred(query) => Outcome::Done(query.run()),
            Answer::Refused(refusal) if refusal.invites_retry() => Outcome::Refused,
            Answer::Refused(_) => Outcome::Rejected,
            Answer::Unknown => Outcome::Unknown,
        }
    }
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

    /// Whether `logged` is this request as the log holds it. A server fills in its own limits, and
    /// leaves out the text of a script that it knows.
    pub(crate) fn is_logged_as(&self, logged: &Proposal) -> bool {
        let text = |proposal: &Proposal| {
            let mut proposal = proposal.clone();
            let calls = proposal.script_calls().filter(|it| it.source != ScriptSource::Table);
            calls.for_each(|call| call.source = ScriptSource::Omitted);
            format!("{proposal:#}")
        };
        self.proposal().is_some_and(|asked| asked == logged || text(asked) == text(logged))
    }
}

/// Whether this outcome of a ONCE leaves its sequence number unused, for lack of a script or of
/// space.
pub(crate) fn is_not_executed(outcome: &Reply) -> bool {
    outcome.as_refused().is_some()
        || outcome
            .as_coded_error()
            .is_some_and(|it| it.starts_with(b"NOSCRIPT") || it.starts_with(b"NOSPACE"))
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
