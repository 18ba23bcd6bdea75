//! A client's side of the protocol: encodes commands, and reads replies from a blocking stream.
//!
//! Replies in RESP2 and in the line protocol start with the same type bytes, so one parser reads
//! both. It also reads the types of RESP3 that HELLO and the invalidation of keys use.

use core::fmt::NumBuffer;
use std::io::{self, BufRead, ErrorKind, Read};

/// The longest line of a reply, and its deepest nesting.
const LINE_BYTES_MAX: u64 = 1024 * 1024;
const DEPTH_MAX: usize = 8;

/// A reply, as a client receives it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Received {
    Nothing,
    Text(String),
    Integer(i64),
    Bulk(Vec<u8>),
    Array(Vec<Received>),
    /// The error code, followed by its message.
    Error(String),
}

/// A line that is not a reply. [`read`] returns it inside an [`io::Error`].
#[derive(Debug, thiserror::Error)]
#[error("its reply is not in the protocol of Redis")]
pub(crate) struct NotAReply(pub(crate) String);

impl NotAReply {
    pub(crate) fn of(error: &io::Error) -> Option<&NotAReply> {
        error.get_ref()?.downcast_ref()
    }
}

impl Received {
    /// The first error in the reply, even within an array.
    pub(crate) fn error(&self) -> Option<&str> {
        match self {
            Received::Error(text) => Some(text),
            Received::Array(items) => items.iter().find_map(Received::error),
            _ => None,
        }
    }

    /// The strings of an array, or a single one.
    pub(crate) fn into_strings(self) -> Vec<Vec<u8>> {
        match self {
            Received::Text(text) => vec![text.into_bytes()],
            Received::Bulk(bytes) => vec![bytes],
            Received::Array(items) => items.into_iter().flat_map(Received::into_strings).collect(),
            _ => Vec::new(),
        }
    }
}

/// Appends a command in RESP, which is binary-safe.
pub(crate) fn encode(words: &[&[u8]], output: &mut Vec<u8>) {
    encode_length(b'*', words.len(), output);
    for word in words {
        encode_length(b'$', word.len(), output);
        output.extend_from_slice(word);
        output.extend_from_slice(b"\r\n");
    }
}

fn encode_length(kind: u8, length: usize, output: &mut Vec<u8>) {
    output.push(kind);
    output.extend_from_slice(length.format_into(&mut NumBuffer::new()).as_bytes());
    output.extend_from_slice(b"\r\n");
}

/// Reads one reply. It allocates only for bytes that have arrived, so a false length cannot exhaust
/// the memory.
pub(crate) fn read(input: &mut dyn BufRead) -> io::Result<Received> {
    read_nested(input, DEPTH_MAX)
}

fn read_nested(input: &mut dyn BufRead, depth_left: usize) -> io::Result<Received> {
    let mut bytes = Vec::new();
    if input.take(LINE_BYTES_MAX).read_until(b'\n', &mut bytes)? == 0 {
        return Err(ErrorKind::UnexpectedEof.into());
    }
    let text = String::from_utf8_lossy(&bytes);
    let not_a_reply = || io::Error::other(NotAReply(text.trim_end().to_owned()));
    let line = text.strip_suffix('\n').ok_or_else(not_a_reply)?;
    let line = line.strip_suffix('\r').unwrap_or(line);
    let (kind, rest) = line.split_at_checked(1).ok_or_else(not_a_reply)?;
    Ok(match (kind, rest.parse::<i64>()) {
        ("+", _) => Received::Text(rest.to_owned()),
        ("-", _) => Received::Error(rest.to_owned()),
        (":", Ok(number)) => Received::Integer(number),
        ("$" | "*", Ok(-1)) => Received::Nothing,
        ("_", _) if rest.is_empty() => Received::Nothing,
        ("$", Ok(length @ 0..)) => {
            let mut bytes = Vec::new();
            input.take(length.unsigned_abs()).read_to_end(&mut bytes)?;
            input.read_exact(&mut [0; 2])?; // CR LF
            Received::Bulk(bytes)
        }
        ("*" | ">" | "%", Ok(count @ 0..)) if depth_left > 0 => {
            let count = if kind == "%" { count.saturating_mul(2) } else { count };
            let items = (0..count).map(|_| read_nested(input, depth_left - 1));
            Received::Array(items.collect::<io::Result<_>>()?)
        }
        _ => return Err(not_a_reply()),
    })
}

#[cfg(test)]
mod tests {
    use super::Received::{Array, Bulk, Error, Integer, Nothing, Text};
    use super::*;

    fn parse(text: &str) -> Option<Received> {
        read(&mut text.as_bytes()).ok()
    }

    #[test]
    fn replies_are_parsed_in_both_protocols() {
        assert_eq!(parse("*2\n+a\n:1\n"), Some(Array(vec![Text("a".to_owned()), Integer(1)])));
        assert_eq!(parse("*0\r\n"), Some(Array(Vec::new())));
        let binary = Array(vec![Bulk(b"\r\n".to_vec()), Nothing]);
        assert_eq!(parse("*2\r\n$2\r\n\r\n\r\n$-1\r\n"), Some(binary));
        assert_eq!(parse("-LOADING x\r\n"), Some(Error("LOADING x".to_owned())));
    }

    #[test]
    fn malformed_truncated_and_endless_replies_are_errors() {
        let nested = "*1\r\n".repeat(DEPTH_MAX + 1) + ":1\r\n";
        let malformed = ["\n", "HTTP/1.1 400\r\n", ":x\n", &nested];
        let truncated = ["", ":1", "$3\r\nab", "*2\n+a\n", "$9999999999999\r\nab"];
        for text in malformed.into_iter().chain(truncated) {
            assert_eq!(parse(text), None, "{text:?}");
        }
    }
}
