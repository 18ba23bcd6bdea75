//! Encodes requests and parses their replies, in RESP or the line protocol.
//!
//! Unlike `client::resp`, this neither blocks nor allocates: one thread drives every connection.

use core::fmt::NumBuffer;

use clap::ValueEnum;
use serde::Serialize;

use crate::cli::client::ErrorKind;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum Protocol {
    /// Arrays of bulk strings, as Redis clients send them.
    Resp,
    /// One line per request, as typed into netcat.
    Line,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BorrowedReply<'a> {
    /// `+OK`, or a value.
    Text(&'a [u8]),
    /// The digits of a number.
    Integer(&'a [u8]),
    /// No such key.
    Nil,
    /// The error code and its message, without the leading `-`.
    Error(&'a [u8]),
}

/// The bytes are not a reply to a benchmark's request in this protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Malformed;

/// What an error reply says about the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorClass {
    /// Not executed; safe to retry.
    Refused,
    /// May have been executed.
    Unknown,
    /// Not executed; retrying will not help.
    InvalidRequest,
}

impl ErrorClass {
    pub fn of(error: &[u8]) -> ErrorClass {
        match ErrorKind::of(&String::from_utf8_lossy(error)) {
            ErrorKind::Unavailable | ErrorKind::Redirected | ErrorKind::Full => ErrorClass::Refused,
            ErrorKind::Unknown => ErrorClass::Unknown,
            ErrorKind::Invalid => ErrorClass::InvalidRequest,
        }
    }
}

impl Protocol {
    /// Writes a request up to its terminator, or up to its value if it has one. Nothing is escaped,
    /// so no word may contain `"` or `\`.
    pub(super) fn begin_request(
        self,
        words: &[&[u8]],
        value_bytes: Option<usize>,
        output: &mut Vec<u8>,
    ) {
        if self == Protocol::Resp {
            output.push(b'*');
            push_decimal(output, words.len() as u64 + u64::from(value_bytes.is_some()));
            output.extend_from_slice(b"\r\n");
        }
        for (position, word) in words.iter().enumerate() {
            if position > 0 {
                output.extend_from_slice(self.separator());
            }
            match self {
                Protocol::Resp => push_length(output, word.len()),
                Protocol::Line if word.contains(&b' ') => {
                    output.extend([b"\"", *word, b"\""].concat());
                    continue;
                }
                Protocol::Line => {}
            }
            output.extend_from_slice(word);
        }
        if let Some(value_bytes) = value_bytes {
            output.extend_from_slice(self.separator());
            if self == Protocol::Resp {
                push_length(output, value_bytes);
            }
        }
    }

    fn separator(self) -> &'static [u8] {
        if self == Protocol::Resp { b"\r\n" } else { b" " }
    }

    /// Writes the terminator of a SET, or of any other request.
    pub fn end_set(self, output: &mut Vec<u8>) {
        output.extend_from_slice(if self == Protocol::Resp { b"\r\n" } else { b"\n" });
    }

    /// Parses the first reply in `bytes`. Returns its length and the reply, or `None` if it is
    /// incomplete.
    pub fn reply(self, bytes: &[u8]) -> Result<Option<(usize, BorrowedReply<'_>)>, Malformed> {
        let Some(&sign) = bytes.first() else { return Ok(None) };
        let Some(end) = bytes.iter().position(|byte| *byte == b'\n') else { return Ok(None) };
        let line = &bytes[1..end.max(1)];
        let line = line.strip_suffix(b"\r").unwrap_or(line);
        let reply = match sign {
            b'+' => BorrowedReply::Text(line),
            b'-' => BorrowedReply::Error(line),
            b':' => BorrowedReply::Integer(line),
            b'_' if line.is_empty() => BorrowedReply::Nil,
            b'$' if self == Protocol::Resp && line == b"-1" => BorrowedReply::Nil,
            b'$' if self == Protocol::Resp => return bulk(bytes, line, end + 1),
            _ => return Err(Malformed),
        };
        Ok(Some((end + 1, reply)))
    }
}

/// Parses the bulk string whose payload begins at `start`.
fn bulk<'a>(
    bytes: &'a [u8],
    length: &[u8],
    start: usize,
) -> Result<Option<(usize, BorrowedReply<'a>)>, Malformed> {
    let length = std::str::from_utf8(length).map_err(|_| Malformed)?;
    let length: u32 = length.parse().map_err(|_| Malformed)?;
    let end = start + length as usize;
    match bytes.get(end..end + 2) {
        None => Ok(None),
        Some(b"\r\n") => Ok(Some((end + 2, BorrowedReply::Text(&bytes[start..end])))),
        Some(_) => Err(Malformed),
    }
}

fn push_length(output: &mut Vec<u8>, length: usize) {
    output.push(b'$');
    push_decimal(output, length as u64);
    output.extend_from_slice(b"\r\n");
}

/// Avoids `write!`, whose overhead is noticeable with deep pipelines.
pub fn push_decimal(output: &mut Vec<u8>, number: u64) {
    output.extend_from_slice(number.format_into(&mut NumBuffer::new()).as_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_is_parsed_only_when_complete() {
        let cases: [(Protocol, &[u8], BorrowedReply); 7] = [
            (Protocol::Resp, b"+OK\r\n", BorrowedReply::Text(b"OK")),
            (Protocol::Resp, b"$5\r\na\r\nbc\r\n", BorrowedReply::Text(b"a\r\nbc")),
            (Protocol::Resp, b"$0\r\n\r\n", BorrowedReply::Text(b"")),
            (Protocol::Resp, b"$-1\r\n", BorrowedReply::Nil),
            (Protocol::Resp, b"_\r\n", BorrowedReply::Nil),
            (Protocol::Line, b"-NOLEADER since 3 s\n", BorrowedReply::Error(b"NOLEADER since 3 s")),
            (Protocol::Line, b"_\n", BorrowedReply::Nil),
        ];
        for (protocol, bytes, reply) in cases {
            for length in 0..bytes.len() {
                assert_eq!(protocol.reply(&bytes[..length]), Ok(None), "{bytes:?} to {length}");
            }
            let with_more = [bytes, b"+next"].concat();
            assert_eq!(protocol.reply(&with_more), Ok(Some((bytes.len(), reply))));
        }
        for malformed in [&b"HTTP/1.1 400\r\n"[..], b"$x\r\n", b"$1\r\nabc", b"\n", b"*1\r\n"] {
            assert_eq!(Protocol::Resp.reply(malformed), Err(Malformed), "{malformed:?}");
        }
        assert_eq!(Protocol::Line.reply(b"$3\nabc\n"), Err(Malformed));
    }

    #[test]
    fn requests_are_encoded_for_each_protocol() {
        let mut bytes = Vec::new();
        Protocol::Resp.begin_request(&[b"SET", b"k10"], Some(2), &mut bytes);
        bytes.extend_from_slice(b"ab");
        Protocol::Resp.end_set(&mut bytes);
        Protocol::Resp.begin_request(&[b"GET", b"k10"], None, &mut bytes);
        Protocol::Resp.end_set(&mut bytes);
        let expected =
            "*3\r\n$3\r\nSET\r\n$3\r\nk10\r\n$2\r\nab\r\n*2\r\n$3\r\nGET\r\n$3\r\nk10\r\n";
        assert_eq!(String::from_utf8_lossy(&bytes), expected);
        bytes.clear();
        Protocol::Line.begin_request(&[b"SET", b"k10"], Some(2), &mut bytes);
        bytes.extend_from_slice(b"ab");
        Protocol::Line.end_set(&mut bytes);
        Protocol::Line.begin_request(&[b"GET", b"k10"], None, &mut bytes);
        Protocol::Line.end_set(&mut bytes);
        assert_eq!(String::from_utf8_lossy(&bytes), "SET k10 ab\nGET k10\n");
    }

    /// See `src/docs/use/guarantees.md`.
    #[test]
    fn errors_are_classified_by_their_code() {
        assert_eq!(ErrorClass::of(b"NOLEADER no leader"), ErrorClass::Refused);
        assert_eq!(ErrorClass::of(b"CLUSTERDOWN No leader"), ErrorClass::Refused);
        assert_eq!(ErrorClass::of(b"UNKNOWN deadline"), ErrorClass::Unknown);
        assert_eq!(ErrorClass::of(b"ERR unknown command"), ErrorClass::InvalidRequest);
        assert_eq!(ErrorClass::of(b"ERR max number of clients reached"), ErrorClass::Refused);
        assert_eq!(ErrorClass::of(b"NOLEADERS"), ErrorClass::InvalidRequest);
    }
}
