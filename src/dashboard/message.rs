//! What is shown of a message.

use serde::Serialize;

use crate::raft::message::{AppendEntries, AppendEntriesReply, Message, RequestVote};

/// A message between servers, without the contents of its entries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct MessageSummary {
    /// The name of the RPC or its reply. An AppendEntries without entries is a `Heartbeat`.
    pub kind: &'static str,
    /// The sender's term. Messages outside Raft, such as a forwarded write, have none.
    pub term: Option<u64>,
    /// The number of entries that it carries.
    pub entries: usize,
    /// It is a reply that says no.
    pub is_refusal: bool,
    /// Its arguments.
    pub text: String,
}

impl MessageSummary {
    /// Summarizes a message of the core.
    pub fn of(message: &Message) -> MessageSummary {
        let request =
            |kind, request: &RequestVote| Self::new(kind, format!("last={}", request.last));
        let summary = match message {
            Message::PreVote(it) => request("PreVote", it),
            Message::RequestVote(it) | Message::TransferVote(it) => request("RequestVote", it),
            Message::PreVoteReply(it) => Self::vote("PreVoteReply", it.granted),
            Message::RequestVoteReply(it) => Self::vote("RequestVoteReply", it.granted),
            Message::AppendEntries(it) => Self::append(it),
            Message::AppendEntriesReply(it) => Self::acknowledgement(it),
            Message::InstallSnapshot(it) => {
                let end = it.offset_bytes + it.length_bytes;
                let total = it.total_bytes;
                let text = format!("snapshot={} bytes={end} of {total}", it.snapshot);
                Self::new("InstallSnapshot", text)
            }
            Message::InstallSnapshotReply(it) => {
                let text = format!("stored={} bytes", it.stored_bytes);
                MessageSummary { is_refusal: it.gap, ..Self::new("InstallSnapshotReply", text) }
            }
            Message::TimeoutNow(_) => Self::new("TimeoutNow", String::new()),
            Message::FullyReplicated(it) => {
                Self::new("FullyReplicated", format!("index={}", it.index))
            }
        };
        MessageSummary { term: Some(message.term().0), ..summary }
    }

    /// A message without a term.
    pub fn new(kind: &'static str, text: String) -> MessageSummary {
        MessageSummary { kind, term: None, entries: 0, is_refusal: false, text }
    }

    fn vote(kind: &'static str, is_granted: bool) -> MessageSummary {
        let text = if is_granted { "granted" } else { "refused" };
        MessageSummary { is_refusal: !is_granted, ..Self::new(kind, text.to_owned()) }
    }

    fn append(request: &AppendEntries) -> MessageSummary {
        let (kind, entries) = match &request.entries[..] {
            [] => ("Heartbeat", String::new()),
            [only] => ("AppendEntries", format!(" entries={}", only.id)),
            [first, .., last] => ("AppendEntries", format!(" entries={}..{}", first.id, last.id)),
        };
        let text = format!("prev={}{entries} commit={}", request.prev, request.leader_commit);
        MessageSummary { entries: request.entries.len(), ..Self::new(kind, text) }
    }

    fn acknowledgement(reply: &AppendEntriesReply) -> MessageSummary {
        let text = match reply.mismatch {
            Some(mismatch) => format!("mismatch={} hint={}", mismatch.prev_index, mismatch.hint),
            None => format!("match={}", reply.match_index),
        };
        let is_refusal = reply.mismatch.is_some();
        MessageSummary { is_refusal, ..Self::new("AppendEntriesReply", text) }
    }
}
