//! Splits a connection's byte stream into requests, and each request into arguments.
//!
//! The caller pushes the bytes it has read and pulls requests until there are none left. The result
//! depends only on the bytes, never on how the network fragmented them, and only complete requests
//! are accepted. The parser buffers at most one request plus the bytes that arrived with it. It
//! allocates nothing for lengths that a client merely declares (S88).
//!
//! The first byte determines the framing: `*` starts a RESP array (see `array`), and any other
//! byte starts a line (see `quoting` and `text`). Another RESP type ends the input, because the
//! next line could be a value, unless a person has evidently pasted a reply or a prompt.

use std::fmt;

use memchr::memchr;

use crate::kv::bytes::Bytes;
use crate::protocol::types::{InvalidRequest, Limits};

use super::array::{Array, Classify, Progress};
use super::close::CloseReason;
use super::line::LineEnd;
use super::quoting::{self, QuotingError};
use super::text::{self, BYTE_ORDER_MARK, Line};

/// Buffer capacity that an idle parser keeps. A connection that once sent a huge request must not
/// hold on to that memory.
const IDLE_BYTES_MAX: usize = 512;

/// The most arguments for which the vector of the last request is kept.
const SPARE_ARGUMENTS_MAX: usize = 8;

/// An incremental request parser.
#[derive(Clone)]
pub struct Parser {
    limits: Limits,
    /// Why `limits` are lower than usual, if they are.
    restriction: Option<&'static str>,
    classify: Option<Classify>,
    buffer: Vec<u8>,
    /// Offset in `buffer` of the next request, or of the next part of an array.
    start: usize,
    /// `buffer` has no line feed between `start` and this offset. Without it, a long line that
    /// arrives byte by byte would take quadratic time.
    searched: usize,
    /// The partly received array, if any.
    array: Option<Array>,
    /// An empty vector for the arguments of the next array, which saves an allocation.
    spare: Vec<Bytes>,
    /// No further request may be executed.
    closed: bool,
    /// `buffer` belongs to the caller and must be returned.
    is_lent: bool,
    /// The cause of a line that is too long has been reported, and the close comes next.
    has_explained: bool,
    has_seen_array: bool,
    /// How many more lines belong to a pasted `*N`. They must look like replies too, or else the
    /// count was the start of a malformed RESP request, whose values must not run as commands.
    pasted_lines_due: usize,
}

/// One result of the parser.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Decoded {
    /// What was decoded.
    pub what: DecodedKind,
    /// How the request was framed.
    pub form: Framing,
    /// The bytes of the request that are retained in memory.
    pub bytes: usize,
}

/// A request, an invalid request, or the end of the input.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum DecodedKind {
    /// A request's arguments. The first is the command name and is always present.
    Arguments(Vec<Bytes>),
    /// An invalid request: it cannot be split into arguments, or is too large.
    Wrong {
        /// The error.
        wrong: InvalidRequest,
        /// The command name, if known.
        word: Bytes,
    },
    /// The end of the input.
    Close(CloseReason),
}

/// The two ways to frame a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Framing {
    /// A line with this line ending.
    Line(LineEnd),
    /// A RESP array.
    Array,
}

/// The input that is not a complete request yet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct InputBuffer {
    pub unparsed_bytes: usize,
    pub free_bytes: usize,
    /// The complete arguments of an incomplete request.
    pub arguments_bytes: usize,
}

impl Parser {
    /// Creates a parser with an empty buffer.
    pub fn new(limits: Limits) -> Parser {
        Parser {
            limits,
            restriction: None,
            classify: None,
            buffer: Vec::new(),
            start: 0,
            searched: 0,
            array: None,
            spare: Vec::new(),
            closed: false,
            is_lent: false,
            has_explained: false,
            has_seen_array: false,
            pasted_lines_due: 0,
        }
    }

    /// Makes the parser apply to each argument of an array the limit for its kind.
    pub(crate) fn classifying(self, classify: Classify) -> Parser {
        Parser { classify: Some(classify), ..self }
    }

    /// Replaces the limits. They apply from the next line, or the next header of an array. A line
    /// that exceeds them is refused with `restriction`, if any, before the input is closed.
    pub(crate) fn set_limits(&mut self, limits: Limits, restriction: Option<&'static str>) {
        self.limits = limits;
        self.restriction = restriction;
    }

    /// Appends received bytes. Call `decode_next` until it returns `None` before pushing again.
    pub fn push(&mut self, bytes: &[u8]) {
        if self.closed {
            return;
        }
        if bytes.is_empty() {
            return;
        }
        self.drop_consumed();
        // Doubling must not take the buffer far beyond the end of a long argument.
        if let Some(body_bytes) = self.array.as_ref().and_then(Array::body_bytes)
            && self.buffer.len() + bytes.len() > self.buffer.capacity()
        {
            let capacity = body_bytes.min(2 * self.buffer.capacity());
            self.buffer.reserve_exact(capacity.saturating_sub(self.buffer.len()).max(bytes.len()));
        }
        self.buffer.extend_from_slice(bytes);
    }

    /// Like `push`, but parses in place by borrowing the caller's buffer, unless an earlier request
    /// is incomplete. Call `reclaim_buffer` after `decode_next`.
    ///
    /// With many busy clients, cache misses cost more than parsing. This lets all connections share
    /// one receive buffer, which stays in the CPU cache.
    pub fn lend_buffer(&mut self, received: &mut Vec<u8>) {
        if self.closed || self.start < self.buffer.len() {
            return self.push(received);
        }
        self.shrink_if_idle(); // an earlier request may have been huge
        std::mem::swap(&mut self.buffer, received);
        self.is_lent = true;
    }

    /// Returns the lent buffer, emptied, after copying out the bytes that are not yet decoded.
    pub fn reclaim_buffer(&mut self, lent: &mut Vec<u8>) {
        if std::mem::take(&mut self.is_lent) {
            std::mem::swap(&mut self.buffer, lent);
            self.buffer.clear();
            self.buffer.extend_from_slice(&lent[self.start..]);
            self.searched = self.searched.saturating_sub(self.start);
            self.start = 0;
        }
        if self.buffer.capacity() > IDLE_BYTES_MAX.max(2 * self.unparsed_bytes()) {
            self.drop_consumed();
            self.buffer.shrink_to(IDLE_BYTES_MAX);
        }
        lent.clear();
    }

    /// The next result, or `None` until more bytes are pushed. Skips blank lines, comments, byte
    /// order marks and empty arrays.
    // Not an iterator: `None` does not mean the end.
    pub(crate) fn decode_next(&mut self) -> Option<Decoded> {
        while !self.closed {
            let Some(first) = self.buffer.get(self.start) else {
                self.shrink_if_idle();
                return None;
            };
            let mut lines_due = 0;
            if self.array.is_none() {
                if self.buffer[self.start..].starts_with(BYTE_ORDER_MARK) {
                    self.start += BYTE_ORDER_MARK.len();
                    continue;
                }
                let start = match self.has_seen_array {
                    true => Start::Request,
                    false => Start::of(&self.buffer[self.start..])?,
                };
                match start {
                    Start::Reply { lines } => {
                        lines_due = self.pasted_lines_due.saturating_sub(1).saturating_add(lines)
                    }
                    _ if self.pasted_lines_due > 0 => {
                        return Some(self.close(CloseReason::RespSigil, Framing::Array));
                    }
                    _ => {}
                }
                let is_pasted = start != Start::Request;
                if !is_pasted && let Some((reason, form)) = reject_first_byte(*first) {
                    return Some(self.close(reason, form));
                }
                if !is_pasted && *first == b'*' {
                    self.has_seen_array = true;
                    self.array = Some(Array::new(self.classify, std::mem::take(&mut self.spare)));
                }
            }
            let progress = match &mut self.array {
                Some(_) => self.next_array(),
                None => self.next_line(),
            };
            match progress {
                Attempt::Decoded(decoded) => {
                    self.pasted_lines_due = lines_due;
                    return Some(decoded);
                }
                Attempt::Skipped => continue,
                Attempt::Incomplete => return None,
            }
        }
        None
    }

    /// Takes back the arguments of the last request, once the caller is done with them.
    pub(crate) fn recycle(&mut self, mut arguments: Vec<Bytes>) {
        if arguments.capacity() <= SPARE_ARGUMENTS_MAX {
            arguments.clear();
            self.spare = arguments;
        }
    }

    /// Signals the end of the input. Call it after `decode_next` has returned `None`.
    pub(crate) fn end_input(&mut self) -> Option<Decoded> {
        let is_array = self.array.is_some() || self.buffer.get(self.start) == Some(&b'*');
        let form = if is_array { Framing::Array } else { Framing::Line(LineEnd::Lf) };
        if self.partial_line().is_some_and(|line| matches!(text::classify(line), Line::Comment)) {
            self.stop();
        }
        self.has_partial_request().then(|| self.close(CloseReason::Unterminated, form))
    }

    /// An error that says why the last line has no ending, if the format of the input explains it.
    pub(crate) fn explain_partial_line(&self) -> Option<Decoded> {
        let cause = text::missing_line_end(self.partial_line()?)?;
        Some(refuse_line(cause, Framing::Line(LineEnd::Lf)))
    }

    fn partial_line(&self) -> Option<&[u8]> {
        (self.has_partial_request() && self.array.is_none()).then(|| &self.buffer[self.start..])
    }

    /// Whether a request is partly received. The caller puts a deadline on such a request.
    pub fn has_partial_request(&self) -> bool {
        !self.closed && (self.array.is_some() || self.start < self.buffer.len())
    }

    /// Whether the input has ended. Later bytes are ignored.
    pub fn is_closed(&self) -> bool {
        self.closed
    }

    /// The memory that the parser holds, in bytes.
    pub fn held_bytes(&self) -> usize {
        let buffer_bytes =
            if self.is_lent { self.unparsed_bytes() } else { self.buffer.capacity() };
        buffer_bytes + self.array.as_ref().map_or(0, Array::held_bytes)
    }

    pub(crate) fn input_buffer(&self) -> InputBuffer {
        InputBuffer {
            unparsed_bytes: self.unparsed_bytes(),
            free_bytes: self.buffer.capacity() - self.buffer.len(),
            arguments_bytes: self.array.as_ref().map_or(0, Array::held_bytes),
        }
    }

    /// The most that the partly received request will hold when it is complete, or 0 if it holds no
    /// more than `small_bytes` so far.
    pub(crate) fn peak_bytes(&self, small_bytes: usize) -> usize {
        let (held_bytes, peak_bytes) = match &self.array {
            Some(array) => {
                let body_bytes = array.body_bytes().unwrap_or(0).min(self.unparsed_bytes());
                (array.held_bytes() + body_bytes, array.held_bytes_max(&self.limits))
            }
            None => (self.searched.saturating_sub(self.start), 2 * self.limits.line_bytes),
        };
        if held_bytes > small_bytes { peak_bytes } else { 0 }
    }

    /// The size of the partly received request, up to the end of its current argument.
    pub(crate) fn announced_bytes(&self) -> usize {
        match &self.array {
            Some(array) => array.held_bytes() + array.body_bytes().unwrap_or(0),
            None => self.searched.saturating_sub(self.start),
        }
    }

    /// Ends the input: drops the buffered bytes and ignores later ones.
    pub fn stop(&mut self) {
        self.closed = true;
        self.buffer = Vec::new();
        self.start = 0;
        self.searched = 0;
        self.array = None;
    }

    fn unparsed_bytes(&self) -> usize {
        self.buffer.len() - self.start
    }

    fn drop_consumed(&mut self) {
        self.buffer.drain(..self.start);
        self.searched = self.searched.saturating_sub(self.start);
        self.start = 0;
    }

    fn next_array(&mut self) -> Attempt {
        let array = self.array.as_mut().expect("the caller checked for an array");
        let (used, progress) = array.consume(&self.buffer[self.start..], &self.limits);
        self.start += used;
        let what = match progress {
            Progress::Incomplete => {
                self.shrink_if_idle();
                return Attempt::Incomplete;
            }
            Progress::Malformed(what) => {
                let reason = CloseReason::Malformed(what);
                return Attempt::Decoded(self.close(reason, Framing::Array));
            }
            Progress::Empty => {
                self.array = None;
                return Attempt::Skipped;
            }
            Progress::Arguments(arguments) => DecodedKind::Arguments(arguments),
            // The settings are not what limits a client before it has authenticated.
            Progress::Refused(InvalidRequest::TooBig(text), word) if self.restriction.is_some() => {
                let limit = text.split_once(" (limits.").map_or(&*text, |(limit, _)| limit);
                let wrong = InvalidRequest::TooBig(format!("{limit} before AUTH"));
                DecodedKind::Wrong { wrong, word }
            }
            Progress::Refused(wrong, word) => DecodedKind::Wrong { wrong, word },
        };
        let bytes = array.kept_bytes();
        if !array.has_remainder() {
            self.array = None;
        }
        Attempt::Decoded(Decoded { what, form: Framing::Array, bytes })
    }

    fn next_line(&mut self) -> Attempt {
        let Some(line_feed) = self.line_feed() else {
            return if self.is_too_long() { self.line_too_long() } else { Attempt::Incomplete };
        };
        let begin = self.start;
        let (line, end) = match self.buffer[begin..line_feed].strip_suffix(b"\r") {
            Some(line) => (line, LineEnd::CrLf),
            None => (&self.buffer[begin..line_feed], LineEnd::Lf),
        };
        if line.len() > self.limits.line_bytes {
            return self.line_too_long();
        }
        let form = Framing::Line(end);
        let kind = text::classify(line);
        let line =
            if let Line::Command { indent_bytes } = kind { &line[indent_bytes..] } else { line };
        let what = match (detect_http(line), kind) {
            (Some(reason), _) => return Attempt::Decoded(self.close(reason, form)),
            (None, Line::Command { .. }) => split_line(line, self.limits.arguments),
            (None, Line::Comment) => None,
            (None, Line::Refused(cause)) => Some(DecodedKind::Wrong {
                wrong: InvalidRequest::Other(cause),
                word: first_word(line),
            }),
        };
        self.start = line_feed + 1;
        self.searched = self.start;
        match what {
            None => Attempt::Skipped,
            Some(what) => Attempt::Decoded(Decoded { what, form, bytes: line_feed + 1 - begin }),
        }
    }

    fn line_feed(&mut self) -> Option<usize> {
        self.searched = self.searched.max(self.start);
        let found = memchr(b'\n', &self.buffer[self.searched..]);
        let line_feed = found.map(|distance| self.searched + distance);
        self.searched = line_feed.unwrap_or(self.buffer.len());
        line_feed
    }

    /// Whether an unterminated line already exceeds the limit. A trailing CR does not count,
    /// because it may belong to the line ending.
    fn is_too_long(&self) -> bool {
        let line = &self.buffer[self.start..];
        line.strip_suffix(b"\r").unwrap_or(line).len() > self.limits.line_bytes
    }

    /// The request's line ending may be unknown, so the error uses CR LF, which all clients accept.
    fn line_too_long(&mut self) -> Attempt {
        let form = Framing::Line(LineEnd::CrLf);
        // Only this much of the line is certain to have arrived.
        let line = &self.buffer[self.start..][..self.limits.line_bytes];
        if !std::mem::replace(&mut self.has_explained, true)
            && let Some(cause) = text::missing_line_end(line).or(self.restriction)
        {
            return Attempt::Decoded(refuse_line(cause, form));
        }
        let reason = CloseReason::LineTooLong { bytes_max: self.limits.line_bytes };
        Attempt::Decoded(self.close(reason, form))
    }

    fn close(&mut self, reason: CloseReason, form: Framing) -> Decoded {
        self.stop();
        Decoded { what: DecodedKind::Close(reason), form, bytes: 0 }
    }

    /// Shrinks the buffer if all received bytes have been consumed.
    fn shrink_if_idle(&mut self) {
        if self.start == self.buffer.len() {
            self.buffer.clear();
            if !self.is_lent {
                self.buffer.shrink_to(IDLE_BYTES_MAX);
            }
            self.start = 0;
            self.searched = 0;
        }
    }
}

/// Hides the input, which may hold a password.
impl fmt::Debug for Parser {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = formatter.debug_struct("Parser");
        fields.field("held_bytes", &self.held_bytes()).field("closed", &self.closed);
        fields.finish_non_exhaustive()
    }
}

enum Attempt {
    Decoded(Decoded),
    /// A blank line, a comment or an empty array was skipped.
    Skipped,
    Incomplete,
}

/// What a line begins with, on a connection that has not spoken RESP.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Start {
    Request,
    /// A shell's prompt.
    Prompt,
    /// A reply of the line protocol, to which this many further lines belong.
    Reply {
        lines: usize,
    },
}

impl Start {
    /// `None` until enough has arrived. In RESP, `$` is followed by a number, and a count by CR LF.
    fn of(input: &[u8]) -> Option<Start> {
        const COUNT_DIGITS_MAX: usize = 6;
        Some(match input {
            [b'+' | b':' | b'_', ..] => Start::Reply { lines: 0 },
            [b'-', rest @ ..] if rest.first()?.is_ascii_uppercase() => Start::Reply { lines: 0 },
            [b'$', rest @ ..] if !matches!(rest.first()?, b'0'..=b'9' | b'-') => Start::Prompt,
            [b'*', rest @ ..] => {
                let digits =
                    rest.iter().take(COUNT_DIGITS_MAX).take_while(|it| it.is_ascii_digit());
                let lines = digits.clone().fold(0, |sum, it| 10 * sum + usize::from(it - b'0'));
                match rest.get(digits.count())? {
                    b'\n' => Start::Reply { lines },
                    _ => Start::Request,
                }
            }
            _ => Start::Request,
        })
    }
}

/// Rejects a first byte that cannot start a request: other RESP types, or a TLS handshake.
fn reject_first_byte(first: u8) -> Option<(CloseReason, Framing)> {
    match first {
        b'$' | b':' | b'+' | b'-' => Some((CloseReason::RespSigil, Framing::Array)),
        0x16 => Some((CloseReason::Tls, Framing::Array)),
        _ => None,
    }
}

/// Splits a complete line into arguments. `None` if it is blank.
fn split_line(line: &[u8], arguments_max: usize) -> Option<DecodedKind> {
    match quoting::split(line, arguments_max) {
        Ok(arguments) if arguments.is_empty() => None,
        Ok(arguments) => Some(DecodedKind::Arguments(arguments)),
        Err(error @ QuotingError::TooMany { .. }) => Some(DecodedKind::Wrong {
            wrong: InvalidRequest::TooBig(error.to_string()),
            word: first_word(line),
        }),
        Err(error) => Some(DecodedKind::Wrong {
            wrong: InvalidRequest::Other(error.to_string()),
            word: first_word(line),
        }),
    }
}

fn refuse_line(cause: &str, form: Framing) -> Decoded {
    let wrong = InvalidRequest::other(cause);
    Decoded { what: DecodedKind::Wrong { wrong, word: Bytes::default() }, form, bytes: 0 }
}

fn first_word(line: &[u8]) -> Bytes {
    let is_blank = |byte: &u8| matches!(byte, b' ' | b'\t');
    let word = line.split(is_blank).find(|word| !word.is_empty());
    Bytes::from(word.unwrap_or_default())
}

/// Detects HTTP. A web page can make a browser POST a body full of commands to this port, so the
/// first line of such a request must close the connection.
fn detect_http(line: &[u8]) -> Option<CloseReason> {
    let is_blank = |byte: &u8| matches!(byte, b' ' | b'\t');
    let words = || line.split(is_blank).filter(|word| !word.is_empty());
    let first = words().next()?;
    let methods: [&[u8]; 6] = [b"GET", b"HEAD", b"POST", b"PUT", b"DELETE", b"OPTIONS"];
    let is_post = first.eq_ignore_ascii_case(b"POST");
    if is_post || methods.contains(&first) {
        // GET is also a command. Checking the last word first rules out most lines cheaply.
        let last = line.rsplit(is_blank).find(|word| !word.is_empty());
        if last.is_some_and(|version| version.starts_with(b"HTTP/1.")) && words().count() == 3 {
            return Some(CloseReason::Http);
        }
    }
    let is_host = first.get(..5).is_some_and(|word| word.eq_ignore_ascii_case(b"Host:"));
    (is_post || is_host).then_some(CloseReason::CrossProtocol)
}
