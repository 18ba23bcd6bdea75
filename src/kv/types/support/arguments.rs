//! A cursor over the arguments of a call.

use std::ops::Range;

use super::Failure;
use crate::kv::command::{Bytes, Call, parse_integer};

/// The arguments that a command has not read yet.
#[derive(Clone, Copy)]
pub(in crate::kv) struct Arguments<'a> {
    /// The name of the command, in upper case.
    pub(in crate::kv::types) command: &'static str,
    rest: &'a [Bytes],
}

impl<'a> Arguments<'a> {
    pub(in crate::kv::types) fn new(call: &'a Call) -> Arguments<'a> {
        Arguments { command: call.name(), rest: call.arguments() }
    }

    /// The remaining arguments, without consuming them.
    pub(in crate::kv::types) fn rest(&self) -> &'a [Bytes] {
        self.rest
    }

    /// The next argument, if there is one.
    pub(in crate::kv::types) fn optional(&mut self) -> Option<&'a Bytes> {
        self.rest.split_off_first()
    }

    /// The next argument, or a syntax error.
    pub(in crate::kv::types) fn word(&mut self) -> Result<&'a Bytes, Failure> {
        self.optional().ok_or_else(Failure::syntax)
    }

    /// The next `count` arguments, or a syntax error.
    pub(in crate::kv::types) fn words(&mut self, count: usize) -> Result<&'a [Bytes], Failure> {
        self.rest.split_off(..count).ok_or_else(Failure::syntax)
    }

    /// Consumes the next argument if it is this keyword.
    pub(in crate::kv::types) fn keyword(&mut self, keyword: &str) -> bool {
        self.rest.first().is_some_and(|word| is(word, keyword)) && self.optional().is_some()
    }

    pub(in crate::kv::types) fn integer(&mut self) -> Result<i64, Failure> {
        parse_integer(self.word()?).ok_or_else(Failure::not_integer)
    }

    /// An integer of at least `min`. Anything else gets the error `message`.
    pub(in crate::kv::types) fn count(
        &mut self,
        min: usize,
        message: &str,
    ) -> Result<usize, Failure> {
        let count = parse_integer(self.word()?).and_then(|count| usize::try_from(count).ok());
        count.filter(|count| *count >= min).ok_or_else(|| Failure::new(message))
    }

    /// A syntax error unless all arguments have been read.
    pub(in crate::kv::types) fn finish(self) -> Result<(), Failure> {
        if self.rest.is_empty() { Ok(()) } else { Err(Failure::syntax()) }
    }
}

/// Case-insensitive comparison with a keyword.
pub(in crate::kv::types) fn is(word: &[u8], keyword: &str) -> bool {
    word.eq_ignore_ascii_case(keyword.as_bytes())
}

/// The positions from `start` to `stop` inclusive among `len`. Negative ones count from the end.
pub(in crate::kv::types) fn index_range(start: i64, stop: i64, len: usize) -> Range<usize> {
    let from_left = |at: i64| if at < 0 { at.saturating_add_unsigned(len as u64) } else { at };
    let clamp = |at: i64| usize::try_from(at.max(0)).map_or(len, |at| at.min(len));
    let (start, end) = (clamp(from_left(start)), clamp(from_left(stop).saturating_add(1)));
    if start < end { start..end } else { 0..0 }
}
