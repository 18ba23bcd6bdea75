//! Parses a RESP array of bulk strings, such as `*2\r\n$3\r\nGET\r\n$5\r\ncolor\r\n`, which is how
//! Redis clients send a request.
//!
//! [`Array`] is a state machine that consumes the count, then a length and a body for each
//! argument. It does not recurse, and fragmentation does not affect it. A declared count or length
//! reserves no memory: vectors grow only as bytes arrive.
//!
//! An array that exceeds a limit can be skipped, because its lengths say where it ends. The rest of
//! it is dropped as it arrives, the client gets TOOBIG, and the connection stays open. Only
//! malformed arrays and absurdly large declared sizes close the connection.

use crate::kv::command::{Bytes, parse_integer};
use crate::limits::{SKIPPED_ARGUMENTS_MAX, SKIPPED_BYTES_MAX};
use crate::protocol::types::{InvalidRequest, Limits};

use super::close::Malformed;

/// Longest line that can hold a count or a length, including CR LF.
const NUMBER_LINE_BYTES_MAX: usize = 32;

/// Longest command name that is kept from a refused request.
const NAME_BYTES_MAX: usize = 32;

/// A partly received array.
#[derive(Clone, Debug, Default)]
pub struct Array {
    expected: Expected,
    /// Arguments not yet complete, including the current one.
    remaining: usize,
    arguments: Vec<Bytes>,
    /// The sum of the declared argument lengths so far.
    declared_bytes: usize,
    consumed_bytes: usize,
    /// Whether the length of the first argument, the command name, has been read.
    has_name: bool,
    /// The exceeded limit. Once it is set, arguments are dropped.
    too_big: Option<String>,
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
    /// The array has no elements.
    Empty,
    /// The array is complete.
    Arguments(Vec<Bytes>),
    /// The array is complete but exceeded a limit. Carries the command name if that was short.
    Refused(InvalidRequest, Bytes),
    /// The bytes are not a valid array.
    Malformed(Malformed),
}

impl Array {
    /// Consumes as much as possible from the front of `bytes`, and returns the number consumed.
    pub fn consume(&mut self, bytes: &[u8], limits: &Limits) -> (usize, Progress) {
        let mut used = 0;
        loop {
            match self.consume_part(&bytes[used..], limits) {
                Ok(None) => return (used, Progress::Incomplete),
                Ok(Some(part_bytes)) => used += part_bytes,
                Err(malformed) => return (used, Progress::Malformed(malformed)),
            }
            if self.remaining == 0 {
                return (used, self.take_result());
            }
        }
    }

    /// Memory that the array holds, in bytes.
    pub fn held_bytes(&self) -> usize {
        let bodies: usize = self.arguments.iter().map(|argument| argument.len()).sum();
        bodies + self.arguments.capacity() * size_of::<Bytes>()
    }

    /// Memory that the request occupies until it is answered, in bytes. 0 if it was dropped.
    pub fn kept_bytes(&self) -> usize {
        if self.too_big.is_some() { 0 } else { self.consumed_bytes }
    }

    fn take_result(&mut self) -> Progress {
        match &self.too_big {
            Some(text) => {
                let name = self.arguments.pop().unwrap_or_default();
                Progress::Refused(InvalidRequest::TooBig(text.clone()), name)
            }
            None if self.arguments.is_empty() => Progress::Empty,
            None => Progress::Arguments(std::mem::take(&mut self.arguments)),
        }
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
            self.refuse(format!("arguments: {count}, the limit is {}", limits.arguments));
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
            return Err(Malformed::Sigil(*sigil));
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
        if length > limits.value_bytes {
            let max = limits.value_bytes;
            self.refuse(format!("bytes of an argument: {length}, the limit is {max}"));
        } else if self.declared_bytes > limits.request_bytes {
            let (bytes, max) = (self.declared_bytes, limits.request_bytes);
            self.refuse(format!("bytes of the request: {bytes} or more, the limit is {max}"));
        }
        // The session needs the command name even if the request is refused.
        let is_name = !self.has_name && length <= NAME_BYTES_MAX;
        self.has_name = true;
        let skips = self.too_big.is_some() && !is_name;
        self.expected = if skips { Expected::Skip(length) } else { Expected::Body(length) };
        Ok(Some(consumed))
    }

    fn consume_body(&mut self, bytes: &[u8], length: usize) -> Result<Option<usize>, Malformed> {
        let Some(end) = bytes.get(length..length + 2) else {
            return Ok(None);
        };
        if end != b"\r\n" {
            return Err(Malformed::End);
        }
        self.arguments.push(Bytes::from(&bytes[..length]));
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
    fn refuse(&mut self, why: String) {
        self.too_big.get_or_insert(why);
        self.arguments.truncate(1);
        self.arguments.shrink_to_fit();
        self.arguments.retain(|name| name.len() <= NAME_BYTES_MAX);
    }
}

/// The number in `*3\r\n` or `$3\r\n` and the length of that line, or `None` if it is incomplete.
/// Looks only at a fixed prefix, so that fragmentation cannot change the result.
fn number_line(
    bytes: &[u8],
    invalid: Malformed,
    too_long: Malformed,
) -> Result<Option<(i64, usize)>, Malformed> {
    let head = &bytes[..bytes.len().min(NUMBER_LINE_BYTES_MAX)];
    let Some(line_feed) = head.iter().position(|byte| *byte == b'\n') else {
        let is_too_long = head.len() == NUMBER_LINE_BYTES_MAX;
        return if is_too_long { Err(too_long) } else { Ok(None) };
    };
    let digits = head[1..line_feed].strip_suffix(b"\r").ok_or(invalid)?;
    let number = parse_integer(digits).ok_or(invalid)?;
    Ok(Some((number, line_feed + 1)))
}
