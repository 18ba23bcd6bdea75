//! Checks of write forwarding. Breaking these rules loses no data, but leaves a client waiting.
//!
//! - A gateway resends all pending writes, from the first, in each new term and on each new
//!   connection. Earlier forwards may be lost even if the same server is leader again.
//! - After a refusal, a gateway sends no further part of that attempt. It starts a new attempt.
//! - A request that a leader considers appended is in its log for as long as a gateway waits for
//!   it. The leader skips such a request when it is resent, so otherwise it would never execute.

use crate::kv::request::{RequestId, encoding};
use crate::raft::types::Term;
use crate::server::Server;
use crate::server::gateway::message::PeerMessage;
use crate::sim::base::{CheckResult, HOSTS_MAX, HostId, ensure};
use crate::sim::check::SafetyChecker;

/// Tracks the forwards of one incarnation of a gateway.
#[derive(Clone, Debug, Default)]
pub(crate) struct ForwardingChecker {
    /// The term of the last forward to each peer on the current connection.
    forwarded: [Term; HOSTS_MAX],
    /// The incarnation and number of the last refused attempt.
    refused: (u64, u64),
}

impl ForwardingChecker {
    /// Checks a message that the gateway sends while its server is in `term`.
    pub(crate) fn on_send(&mut self, to: HostId, message: &PeerMessage, term: Term) -> CheckResult {
        let PeerMessage::Forward { incarnation, attempt, part, .. } = message else {
            return Ok(());
        };
        ensure(
            (*incarnation, *attempt) > self.refused,
            "A refused forward restarts from the beginning",
            || format!("n{} is sent part {part} of attempt {attempt}, which was refused", to + 1),
        )?;
        let before = std::mem::replace(&mut self.forwarded[usize::from(to)], term);
        ensure(before == term || *part == 0, "A new leader is sent all pending writes", || {
            format!("n{} leads {term} and is sent part {part} of attempt {attempt} first", to + 1)
        })
    }

    pub(crate) fn on_receive(&mut self, messages: &[PeerMessage]) {
        for message in messages {
            if let PeerMessage::ForwardRefused { incarnation, attempt } = *message {
                self.refused = self.refused.max((incarnation, attempt));
            }
        }
    }

    /// A connection to or from `peer` was replaced, so anything in flight may be lost.
    pub(crate) fn on_reconnect(&mut self, peer: HostId) {
        self.forwarded[usize::from(peer)] = Term::ZERO;
    }
}

/// The requests that these messages forward.
pub(crate) fn forwarded_requests(messages: &[PeerMessage]) -> Vec<RequestId> {
    let commands = messages.iter().filter_map(|message| match message {
        PeerMessage::Forward { commands, .. } => Some(commands),
        _ => None,
    });
    let requests = commands.flatten().map(|command| encoding::request_id(&command.0));
    requests.map(|request| request.expect("the message was validated")).collect()
}

/// Checks that `receiver` has skipped none of the `requests` that `sender` has just forwarded.
pub(crate) fn check_forwarded(
    sender: &Server,
    receiver: &Server,
    requests: &[RequestId],
    safety: &SafetyChecker,
) -> CheckResult {
    let raft = receiver.raft();
    if !raft.is_leader() {
        return Ok(());
    }
    let appended = requests.iter().filter(|&&request| {
        receiver.gateway().has_appended(sender.raft().id(), request)
            && sender.gateway().is_pending(request)
    });
    for request in appended {
        ensure(
            safety.is_in_log(raft, request),
            "An accepted forward is in the leader's log",
            || format!("{} considers {request:?} appended, but its log lacks it", raft.id()),
        )?;
    }
    Ok(())
}
