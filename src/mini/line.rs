//! The line protocol. It has nothing to do with Raft, so a first reading can skip this file.
//!
//! A request is one line of words. The first character of a reply gives its type: `+` text, `:`
//! integer, `_` nil, `-` error, and `*N` for "N lines follow".

use std::io::{self, BufRead, Read};

const LINE_BYTES_MAX: usize = 1 << 20;
const WORDS_MAX: usize = 1024;

/// A command's name, or one of its arguments: immutable bytes that are cheap to clone. `into` makes
/// one from a `&str`, a `String` or a `Vec<u8>`.
pub type Word = byteview::ByteView;

pub(crate) struct Line {
    /// The words, or the error to reply with. A blank line or a comment has no words.
    pub words: Result<Vec<Word>, Reply>,
    /// LF or CR LF. The reply uses the same.
    pub ending: &'static str,
    /// Whether to close the connection after the reply.
    pub is_last: bool,
}

/// Reads one line. A line without a line feed may have been cut short, so it is never returned.
pub(crate) fn read(reader: &mut impl BufRead) -> io::Result<Option<Line>> {
    let mut bytes = Vec::new();
    reader.take(LINE_BYTES_MAX as u64).read_until(b'\n', &mut bytes)?;
    let ending = if bytes.ends_with(b"\r\n") { "\r\n" } else { "\n" };
    let Some(text) = bytes.strip_suffix(ending.as_bytes()) else {
        if bytes.len() < LINE_BYTES_MAX {
            return Ok(None);
        }
        reader.skip_until(b'\n')?;
        let error = Reply::error("TOOBIG", "a line is limited to 1 MiB; nothing was executed");
        return Ok(Some(Line { words: Err(error), ending, is_last: false }));
    };
    let text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text).trim_ascii_start();
    // A Redis client or a web browser sends data on later lines, which must not run as commands.
    let is_last = [&b"*"[..], b"POST ", b"Host:"].iter().any(|start| text.starts_with(start));
    let words = match text.first() {
        _ if is_last => Err("the small server speaks only lines of text; use netcat"),
        Some(b'#') => Ok(Vec::new()),
        _ => split(text),
    };
    Ok(Some(Line { words: words.map_err(|text| Reply::error("ERR", text)), ending, is_last }))
}

fn split(mut text: &[u8]) -> Result<Vec<Word>, &'static str> {
    let mut words = Vec::new();
    while let Some(first) = text.first() {
        let (word, rest) = if matches!(first, b'"' | b'\'') {
            unquote(*first, &text[1..])?
        } else {
            let end = text.iter().position(u8::is_ascii_whitespace).unwrap_or(text.len());
            (text[..end].to_vec(), &text[end..])
        };
        if rest.first().is_some_and(|next| !next.is_ascii_whitespace()) {
            return Err("a closing quote must be followed by a space");
        }
        if words.len() == WORDS_MAX {
            return Err("a line is limited to 1024 words");
        }
        words.push(word.into());
        text = rest.trim_ascii_start();
    }
    Ok(words)
}

/// Each letter that may follow a backslash in double quotes, with the byte that it stands for.
const ESCAPES: [(u8, u8); 6] =
    [(b'"', b'"'), (b'\\', b'\\'), (b'n', b'\n'), (b'r', b'\r'), (b't', b'\t'), (b'0', 0)];

/// Returns the word up to the closing `quote`, and the text after it.
fn unquote(quote: u8, mut text: &[u8]) -> Result<(Vec<u8>, &[u8]), &'static str> {
    let mut word = Vec::new();
    loop {
        let (byte, rest) = match text {
            [] => return Err("a quote is not closed"),
            [byte, rest @ ..] if *byte == quote => return Ok((word, rest)),
            [b'\\', b'x', high, low, rest @ ..] if quote == b'"' => {
                let digit = |byte: &u8| char::from(*byte).to_digit(16);
                (digit(high).zip(digit(low)).map(|(high, low)| (high * 16 + low) as u8), rest)
            }
            [b'\\', letter, rest @ ..] if quote == b'"' => {
                (ESCAPES.iter().find(|escape| escape.0 == *letter).map(|escape| escape.1), rest)
            }
            [b'\\', b'\'', rest @ ..] => (Some(b'\''), rest),
            [byte, rest @ ..] => (Some(*byte), rest),
        };
        word.push(byte.ok_or(r#"unknown escape; use \" \\ \n \r \t \0 or \xHH"#)?);
        text = rest;
    }
}

/// The reply to one request.
pub enum Reply {
    /// Any bytes. They are quoted unless they are plain text.
    Text(Word),
    /// A number.
    Integer(i64),
    /// No value.
    Nil,
    /// Not quoted, so a line must not contain a client's bytes.
    Lines(Vec<String>),
    /// The request has failed.
    Error {
        /// One word in upper case, which says what happened to the request; see `client.rs`.
        code: &'static str,
        /// The explanation. It is not quoted either.
        text: String,
    },
}

impl Reply {
    /// A [`Reply::Error`].
    pub fn error(code: &'static str, text: impl Into<String>) -> Reply {
        Reply::Error { code, text: text.into() }
    }

    pub(crate) fn encode(&self, ending: &str) -> Vec<u8> {
        let text = match self {
            Reply::Text(value) => format!("+{}", quote_if_needed(value)),
            Reply::Integer(number) => format!(":{number}"),
            Reply::Nil => "_".to_owned(),
            Reply::Lines(lines) => {
                let count = format!("*{}", lines.len());
                lines.iter().fold(count, |text, line| format!("{text}{ending}+{line}"))
            }
            Reply::Error { code, text } => format!("-{code} {text}"),
        };
        (text + ending).into_bytes()
    }
}

/// Quotes a value that is not plain text, so that no value can end a line and forge a second reply.
fn quote_if_needed(value: &[u8]) -> String {
    let is_hidden = |c: char| !c.is_ascii() && (c.is_control() || "\u{2028}\u{2029}".contains(c));
    let readable = str::from_utf8(value).ok().filter(|text| !text.contains(is_hidden));
    if let Some(text) = readable
        && !(text.is_empty() || text.starts_with('"') || text.contains(char::is_control))
    {
        return text.to_owned();
    }
    let mut quoted = Vec::new();
    for &byte in value {
        match ESCAPES.iter().find(|escape| escape.1 == byte) {
            Some(&(letter, _)) => quoted.extend([b'\\', letter]),
            None if byte.is_ascii_control() || (readable.is_none() && !byte.is_ascii()) => {
                quoted.extend(format!("\\x{byte:02x}").bytes());
            }
            None => quoted.push(byte),
        }
    }
    format!("\"{}\"", String::from_utf8_lossy(&quoted))
}
