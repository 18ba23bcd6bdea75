//! The sender's side: decides which messages wait behind a large command, and which pass it.
//!
//! Raft and the gateway are safe under any reordering, but two kinds of message would be rejected
//! if they arrived early, and the large command would then be sent again:
//!
//! - A later `Forward` of the same attempt. It waits.
//! - A later `AppendEntries`, even a heartbeat, because its `prev` is the last entry sent. It waits
//!   too, and a heartbeat with the `prev` of the oldest waiting request goes in its place. The
//!   leader could have sent that very heartbeat, had it not yet sent the entries.
//!
//! If Raft or the gateway starts over, the waiting messages are obsolete and are dropped. So the
//! queue holds no more than their own windows allow.

use std::collections::VecDeque;

use super::{Fragment, sole_command};
use crate::config::limits::{FRAGMENT_BYTES, UNFRAGMENTED_BYTES_MAX};
use crate::raft::message::{AppendEntries, Message};
use crate::raft::types::{Command, Payload};
use crate::server::gateway::message::{MessageBatch, PeerMessage};

/// The messages that wait on one connection.
#[derive(Debug, Default)]
pub(in crate::transport) struct FragmentQueue {
    /// Frames of one message each: only `AppendEntries`, or only `Forward`.
    waiting: VecDeque<MessageBatch>,
    /// How much of the first frame's command has been sent.
    sent_bytes: usize,
    /// The receiver holds part of a command that has been dropped here.
    is_cancel_due: bool,
}

impl FragmentQueue {
    /// Whether `encode_next` has nothing to append.
    pub(in crate::transport) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && !self.is_cancel_due
    }

    /// Takes the messages that must wait out of `frame`. What remains is to be sent at once.
    pub(in crate::transport) fn hold_back(&mut self, frame: &mut MessageBatch) {
        for message in &mut frame.raft {
            if let Message::AppendEntries(request) = message {
                self.hold_back_entries(request);
            }
        }
        frame.gateway.retain(|message| !self.holds_back_forward(message));
    }

    /// Leaves a heartbeat in place of a request that must wait.
    fn hold_back_entries(&mut self, request: &mut AppendEntries) {
        let follows = |last: &AppendEntries| {
            let end = last.entries.last().map_or(last.prev, |entry| entry.id);
            (last.term, end) == (request.term, request.prev)
        };
        match self.waiting.back().and_then(append_entries) {
            // The newer request repeats all that a heartbeat says.
            Some(last) if follows(last) && last.entries.is_empty() => drop(self.waiting.pop_back()),
            Some(last) if follows(last) => {}
            _ => self.clear(),
        }
        let starts_large = request.entries.first().is_some_and(
            |entry| matches!(&entry.payload, Payload::Command(command) if needs_fragments(command)),
        );
        let oldest = self.waiting.front().and_then(append_entries);
        if oldest.is_some() || starts_large {
            let prev = oldest.map_or(request.prev, |oldest| oldest.prev);
            let heartbeat = AppendEntries { prev, entries: Vec::new(), ..*request };
            let raft = vec![Message::AppendEntries(std::mem::replace(request, heartbeat))];
            self.waiting.push_back(MessageBatch { raft, gateway: Vec::new() });
        }
    }

    fn holds_back_forward(&mut self, message: &PeerMessage) -> bool {
        let PeerMessage::Forward { part, commands, .. } = message else { return false };
        if *part == 0 {
            self.clear();
        }
        let must_wait = !self.waiting.is_empty() || commands.first().is_some_and(needs_fragments);
        if must_wait {
            self.waiting
                .push_back(MessageBatch { raft: Vec::new(), gateway: vec![message.clone()] });
        }
        must_wait
    }

    fn clear(&mut self) {
        self.waiting.clear();
        self.is_cancel_due |= std::mem::take(&mut self.sent_bytes) > 0;
    }

    /// Appends one fragment, or one waiting message, or the last fragment and its message.
    pub(in crate::transport) fn encode_next(&mut self, buffer: &mut Vec<u8>) {
        if std::mem::take(&mut self.is_cancel_due) {
            return Fragment::CANCEL.encode(buffer);
        }
        let Some(frame) = self.waiting.front_mut() else { return };
        if let Some(command) = sole_command(frame).filter(|command| needs_fragments(command)) {
            let total_bytes = command.len();
            let offset = self.sent_bytes;
            self.sent_bytes = total_bytes.min(offset + FRAGMENT_BYTES);
            let bytes = &command.0[offset..self.sent_bytes];
            Fragment { total_bytes, offset, bytes }.encode(buffer);
            if self.sent_bytes < total_bytes {
                return;
            }
            *command = Command::from(&[][..]);
            self.sent_bytes = 0;
        }
        frame.encode(buffer);
        self.waiting.pop_front();
    }
}

fn needs_fragments(command: &Command) -> bool {
    command.len() > UNFRAGMENTED_BYTES_MAX
}

fn append_entries(frame: &MessageBatch) -> Option<&AppendEntries> {
    if let [Message::AppendEntries(request)] = &frame.raft[..] { Some(request) } else { None }
}
