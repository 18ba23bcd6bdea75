//! Reasons to close a connection, and the message sent before closing.

use std::fmt;

use crate::protocol::types::Reply;

use super::encode::Protocol;

/// Why a connection must be closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CloseReason {
    /// A line exceeds the limit, so the start of the next request is unknown.
    LineTooLong {
        /// The limit.
        bytes_max: usize,
    },
    /// The input ended within a request. Executing the prefix could set `x` to 10 instead of 100.
    Unterminated,
    /// An array is malformed, so the start of the next request is unknown.
    Malformed(Malformed),
    /// A RESP type other than an array.
    RespSigil,
    /// An HTTP request line.
    Http,
    /// A line typical of a cross-protocol attack, in which a web page makes a browser connect
    /// (S94).
    CrossProtocol,
    /// The first byte of a TLS handshake.
    Tls,
}

/// What is wrong with an array. The messages match those of Redis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Malformed {
    /// The count is not a number, or is absurdly large.
    Count,
    /// The count line is too long.
    CountTooLong,
    /// An argument starts with this byte instead of `$`.
    Sigil(u8),
    /// The length is not a number, or is out of range.
    Length,
    /// The length line is too long.
    LengthTooLong,
    /// An argument is not followed by CR LF.
    End,
}

impl CloseReason {
    /// Appends the close message to `out`, or nothing if the client would not understand it.
    pub fn encode_message(self, protocol: Protocol, out: &mut Vec<u8>) {
        match self {
            CloseReason::CrossProtocol | CloseReason::Tls => {}
            CloseReason::Http => out.extend_from_slice(
                b"HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\n\
                This port speaks lines and RESP, not HTTP. Try: nc HOST PORT, then HELP\r\n",
            ),
            CloseReason::LineTooLong { bytes_max } => {
                let text = format!("the line is longer than {bytes_max} bytes (limits.line_bytes)");
                protocol.encode_into(&Reply::too_big_because(text), out);
            }
            CloseReason::Unterminated => match protocol {
                Protocol::Line(_) => protocol.encode_into(&Reply::err("unterminated line"), out),
                _ => protocol.encode_into(&Reply::err("Protocol error: unterminated request"), out),
            },
            CloseReason::Malformed(what) => {
                protocol.encode_into(&Reply::err(format!("Protocol error: {what}")), out);
            }
            CloseReason::RespSigil => {
                protocol.encode_into(&Reply::err("protocol: expected '*' or a command word"), out);
            }
        }
    }
}

/// The text for the server's log.
impl fmt::Display for CloseReason {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            CloseReason::LineTooLong { .. } => "a line is too long",
            CloseReason::Unterminated => "the input ended within a request",
            CloseReason::Malformed(what) => return write!(formatter, "malformed array: {what}"),
            CloseReason::RespSigil => "a RESP type that is not a request",
            CloseReason::Http => "an HTTP request on the client port",
            CloseReason::CrossProtocol => "a line that only a browser would send",
            CloseReason::Tls => "a TLS handshake on a plain port",
        })
    }
}

impl fmt::Display for Malformed {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Malformed::Count => "invalid multibulk length",
            Malformed::CountTooLong => "too big mbulk count string",
            Malformed::Sigil(byte) => {
                return write!(formatter, "expected '$', got '{}'", byte.escape_ascii());
            }
            Malformed::Length => "invalid bulk length",
            Malformed::LengthTooLong => "too big bulk count string",
            Malformed::End => "expected CR LF after an argument",
        })
    }
}
