//! The cursor with which every command reads its arguments.

use std::ops::Range;

use super::{Failure, Spec};
use crate::kv::bytes::{Bytes, parse_integer};
use crate::kv::cluster::ClusterVersion;
use crate::kv::reply::InvalidRequest;
use crate::kv::request::Action;

/// The result of parsing a command or a part of one. A command on data becomes an action.
pub(crate) type Parsed<T = Action> = Result<T, InvalidRequest>;

/// What parsing accepts. The sizes are settings of the server that accepts a request, so an entry
/// whose commands are parsed when it is applied must carry them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ParseLimits {
    pub(crate) key_bytes: usize,
    pub(crate) value_bytes: usize,
    /// A command may be parsed into a form that needs this version, but no later one.
    pub(crate) cluster_version: ClusterVersion,
}

/// The arguments that a command has not read yet.
#[derive(Clone, Copy)]
pub(crate) struct Arguments<'a> {
    pub(crate) spec: &'static Spec,
    rest: &'a [Bytes],
}

impl ParseLimits {
    pub(crate) fn check_key(self, key: &[u8]) -> Parsed<()> {
        check_length(key.len(), self.key_bytes, "the key", "key_bytes")
    }

    pub(crate) fn check_value(self, value: &[u8]) -> Parsed<()> {
        check_length(value.len(), self.value_bytes, "the value", "value_bytes")
    }

    /// The total length of globs is limited like that of a single glob, because matching is slow
    /// and runs on a thread that may serve many clients.
    pub(crate) fn check_patterns(self, patterns: &[Bytes]) -> Parsed<()> {
        let bytes = patterns.iter().map(|pattern| pattern.len()).sum();
        check_length(bytes, self.key_bytes, "the patterns", "key_bytes")
    }
}

impl<'a> Arguments<'a> {
    /// `words` are the arguments after the name.
    pub(crate) fn new(spec: &'static Spec, words: &'a [Bytes]) -> Arguments<'a> {
        Arguments { spec, rest: words }
    }

    /// The name of the command, in upper case.
    pub(crate) fn command(&self) -> &'static str {
        self.spec.name
    }

    /// The remaining arguments, without consuming them.
    pub(crate) fn rest(&self) -> &'a [Bytes] {
        self.rest
    }

    pub(crate) fn len(&self) -> usize {
        self.rest.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    pub(crate) fn optional(&mut self) -> Option<&'a Bytes> {
        self.rest.split_off_first()
    }

    /// The next argument, or a syntax error.
    pub(crate) fn word(&mut self) -> Parsed<&'a Bytes> {
        self.optional().ok_or_else(|| self.invalid("an argument is missing"))
    }

    /// The next `count` arguments, or a syntax error.
    pub(crate) fn words(&mut self, count: usize) -> Parsed<&'a [Bytes]> {
        self.rest.split_off(..count).ok_or_else(|| self.invalid("an argument is missing"))
    }

    /// Consumes the next argument if it is this keyword.
    pub(crate) fn keyword(&mut self, keyword: &str) -> bool {
        self.rest.first().is_some_and(|word| is(word, keyword)) && self.optional().is_some()
    }

    /// A syntax error unless the next argument is this keyword.
    pub(crate) fn require(&mut self, keyword: &str) -> Parsed<()> {
        let word = self.word()?;
        if is(word, keyword) { Ok(()) } else { Err(self.unexpected(keyword, word)) }
    }

    /// Consumes a subcommand, and returns its name as the row has it.
    pub(crate) fn subcommand(&mut self) -> Parsed<&'static str> {
        let word = self.word()?;
        let found = self.spec.logged_subcommand(word).map(|it| it.name);
        found.ok_or_else(|| self.unexpected("a subcommand", word))
    }

    pub(crate) fn key(&mut self, limits: ParseLimits) -> Parsed<Bytes> {
        self.at_most(limits.key_bytes, "the key", "key_bytes")
    }

    /// The remaining arguments as keys.
    pub(crate) fn keys(&mut self, limits: ParseLimits) -> Parsed<Vec<Bytes>> {
        let keys = self.words(self.len())?;
        keys.iter().try_for_each(|key| limits.check_key(key)).map(|()| keys.to_vec())
    }

    pub(crate) fn value(&mut self, limits: ParseLimits) -> Parsed<Bytes> {
        self.at_most(limits.value_bytes, "the value", "value_bytes")
    }

    /// The next argument, unless it is longer than `setting` allows.
    pub(crate) fn at_most(&mut self, bytes_max: usize, what: &str, setting: &str) -> Parsed<Bytes> {
        let word = self.word()?;
        check_length(word.len(), bytes_max, what, setting)?;
        Ok(word.clone())
    }

    pub(crate) fn integer(&mut self) -> Parsed<i64> {
        parse_integer(self.word()?).ok_or(InvalidRequest::NotInteger)
    }

    /// An unsigned number of at least `min`, such as a log index or a sequence number.
    pub(crate) fn position(&mut self, min: u64) -> Parsed<u64> {
        let number = u64::try_from(self.integer()?).ok();
        number.filter(|number| *number >= min).ok_or(InvalidRequest::NotInteger)
    }

    /// An integer of at least `min`. Anything else gets the error `message`.
    pub(crate) fn count(&mut self, min: usize, message: &str) -> Parsed<usize> {
        let count = parse_integer(self.word()?).and_then(|count| usize::try_from(count).ok());
        count.filter(|count| *count >= min).ok_or_else(|| InvalidRequest::other(message))
    }

    /// Reads one of two keywords, and returns whether it is the second.
    pub(in crate::kv::commands) fn either(
        &mut self,
        [first, second]: [&str; 2],
    ) -> Result<bool, Failure> {
        if self.keyword(first) {
            return Ok(false);
        }
        self.keyword(second).then_some(true).ok_or_else(Failure::syntax)
    }

    /// Reads the rest of LMPOP or ZMPOP: `numkeys key [key ...] end [COUNT n]`. Returns the keys,
    /// whether the end is the second of `ends`, and the count.
    pub(in crate::kv::commands) fn multi_pop(
        mut self,
        ends: [&str; 2],
    ) -> Result<(&'a [Bytes], bool, usize), Failure> {
        let key_count = self.count(1, "numkeys should be greater than 0")?;
        let keys = self.words(key_count)?;
        let is_second = self.either(ends)?;
        let count = match self.keyword("COUNT") {
            true => self.count(1, "count should be greater than 0")?,
            false => 1,
        };
        self.finish()?;
        Ok((keys, is_second, count))
    }

    /// Reads the rest of SPOP or ZPOPMIN, which is a count or nothing.
    pub(in crate::kv::commands) fn pop_count(mut self) -> Result<Option<usize>, Failure> {
        match self.rest {
            [] => Ok(None),
            [_] => Ok(Some(self.count(0, "value is out of range, must be positive")?)),
            _ => Err(Failure::syntax()),
        }
    }

    /// The required argument of the option `name`.
    pub(crate) fn argument_of(&mut self, name: &str) -> Parsed<&'a Bytes> {
        self.optional().ok_or_else(|| self.invalid(&format!("{name} takes an argument")))
    }

    /// The required integer argument of the option `name`.
    pub(crate) fn integer_of(&mut self, name: &str) -> Parsed<i64> {
        parse_integer(self.argument_of(name)?).ok_or(InvalidRequest::NotInteger)
    }

    /// A syntax error unless all arguments have been read.
    pub(crate) fn finish(self) -> Parsed<()> {
        self.rest.first().map_or(Ok(()), |word| Err(self.unexpected("no more arguments", word)))
    }

    /// The error for an unknown option.
    pub(crate) fn unexpected(&self, expected: &str, got: &[u8]) -> InvalidRequest {
        self.invalid(&format!("expected {expected}, got {}", excerpt(got)))
    }

    fn invalid(&self, why: &str) -> InvalidRequest {
        InvalidRequest::Syntax(format!("{}: {why}", self.command()))
    }
}

/// Fails if `bytes` exceeds `max`, the value of `setting`.
pub(crate) fn check_length(bytes: usize, max: usize, what: &str, setting: &str) -> Parsed<()> {
    if bytes > max {
        let text = format!("bytes of {what}: {bytes}, the limit is {max} (limits.{setting})");
        return Err(InvalidRequest::TooBig(text));
    }
    Ok(())
}

/// Case-insensitive comparison with a keyword.
pub(crate) fn is(word: &[u8], keyword: &str) -> bool {
    word.eq_ignore_ascii_case(keyword.as_bytes())
}

/// The positions from `start` to `stop` inclusive among `len`. Negative ones count from the end.
pub(in crate::kv::commands) fn index_range(start: i64, stop: i64, len: usize) -> Range<usize> {
    let from_left = |at: i64| if at < 0 { at.saturating_add_unsigned(len as u64) } else { at };
    let clamp = |at: i64| usize::try_from(at.max(0)).map_or(len, |at| at.min(len));
    let start = clamp(from_left(start));
    let end = clamp(from_left(stop).saturating_add(1));
    if start < end { start..end } else { 0..0 }
}

/// Escapes and truncates a client's bytes for display in an error or a list.
pub fn excerpt(bytes: &[u8]) -> String {
    const EXCERPT_BYTES_MAX: usize = 32;
    let ellipsis = if bytes.len() > EXCERPT_BYTES_MAX { "..." } else { "" };
    format!("{}{ellipsis}", bytes[..bytes.len().min(EXCERPT_BYTES_MAX)].escape_ascii())
}
