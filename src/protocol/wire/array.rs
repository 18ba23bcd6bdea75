//! Parses a RESP array of bulk strings, such as `*2\r\n$3\r\nGET\r\n$5\r\ncolor\r\n`, which is how
//! Redis clients send a request.
//!
//! [`Array`] is a state machine that consumes the count, then a length and a body for each
//! argument. It does not recurse, and fragmentation does not affect it. A declared count or length
//! reserves no memory: vectors grow only as bytes arrive.
//!
//! An array that exceeds a limit gets TOOBIG as soon as a count or a length shows that. Its lengths
//! say where it ends, so the rest is dropped as it arrives and the connection stays open. Only
//! malformed arrays and absurdly large declared sizes close the connection.

use std::fmt;

use crate::config::limits::{SKIPPED_ARGUMENTS_MAX, SKIPPED_BYTES_MAX};
use crate::kv::bytes::{Bytes, parse_integer};
use crate::protocol::types::{InvalidRequest, Limits};

use super::close::Malformed;

/// Longest line that can hold a count or a length, including CR LF.
const NUMBER_LINE_BYTES_MAX: usize = 32;

/// Longest command name that is kept from a refused request.
const NAME_BYTES_MAX: usize = 32;

/// Decides which limit applies to the length of an argument.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ArgumentKind {
    Key,
    Value,
    /// The result of DUMP. It may hold many values, so only the limit on a request applies.
    Payload,
}

/// The kind of the argument that follows `earlier` in a request of `count` arguments. Both include
/// the command name.
pub type Classify = fn(earlier: &[Bytes], count: usize) -> ArgumentKind;

/// A partly received array.
#[derive(Clone, Debug, Default)]
pub struct Array {
    classify: Option<Classify>,
    expected: Expected,
    /// Arguments not yet complete, including the current one.
    remaining: usize,
    arguments: Vec<Bytes>,
    /// The total length of `arguments`.
    arguments_bytes: usize,
    /// The sum of the declared argument lengths so far.
    declared_bytes: usize,
    consumed_bytes: usize,
    /// Whether the length of the first argument, the command name, has been read.
    has_name: bool,
    /// The exceeded limit. Once it is set, arguments are dropped.
    too_big: Option<String>,
    /// [`Progress::Refused`] has been returned.
    is_reported: bool,
}

/// Which part of an array comes next.
#[derive(Clone, Copy, Debug, Default)]
enum Expected {
    /// `*` and the number of arguments.
    #[default]
    Count,
    /// `$` and the length of an argument.
    Length,
    /// An argument of this length, and CR LF.
    Body(usize),
    /// This many bytes of a dropped argument.
    Skip(usize),
    /// CR LF after a dropped argument.
    SkipEnd,
}

/// The result of feeding bytes to an [`Array`].
pub enum Progress {
    /// More bytes are needed.
    Incomplete,
    /// The array is complete, and has no elements or was refused earlier.
    Empty,
    /// The array is complete.
    Arguments(Vec<Bytes>),
    /// The array exceeds a limit, and may not be complete yet. Carries the command name if that was
    /// short.
    Refused(InvalidRequest, Bytes),
    /// The bytes are not a valid array.
    Malformed(Malformed),
}

impl Array {
    /// An array of which nothing has been received. Without `classify`, all arguments are values.
    /// `arguments` must be empty.
    pub fn new(classify: Option<Classify>, arguments: Vec<Bytes>) -> Array {
        Array { classify, arguments, ..Array::default() }
    }

    /// Consumes as much as possible from the front of `bytes`, and returns the number consumed.
    pub fn consume(&mut self, bytes: &[u8], limits: &Limits) -> (usize, Progress) {
        let mut used = 0;
        loop {
            used += self.consume_ordinary_arguments(&bytes[used..], limits);
            if used > 0 && self.remaining == 0 {
                return (used, self.take_result());
            }
            match self.consume_part(&bytes[used..], limits) {
                Ok(None) => return (used, Progress::Incomplete),
                Ok(Some(part_bytes)) => used += part_bytes,
                Err(malformed) => return (used, Progress::Malformed(malformed)),
            }
            if let Some(refused) = self.take_refusal() {
                return (used, refused);
            }
            if self.remaining == 0 {
                return (used, self.take_result());
            }
        }
    }

    /// Memory that the array holds, in bytes.
    pub fn held_bytes(&self) -> usize {
        // Until it is used, the vector is the parser's spare one, a fixed cost of every connection.
        let places = if self.arguments.is_empty() { 0 } else { self.arguments.capacity() };
        self.arguments_bytes + places * size_of::<Bytes>()
    }

    /// The most that the array will hold when it is complete, judging by its headers so far. The
    /// header of a payload can raise it.
    pub fn held_bytes_max(&self, limits: &Limits) -> usize {
        if self.too_big.is_some() {
            return self.held_bytes();
        }
        let undeclared = self.remaining - usize::from(self.body_bytes().is_some());
        let bytes = undeclared.saturating_mul(limits.value_bytes);
        let bytes = bytes.saturating_add(self.declared_bytes).min(limits.request_bytes);
        bytes + 2 * (self.arguments.len() + self.remaining) * size_of::<Bytes>()
    }

    /// The length of the argument that is being received, including its CR LF.
    pub fn body_bytes(&self) -> Option<usize> {
        if let Expected::Body(length) = self.expected { Some(length + 2) } else { None }
    }

    /// Whether arguments are still to come.
    pub fn has_remainder(&self) -> bool {
        self.remaining > 0
    }

    /// Memory that the request occupies until it is answered, in bytes. 0 if it was dropped.
    pub fn kept_bytes(&self) -> usize {
        if self.too_big.is_some() { 0 } else { self.consumed_bytes }
    }

    /// Reports an exceeded limit once, as soon as the command name is known.
    fn take_refusal(&mut self) -> Option<Progress> {
        let text = self.too_big.as_ref()?;
        if self.is_reported || !self.has_name || self.body_bytes().is_some() {
            return None;
        }
        self.is_reported = true;
        let name = self.arguments.pop().unwrap_or_default();
        Some(Progress::Refused(InvalidRequest::TooBig(text.clone()), name))
    }

    fn take_result(&mut self) -> Progress {
        match self.arguments.is_empty() {
            true => Progress::Empty,
            false => Progress::Arguments(std::mem::take(&mut self.arguments)),
        }
    }

    /// Consumes the next arguments for as long as they are complete, valid and within all limits,
    /// and returns their length in bytes. Everything else is left to `consume_part`.
    fn consume_ordinary_arguments(&mut self, bytes: &[u8], limits: &Limits) -> usize {
        if !matches!(self.expected, Expected::Length) || self.too_big.is_some() {
            return 0;
        }
        let length_max = limits.key_bytes.min(limits.value_bytes);
        let declared_max = limits.request_bytes.min(SKIPPED_BYTES_MAX);
        let mut rest = bytes;
        while self.remaining > 0
            && let Some((argument, after)) = split_short_argument(rest)
            && argument.len() <= length_max
            && self.declared_bytes + argument.len() <= declared_max
        {
            self.arguments.push(Bytes::from(argument));
            self.arguments_bytes += argument.len();
            self.declared_bytes += argument.len();
            self.remaining -= 1;
            self.has_name = true;
            rest = after;
        }
        self.consumed_bytes += bytes.len() - rest.len();
        bytes.len() - rest.len()
    }

    /// Consumes one part and returns its length in bytes, or `None` if it is incomplete.
    fn consume_part(&mut self, bytes: &[u8], limits: &Limits) -> Result<Option<usize>, Malformed> {
        let consumed = match self.expected {
            Expected::Count => self.consume_count(bytes, limits)?,
            Expected::Length => self.consume_length(bytes, limits)?,
            Expected::Body(length) => self.consume_body(bytes, length)?,
            Expected::Skip(length) => self.skip(bytes, length),
            Expected::SkipEnd => match bytes.get(..2) {
                None => None,
                Some(b"\r\n") => {
                    self.next_argument();
                    Some(2)
                }
                Some(_) => return Err(Malformed::End),
            },
        };
        self.consumed_bytes += consumed.unwrap_or(0);
        Ok(consumed)
    }

    fn consume_count(&mut self, bytes: &[u8], limits: &Limits) -> Result<Option<usize>, Malformed> {
        let Some((count, consumed)) =
            number_line(bytes, Malformed::Count, Malformed::CountTooLong)?
        else {
            return Ok(None);
        };
        self.remaining = usize::try_from(count).unwrap_or(0); // a negative count means empty
        if self.remaining > SKIPPED_ARGUMENTS_MAX {
            return Err(Malformed::Count);
        }
        if self.remaining > limits.arguments {
            self.refuse(format_args!("arguments: {count}"), limits.arguments, "arguments");
        }
        self.expected = Expected::Length;
        Ok(Some(consumed))
    }

    fn consume_length(
        &mut self,
        bytes: &[u8],
        limits: &Limits,
    ) -> Result<Option<usize>, Malformed> {
        if let Some(sigil) = bytes.first().filter(|first| **first != b'$') {
            return Err(Malformed::Sigil(if self.may_hold_password() { b'?' } else { *sigil }));
        }
        let Some((length, consumed)) =
            number_line(bytes, Malformed::Length, Malformed::LengthTooLong)?
        else {
            return Ok(None);
        };
        let length = usize::try_from(length).map_err(|_negative| Malformed::Length)?;
        self.declared_bytes = self.declared_bytes.saturating_add(length);
        if self.declared_bytes > SKIPPED_BYTES_MAX {
            return Err(Malformed::Length);
        }
        if length > limits.value_bytes && self.expected_kind() != ArgumentKind::Payload {
            let what = format_args!("bytes of an argument: {length}");
            self.refuse(what, limits.value_bytes, "value_bytes");
        } else if length > limits.key_bytes && self.expected_kind() == ArgumentKind::Key {
            self.refuse(format_args!("bytes of the key: {length}"), limits.key_bytes, "key_bytes");
        } else if self.declared_bytes > limits.request_bytes {
            let bytes = self.declared_bytes;
            let what = format_args!("bytes of the request: {bytes} or more");
            self.refuse(what, limits.request_bytes, "request_bytes");
        }
        // The session needs the command name even if the request is refused.
        let is_name = !self.has_name && length <= NAME_BYTES_MAX;
        self.has_name = true;
        let skips = self.too_big.is_some() && !is_name;
        self.expected = if skips { Expected::Skip(length) } else { Expected::Body(length) };
        Ok(Some(consumed))
    }

    /// If so, an error must not quote even one byte.
    fn may_hold_password(&self) -> bool {
        let names = [b"AUTH".as_slice(), b"HELLO", b"ACL"];
        self.arguments.iter().any(|word| names.iter().any(|name| word.eq_ignore_ascii_case(name)))
    }

    fn expected_kind(&self) -> ArgumentKind {
        let count = self.arguments.len() + self.remaining;
        self.classify.map_or(ArgumentKind::Value, |classify| classify(&self.arguments, count))
    }

    fn consume_body(&mut self, bytes: &[u8], length: usize) -> Result<Option<usize>, Malformed> {
        let Some(end) = bytes.get(length..length + 2) else {
            return Ok(None);
        };
        if end != b"\r\n" {
            return Err(Malformed::End);
        }
        self.arguments.push(Bytes::from(&bytes[..length]));
        self.arguments_bytes += length;
        self.next_argument();
        Ok(Some(length + 2))
    }

    fn skip(&mut self, bytes: &[u8], length: usize) -> Option<usize> {
        if bytes.is_empty() && length > 0 {
            return None;
        }
        let skipped = length.min(bytes.len());
        let rest = length - skipped;
        self.expected = if rest == 0 { Expected::SkipEnd } else { Expected::Skip(rest) };
        Some(skipped)
    }

    fn next_argument(&mut self) {
        self.remaining -= 1;
        self.expected = Expected::Length;
    }

    /// Drops everything but the command name from now on. The first reason is the one reported.
    fn refuse(&mut self, what: fmt::Arguments<'_>, max: usize, setting: &str) {
        self.too_big
            .get_or_insert_with(|| format!("{what}, the limit is {max} (limits.{setting})"));
        self.arguments.truncate(1);
        self.arguments.shrink_to_fit();
        self.arguments.retain(|name| name.len() <= NAME_BYTES_MAX);
        self.arguments_bytes = 0;
    }
}

/// A complete argument whose length has up to three digits, and the bytes after it.
fn split_short_argument(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let digit = |byte: &u8| usize::from(byte - b'0');
    let (length, rest) = match bytes.strip_prefix(b"$")? {
        [a @ b'0'..=b'9', b'\r', b'\n', rest @ ..] => (digit(a), rest),
        [a @ b'1'..=b'9', b @ b'0'..=b'9', b'\r', b'\n', rest @ ..] => {
            (10 * digit(a) + digit(b), rest)
        }
        [a @ b'1'..=b'9', b @ b'0'..=b'9', c @ b'0'..=b'9', b'\r', b'\n', rest @ ..] => {
            (100 * digit(a) + 10 * digit(b) + digit(c), rest)
        }
        _ => return None,
    };
    let (argument, rest) = rest.split_at_checked(length)?;
    Some((argument, rest.strip_prefix(b"\r\n")?))
}

/// The number in `*3\r\n` or `$3\r\n` and the length of that line, or `None` if it is incomplete.
/// Looks only at a fixed prefix, so that fragmentation cannot change the result.
fn number_line(
    bytes: &[u8],
    invalid: Malformed,
    too_long: Malformed,
) -> Result<Option<(i64, usize)>, Malformed> {
    // Most counts and lengths have one digit.
    if let [_, digit @ b'0'..=b'9', b'\r', b'\n', ..] = bytes {
        return Ok(Some((i64::from(digit - b'0'), 4)));
    }
    let head = &bytes[..bytes.len().min(NUMBER_LINE_BYTES_MAX)];
    let Some(line_feed) = head.iter().position(|byte| *byte == b'\n') else {
        let is_too_long = head.len() == NUMBER_LINE_BYTES_MAX;
        return if is_too_long { Err(too_long) } else { Ok(None) };
    };
    let digits = head[1..line_feed].strip_suffix(b"\r").ok_or(invalid)?;
    let number = parse_integer(digits).ok_or(invalid)?;
    Ok(Some((number, line_feed + 1)))
}
