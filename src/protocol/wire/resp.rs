//! Encodes replies in RESP2 and RESP3, the Redis protocols.
//!
//! In both, a value is a type byte, a length or a number, CR LF, and then any contents. RESP3 adds
//! types that RESP2 has to approximate:
//!
//! ```text
//!                   RESP2                 RESP3
//! null              $-1                   _
//! null array        *-1                   _
//! map of 2 pairs    *4 …                  %2 …
//! readable text     $5 hello              =9 txt:hello
//! a change          (refused by FEED)     >4 $4 feed :15 $… key $… value, or _ if deleted
//! ```

use crate::kv::command::Change;
use crate::protocol::types::Reply;

use super::line::encode_error_text;
use super::protocol::Protocol;

/// The version of RESP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Version {
    /// RESP2.
    Two,
    /// RESP3.
    Three,
}

/// Appends the reply to `out`.
pub fn encode(reply: &Reply, version: Version, out: &mut Vec<u8>) {
    match reply {
        Reply::Ok => out.extend_from_slice(b"+OK\r\n"),
        Reply::Text(text) => {
            out.push(b'+');
            out.extend_from_slice(text.as_bytes());
            out.extend_from_slice(b"\r\n");
        }
        Reply::Integer(number) => encode_number(b':', *number, out),
        Reply::Nothing if version == Version::Two => out.extend_from_slice(b"$-1\r\n"),
        Reply::NoList if version == Version::Two => out.extend_from_slice(b"*-1\r\n"),
        Reply::Nothing | Reply::NoList => out.extend_from_slice(b"_\r\n"),
        Reply::Value(value) => encode_bulk(value, out),
        Reply::List(_) | Reply::Map(_) => match version {
            Version::Two => Protocol::Resp2.encode_into(reply, out),
            Version::Three => Protocol::Resp3.encode_into(reply, out),
        },
        Reply::Lines(lines) => encode_lines(lines, "\n", version, out),
        Reply::Info(lines) => encode_lines(lines, "\r\n", version, out),
        Reply::Change(change) => encode_change(change, version, out),
        Reply::Error(error) => {
            out.push(b'-');
            encode_error_text(&error.resp_message(), out);
            out.extend_from_slice(b"\r\n");
        }
    }
}

fn encode_change(change: &Change, version: Version, out: &mut Vec<u8>) {
    let Change { index, key, value } = change;
    encode_number(if version == Version::Three { b'>' } else { b'*' }, 4, out);
    encode_bulk(b"feed", out);
    encode_number(b':', *index, out);
    encode_bulk(key, out);
    match value {
        Some(value) => encode_bulk(value, out),
        None => encode(&Reply::Nothing, version, out),
    }
}

fn encode_lines(lines: &[String], end: &str, version: Version, out: &mut Vec<u8>) {
    let length: usize = lines.iter().map(|line| line.len() + end.len()).sum();
    match version {
        Version::Two => encode_number(b'$', length, out),
        Version::Three => {
            encode_number(b'=', "txt:".len() + length, out);
            out.extend_from_slice(b"txt:");
        }
    }
    for line in lines {
        out.extend_from_slice(line.as_bytes());
        out.extend_from_slice(end.as_bytes());
    }
    out.extend_from_slice(b"\r\n");
}

fn encode_bulk(bytes: &[u8], out: &mut Vec<u8>) {
    encode_number(b'$', bytes.len(), out);
    out.extend_from_slice(bytes);
    out.extend_from_slice(b"\r\n");
}

fn encode_number(sigil: u8, number: impl itoa::Integer, out: &mut Vec<u8>) {
    out.push(sigil);
    out.extend_from_slice(itoa::Buffer::new().format(number).as_bytes());
    out.extend_from_slice(b"\r\n");
}
