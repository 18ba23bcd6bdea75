//! The framing of messages between servers.
//!
//! A frame is `length u32 | payload CRC u32 | CRC of these eight bytes u32 | payload`. Numbers are
//! little-endian, and the payload is a batch of messages in postcard. The header has its own CRC
//! because a corrupt length would otherwise be noticed only after up to 16 MiB of traffic (S57).
//!
//! Since protocol version 7, the payload may instead be an empty batch followed by a `Notice`.
//! Between servers that support cluster version 6, it may also be an empty batch followed by
//! the byte `0x40` and a `Fragment` of a large command.
//!
//! Frame boundaries carry no meaning: one frame's messages may be delivered in two, or two frames'
//! in one. Only the order among Raft messages, and among gateway messages, is preserved.

use std::io::{self, Read};

use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::fragments::{Fragment, Reassembly};
use crate::config::limits::{FRAME_BYTES_MAX, LINK_IDLE_BYTES_MAX};
use crate::raft::message::{Malformed, Message};
use crate::raft::types::EntryId;
use crate::server::gateway::message::MessageBatch;

const HEADER_BYTES: usize = 12;

/// Precedes a fragment. It is far from the variant numbers of [`Notice`].
const FRAGMENT_TAG: u8 = 0x40;

/// The initial size of the read buffer. It grows with the bytes that arrive, never with the length
/// that a header claims.
const READ_BYTES: usize = 64 * 1024;

/// Traffic that is for neither the core nor the gateway. Add variants at the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Notice {
    /// The receiver is not a member at this committed entry.
    Removed { committed: EntryId },
    /// The sender is shutting down on purpose.
    Goodbye,
    /// Asks for a `Pong`.
    Ping { sent_at_us: u64 },
    /// Returns the time in a `Ping`.
    Pong { sent_at_us: u64 },
    /// The sender's Sentinel address, if it has one. It is sent once on each connection.
    Sentinel { address: Option<String> },
}

impl Notice {
    /// Appends a frame that holds only this notice.
    pub(crate) fn encode(&self, buffer: &mut Vec<u8>) {
        let payload = to_bytes(&(MessageBatch::default(), self));
        let mut header = [0; HEADER_BYTES];
        write_header(&mut header, &payload);
        buffer.extend(header.into_iter().chain(payload));
    }
}

impl Fragment<'_> {
    /// Appends a frame that holds only this fragment.
    pub(super) fn encode(&self, buffer: &mut Vec<u8>) {
        let start = buffer.len();
        buffer.extend_from_slice(&[0; HEADER_BYTES]);
        let payload = (MessageBatch::default(), FRAGMENT_TAG, self.total_bytes, self.offset);
        postcard::serialize_with_flavor(&payload, &mut *buffer)
            .expect("writing to memory cannot fail");
        buffer.extend_from_slice(self.bytes);
        let (header, payload) = buffer[start..].split_at_mut(HEADER_BYTES);
        write_header(header, payload);
    }

    fn decode(bytes: &[u8]) -> Option<Fragment<'_>> {
        let fields = bytes.strip_prefix(&[FRAGMENT_TAG])?;
        let ((total_bytes, offset), bytes) = postcard::take_from_bytes(fields).ok()?;
        Some(Fragment { total_bytes, offset, bytes })
    }
}

fn write_header(header: &mut [u8], payload: &[u8]) {
    let length = u32::try_from(payload.len()).expect("FRAME_BYTES_MAX fits in 32 bits");
    header[..4].copy_from_slice(&length.to_le_bytes());
    header[4..8].copy_from_slice(&crc32fast::hash(payload).to_le_bytes());
    let check = crc32fast::hash(&header[..8]);
    header[8..].copy_from_slice(&check.to_le_bytes());
}

impl MessageBatch {
    /// Appends the encoded frame to `buffer`; an empty frame appends nothing, and an oversized one
    /// is split. A single message always fits (S56): the limits on AppendEntries and forwarded
    /// commands are far below the frame limit, and a large command is sent in fragments.
    pub fn encode(&self, buffer: &mut Vec<u8>) {
        if self.is_empty() {
            return;
        }
        let start = buffer.len();
        buffer.extend_from_slice(&[0; HEADER_BYTES]);
        postcard::serialize_with_flavor(self, &mut *buffer).expect("writing to memory cannot fail");
        let (header, payload) = buffer[start..].split_at_mut(HEADER_BYTES);
        if payload.len() > FRAME_BYTES_MAX {
            let bytes = payload.len();
            buffer.truncate(start);
            let (first, second) = self.split();
            assert!(!first.is_empty(), "a single message of {bytes} bytes does not fit a frame");
            first.encode(buffer);
            return second.encode(buffer);
        }
        write_header(header, payload);
    }

    /// Splits the messages into two frames. The first is empty only if there is a single message.
    fn split(&self) -> (MessageBatch, MessageBatch) {
        if !self.raft.is_empty() && !self.gateway.is_empty() {
            let raft = MessageBatch { raft: self.raft.clone(), gateway: Vec::new() };
            return (raft, MessageBatch { raft: Vec::new(), gateway: self.gateway.clone() });
        }
        let (raft, raft_rest) = self.raft.split_at(self.raft.len() / 2);
        let (gateway, gateway_rest) = self.gateway.split_at(self.gateway.len() / 2);
        let first = MessageBatch { raft: raft.to_vec(), gateway: gateway.to_vec() };
        (first, MessageBatch { raft: raft_rest.to_vec(), gateway: gateway_rest.to_vec() })
    }
}

/// Why a frame is invalid. The connection is then dropped, since the next frame cannot be located.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum FrameError {
    /// The header's CRC does not match.
    #[error("a frame header is damaged")]
    Header,
    /// The length is 0 or above the limit.
    #[error("a frame claims {0} bytes; the valid range is 1 to {FRAME_BYTES_MAX}")]
    Length(usize),
    /// The payload's CRC does not match.
    #[error("a frame of {0} bytes is damaged")]
    Payload(usize),
    /// The payload cannot be decoded or has trailing bytes.
    #[error("a frame of {0} bytes cannot be decoded")]
    Undecodable(usize),
    /// A message that no correct server sends.
    #[error("a message is malformed: {0}")]
    Message(#[from] Malformed),
}

/// Splits the received bytes into frames.
#[derive(Debug, Default)]
pub struct FrameReader {
    /// The unparsed bytes are `buffer[start..end]`. The next read goes after them.
    buffer: Vec<u8>,
    start: usize,
    end: usize,
    /// The newest notice that has not been taken. A ping or pong replaces no other notice.
    pub(super) notice: Option<Notice>,
    reassembly: Reassembly,
}

impl FrameReader {
    /// Reads once. `Ok(0)` is the end of the stream. Call it only after all complete frames
    /// have been taken, which keeps the buffer below twice the largest frame.
    pub fn read_from(&mut self, source: &mut impl Read) -> io::Result<usize> {
        if self.start > 0 {
            self.buffer.copy_within(self.start..self.end, 0);
            self.end -= self.start;
            self.start = 0;
        }
        if self.end == 0 && self.buffer.len() > LINK_IDLE_BYTES_MAX {
            self.buffer = Vec::new(); // release the memory of a large frame
        }
        if self.buffer.len() - self.end < READ_BYTES / 2 {
            self.buffer.resize((self.end * 2).max(READ_BYTES), 0);
        }
        let count = source.read(&mut self.buffer[self.end..])?;
        self.end += count;
        Ok(count)
    }

    /// Decodes the next frame, if all of it has arrived.
    pub fn next_batch(&mut self) -> Result<Option<MessageBatch>, FrameError> {
        let received = &self.buffer[self.start..self.end];
        let Some((header, rest)) = received.split_at_checked(HEADER_BYTES) else { return Ok(None) };
        if read_u32(&header[8..]) != crc32fast::hash(&header[..8]) {
            return Err(FrameError::Header);
        }
        let length = read_u32(header) as usize;
        if length == 0 || length > FRAME_BYTES_MAX {
            return Err(FrameError::Length(length));
        }
        let Some(payload) = rest.get(..length) else { return Ok(None) };
        if crc32fast::hash(payload) != read_u32(&header[4..]) {
            return Err(FrameError::Payload(length));
        }
        // The decoder does not trust element counts: a claimed 2^60 fails at the end of the
        // payload instead of exhausting memory.
        let Ok((mut frame, rest)) = postcard::take_from_bytes::<MessageBatch>(payload) else {
            return Err(FrameError::Undecodable(length));
        };
        let is_valid = if rest.is_empty() {
            self.reassembly.complete(&mut frame)
        } else if let Some(fragment) = Fragment::decode(rest) {
            frame.is_empty() && self.reassembly.add(&fragment)
        } else if let Ok((notice, [])) = postcard::take_from_bytes(rest) {
            // Losing a ping costs only one sample.
            let is_ping = matches!(notice, Notice::Ping { .. } | Notice::Pong { .. });
            if frame.is_empty() && !(is_ping && self.notice.is_some()) {
                self.notice = Some(notice);
            }
            frame.is_empty()
        } else {
            false
        };
        if !is_valid {
            return Err(FrameError::Undecodable(length));
        }
        frame.raft.iter().try_for_each(Message::check_shape)?;
        self.start += HEADER_BYTES + length;
        Ok(Some(frame))
    }
}

fn read_u32(bytes: &[u8]) -> u32 {
    u32::from_le_bytes([bytes[0], bytes[1], bytes[2], bytes[3]])
}

/// Encodes a message that travels outside a frame.
pub(crate) fn to_bytes(value: &impl Serialize) -> Vec<u8> {
    postcard::to_vec(value).expect("writing to memory cannot fail")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The other golden bytes are checked in `tests/storage/golden`, which cannot see [`Notice`].
    #[test]
    fn notices_keep_their_bytes() {
        let golden = include_str!("../../tests/data/golden/messages.txt");
        let prefix = golden.lines().find_map(|line| line.strip_prefix("notice-frame "));
        let pins = golden.lines().filter(|line| line.starts_with("Notice::"));
        for (number, pin) in pins.enumerate() {
            let words: Vec<&str> = pin.splitn(3, ' ').collect();
            let notice: Notice = serde_json::from_str(words[2]).expect("a notice in JSON");
            let mut bytes = Vec::new();
            notice.encode(&mut bytes);
            let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
            let (written_prefix, body) = hex.split_at(2 * (HEADER_BYTES + 2));
            assert_eq!(body, words[1]);
            assert!(number > 0 || Some(written_prefix) == prefix, "{written_prefix}");

            let mut reader = FrameReader::default();
            reader.read_from(&mut &bytes[..]).expect("reading from memory cannot fail");
            assert_eq!(reader.next_batch(), Ok(Some(MessageBatch::default())));
            assert_eq!(reader.notice, Some(notice));
        }
    }
}
