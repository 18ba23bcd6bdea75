//! The text of replies in the line protocol, which is meant for netcat.
//!
//! The first character of a line gives its type: `+` text, `-` error, `:` integer, `_` null, `*N` a
//! list of N replies, `>` a change sent by FEED. A value that would be ambiguous or would not fit
//! on one line is quoted, so no stored byte can end a line and forge a second reply (S95).

use core::fmt::NumBuffer;

use crate::kv::store::Change;

use super::text;

/// A request's line ending, which its reply mirrors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LineEnd {
    /// LF, as sent by netcat and shell scripts. A CR in the reply would break a script's `[
    /// "$reply" = "+blue" ]`.
    Lf,
    /// CR LF, as sent by telnet and required by Redis tools.
    CrLf,
}

impl LineEnd {
    /// The bytes of the line ending.
    pub fn bytes(self) -> &'static [u8] {
        match self {
            LineEnd::Lf => b"\n",
            LineEnd::CrLf => b"\r\n",
        }
    }
}

/// Appends an error message. It may quote a client's bytes, so control characters become `?` to
/// keep it on one line.
pub fn encode_error_text(text: &str, out: &mut Vec<u8>) {
    let is_control = |character: char| character.is_control();
    out.extend_from_slice(text.replace(is_control, "?").as_bytes());
}

/// `>15 SET color "dark blue"`: the text after the index could be typed as a command.
pub(super) fn encode_change(change: &Change, out: &mut Vec<u8>) {
    let Change { index, key, value } = change;
    match value {
        Some(value) => encode_feed_line(*index, "SET", &[key, value], out),
        None => encode_feed_line(*index, "DEL", &[key], out),
    }
}

pub(super) fn encode_feed_line(index: u64, word: &str, arguments: &[&[u8]], out: &mut Vec<u8>) {
    out.push(b'>');
    out.extend_from_slice(index.format_into(&mut NumBuffer::new()).as_bytes());
    out.push(b' ');
    out.extend_from_slice(word.as_bytes());
    for argument in arguments {
        out.push(b' ');
        let needs_quotes = |byte: &u8| matches!(byte, b' ' | b'\'');
        if is_plain(argument) && !argument.iter().any(needs_quotes) && !text::needs_quotes(argument)
        {
            out.extend_from_slice(argument);
        } else {
            encode_quoted(argument, out);
        }
    }
}

pub(super) fn encode_text(text: &[u8], out: &mut Vec<u8>) {
    out.push(b'+');
    if is_plain(text) {
        out.extend_from_slice(text);
    } else {
        encode_quoted(text, out);
    }
}

/// Whether the bytes can be printed without quotes.
pub(super) fn is_plain(text: &[u8]) -> bool {
    let Some(first) = text.first() else { return false };
    *first != b'"' && (is_printable_ascii(text) || is_readable(text) && !has_ascii_control(text))
}

/// Avoids an early exit so that the compiler can vectorize the loop.
fn is_printable_ascii(text: &[u8]) -> bool {
    text.iter().fold(true, |all, byte| all & matches!(byte, b' '..=b'~'))
}

fn has_ascii_control(text: &[u8]) -> bool {
    text.iter().any(u8::is_ascii_control)
}

/// Whether this is UTF-8 whose non-ASCII characters can be printed unescaped: none is a line
/// separator or a control character.
pub(super) fn is_readable(text: &[u8]) -> bool {
    let is_control = |character: char| character.is_control() && !character.is_ascii();
    let ends_line = |character| matches!(character, '\u{2028}' | '\u{2029}');
    std::str::from_utf8(text).is_ok_and(|text| {
        text.is_ascii() || !text.contains(|character| is_control(character) || ends_line(character))
    })
}

fn encode_quoted(text: &[u8], out: &mut Vec<u8>) {
    let is_readable = is_readable(text);
    out.push(b'"');
    for byte in text {
        let (sequence, length) = escape(*byte, is_readable);
        out.extend_from_slice(&sequence[..length]);
    }
    out.push(b'"');
}

/// The bytes that stand for `byte` between quotes, and their number.
pub(super) fn escape(byte: u8, is_readable: bool) -> ([u8; 4], usize) {
    let hex = |digit: u8| b"0123456789abcdef"[usize::from(digit)];
    let letter = match byte {
        b'"' | b'\\' => byte,
        b'\n' => b'n',
        b'\r' => b'r',
        b'\t' => b't',
        0 => b'0',
        _ if byte.is_ascii_control() || !is_readable && !byte.is_ascii() => {
            return ([b'\\', b'x', hex(byte >> 4), hex(byte & 15)], 4);
        }
        _ => return ([byte; 4], 1),
    };
    ([b'\\', letter, 0, 0], 2)
}
