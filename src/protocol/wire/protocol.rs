//! The protocols in which a reply can be encoded.
//!
//! The protocol belongs to the request, not to the connection: a line gets a line back and an array
//! gets RESP, on the same port and even on the same connection.

use crate::kv::command::Bytes;
use crate::protocol::types::Reply;

use super::line::{self, LineEnd};
use super::resp::{self, Version};

/// The protocol in which a request is answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// The line protocol, with this line ending.
    Line(LineEnd),
    /// RESP2, which every Redis client understands.
    Resp2,
    /// RESP3, after `HELLO 3`.
    Resp3,
    /// No reply is sent (CLIENT REPLY).
    Silence,
}

impl Protocol {
    /// For an error sent before any request was read. Errors have the same form in all protocols as
    /// long as they end in CR LF, which Redis clients require.
    pub const UNKNOWN: Protocol = Protocol::Line(LineEnd::CrLf);

    /// Appends the encoded reply to `out`.
    pub fn encode(self, reply: &Reply, out: &mut Vec<u8>) {
        match self {
            Protocol::Line(end) => line::encode(reply, end, out),
            Protocol::Resp2 => resp::encode(reply, Version::Two, out),
            Protocol::Resp3 => resp::encode(reply, Version::Three, out),
            Protocol::Silence => {}
        }
    }

    /// Appends a list that is not the one reply to a request, such as a message on a channel.
    pub fn encode_push(self, list: &Reply, out: &mut Vec<u8>) {
        let start = out.len();
        self.encode(list, out);
        if let (Protocol::Resp3, Some(sigil @ b'*')) = (self, out.get_mut(start)) {
            *sigil = b'>';
        }
    }

    /// Appends a feed's progress message: `>17 PROGRESS`, or in RESP `progress` and the index.
    pub(crate) fn encode_progress(self, resume_from: u64, out: &mut Vec<u8>) {
        match self {
            Protocol::Line(end) => {
                out.extend_from_slice(format!(">{resume_from} PROGRESS").as_bytes());
                out.extend_from_slice(end.bytes());
            }
            Protocol::Resp2 | Protocol::Resp3 => {
                let kind = if self == Protocol::Resp3 { '>' } else { '*' };
                let message = format!("{kind}2\r\n$8\r\nprogress\r\n:{resume_from}\r\n");
                out.extend_from_slice(message.as_bytes());
            }
            Protocol::Silence => {}
        }
    }

    /// Appends a feed's message for a write to a collection: `>17 MODIFIED jobs list`, or in RESP
    /// `modified`, the index, the key and the type.
    pub(crate) fn encode_modified(self, index: u64, key: &Bytes, kind: &str, out: &mut Vec<u8>) {
        if let Protocol::Line(end) = self {
            line::encode_feed_line(index, "MODIFIED", &[key, kind.as_bytes()], out);
            return out.extend_from_slice(end.bytes());
        }
        let index = Reply::Integer(i64::try_from(index).unwrap_or(i64::MAX));
        let text = |text: &str| Reply::Value(Bytes::from(text));
        let items = vec![text("modified"), index, Reply::Value(key.clone()), text(kind)];
        self.encode_push(&Reply::List(items), out);
    }

    /// The protocol's version number in HELLO.
    pub fn number(self) -> i64 {
        match self {
            Protocol::Silence => 0,
            Protocol::Line(_) => 1,
            Protocol::Resp2 => 2,
            Protocol::Resp3 => 3,
        }
    }
}
