//! One-line descriptions of disk writes, client requests and peer messages, for the trace.

use byteview::ByteView;

use crate::kv::request::{RequestId, encoding};
use crate::raft::durability::Write;
use crate::raft::message::Message;
use crate::raft::types::HardState;

use crate::server::gateway::message::{MessageBatch, PeerMessage, ReadRequestId};
use crate::server::gateway::request::{Request, RequestKind};

pub(super) fn write(write: &Write) -> String {
    let mut parts = Vec::new();
    if let Some(HardState { current_term, voted_for }) = write.hard_state {
        parts.push(current_term.to_string());
        parts.extend(voted_for.map(|candidate| format!("vote for {candidate}")));
    }
    parts.extend(write.base.map(|snapshot| format!("a new log after {snapshot}")));
    if let (Some(first), Some(last)) = (write.entries.first(), write.entries.last()) {
        parts.push(format!("entries {}..{}", first.id, last.id));
    }
    parts.join(", ")
}

/// A change to the users.
pub(super) fn change(request: &Request) -> String {
    let RequestKind::Write(command) = &request.kind else { unreachable!("a change is a write") };
    // A command can be decoded only once it has a request id, so give it a dummy.
    let mut tagged = ByteView::new(&command.0);
    encoding::tag(&mut tagged, RequestId { server: 1, incarnation: 1, sequence: 1 }, 1);
    encoding::describe(&tagged).expect("the workload encoded it")
}

pub(super) fn messages(batch: &MessageBatch) -> String {
    let raft = batch.raft.iter().map(raft_message);
    let gateway = batch.gateway.iter().map(gateway_message);
    raft.chain(gateway).collect::<Vec<String>>().join(" · ")
}

fn raft_message(message: &Message) -> String {
    let term = message.term();
    match message {
        Message::PreVote(request) => format!("PreVote {term} last={}", request.last),
        Message::PreVoteReply(reply) => {
            format!("PreVoteReply {term} granted={} heard={}", reply.granted, reply.leader_heard)
        }
        Message::RequestVote(request) => format!("RequestVote {term} last={}", request.last),
        Message::RequestVoteReply(reply) => {
            format!("RequestVoteReply {term} granted={}", reply.granted)
        }
        Message::AppendEntries(append) => {
            let count = append.entries.len();
            let commit = append.leader_commit;
            let heartbeat_seq = append.heartbeat_seq.0;
            let prev = append.prev;
            format!(
                "AppendEntries {term} prev={prev} +{count} commit={commit} round={heartbeat_seq}"
            )
        }
        Message::AppendEntriesReply(reply) => {
            let missing =
                reply.mismatch.map(|it| format!(" mismatch={} hint={}", it.prev_index, it.hint));
            let matched = reply.match_index;
            let heartbeat_seq = reply.heartbeat_seq.0;
            let missing = missing.unwrap_or_default();
            format!("AppendEntriesReply {term} match={matched} round={heartbeat_seq}{missing}")
        }
        Message::InstallSnapshot(part) => {
            let snapshot = part.snapshot;
            let offset = part.offset_bytes;
            let length = part.length_bytes;
            let total = part.total_bytes;
            format!("InstallSnapshot {term} snapshot={snapshot} at={offset} +{length} of {total}")
        }
        Message::InstallSnapshotReply(reply) => {
            let last = reply.last_index;
            let stored_bytes = reply.stored_bytes;
            let gap = reply.gap;
            format!("InstallSnapshotReply {term} snapshot={last} stored={stored_bytes} gap={gap}")
        }
        Message::TimeoutNow(_) => format!("TimeoutNow {term}"),
        Message::TransferVote(request) => format!("TransferVote {term} last={}", request.last),
        Message::FullyReplicated(it) => format!("Settled {term} index={}", it.index),
    }
}

fn gateway_message(message: &PeerMessage) -> String {
    let id = |ReadRequestId { incarnation, sequence }: &ReadRequestId| {
        format!("question: ReadRequestId {{ incarnation: {incarnation}, serial: {sequence} }}")
    };
    match message {
        PeerMessage::Forward { attempt, part, commands, .. } => {
            format!("Forward attempt={attempt} part={part} +{}", commands.len())
        }
        PeerMessage::ReadIndexRequest { request } => format!("ReadQuestion {{ {} }}", id(request)),
        PeerMessage::ReadIndexReply { request, read_index } => {
            format!("ReadAnswer {{ {}, read_index: {read_index:?} }}", id(request))
        }
        PeerMessage::ReadRefused { request } => format!("ReadRefused {{ {} }}", id(request)),
        other => format!("{other:?}"),
    }
}
