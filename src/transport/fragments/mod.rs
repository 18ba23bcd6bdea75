//! Sends a large command in fragments, so that it delays no heartbeat.
//!
//! An entry of 64 MiB takes five seconds at 100 Mbit/s. Sent as one frame, it would hold up all
//! heartbeats and reads for that long, and each side would copy and checksum it in one go.
//!
//! So the sender holds the message back (`queue`) and sends the bytes of its command in fragments,
//! with other frames in between. Right after the last fragment comes the message itself, with an
//! empty command. The receiver puts the bytes back into it (`reassembly`). Raft and the gateway see
//! only whole messages.
//!
//! ```text
//! fragment  fragment  heartbeat  fragment  heartbeat  fragment  AppendEntries
//! ```

mod queue;
mod reassembly;
#[cfg(test)]
mod tests;

pub(super) use self::queue::FragmentQueue;
pub(super) use self::reassembly::Reassembly;
use crate::raft::message::Message;
use crate::raft::types::{Command, Entry, Payload};
use crate::server::gateway::message::{MessageBatch, PeerMessage};

/// Part of a command. One at offset 0 replaces an incomplete command, if there is one.
pub(super) struct Fragment<'a> {
    pub(super) total_bytes: usize,
    pub(super) offset: usize,
    pub(super) bytes: &'a [u8],
}

impl Fragment<'_> {
    /// Makes the receiver drop an incomplete command.
    const CANCEL: Fragment<'static> = Fragment { total_bytes: 0, offset: 0, bytes: &[] };
}

/// The command in a frame that has one message with one command.
fn sole_command(frame: &mut MessageBatch) -> Option<&mut Command> {
    match (&mut frame.raft[..], &mut frame.gateway[..]) {
        ([Message::AppendEntries(request)], []) => match &mut request.entries[..] {
            [Entry { payload: Payload::Command(command), .. }] => Some(command),
            _ => None,
        },
        ([], [PeerMessage::Forward { commands, .. }]) => match &mut commands[..] {
            [command] => Some(command),
            _ => None,
        },
        _ => None,
    }
}
