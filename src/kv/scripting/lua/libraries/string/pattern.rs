//! Matches the patterns of Lua 5.1 by backtracking.
//!
//! Backtracking can take exponential time, so the matcher counts every byte of the subject and of
//! the pattern that it examines. As in Lua, a malformed part of a pattern is an error only once a
//! match reaches it.

use std::ops::Range;

use mlua::{Error, Result, Value};

use crate::kv::scripting::lua::libraries::arguments::Arguments;
use crate::kv::scripting::lua::libraries::cost;
use crate::kv::scripting::lua::meter;

/// Maximum number of captures in a pattern, as in Lua.
/// Part of the log format.
const LUA_CAPTURES_MAX: usize = 32;

/// Maximum number of captures and repetitions that a match may have to go back to, as in Lua 5.2.
/// Part of the log format.
const LUA_PATTERN_DEPTH_MAX: usize = 200;

/// How much work may go uncharged during a search.
const UNPAID_STEPS_MAX: usize = 4_096;

#[derive(Clone, Copy)]
enum Capture {
    Open { start: usize },
    Closed { start: usize, end: usize },
    Position(usize),
}

pub(super) struct Matcher<'a> {
    call: &'a Arguments<'a>,
    subject: &'a [u8],
    captures: Vec<Capture>,
    depth: usize,
    unpaid_steps: usize,
}

/// The error is boxed to keep the frames of the recursion small.
type Attempted<T> = std::result::Result<T, Box<Error>>;

/// The offset at which a match ends, if there is a match.
type End = Attempted<Option<usize>>;

/// The same for one item of a pattern, with the rest of the pattern.
type Advance<'p> = Attempted<(Option<usize>, &'p [u8])>;

impl<'a> Matcher<'a> {
    pub(super) fn new(call: &'a Arguments<'a>, subject: &'a [u8]) -> Self {
        Matcher { call, subject, captures: Vec::new(), depth: 0, unpaid_steps: 0 }
    }

    /// The first match that starts at `from`, or later unless the pattern is anchored.
    pub(super) fn search(
        &mut self,
        pattern: &[u8],
        from: usize,
        is_anchored: bool,
    ) -> Result<Option<Range<usize>>> {
        let last = if is_anchored { from.min(self.subject.len()) } else { self.subject.len() };
        self.captures.clear();
        let mut found = None;
        for start in from..=last {
            if let Some(end) = self.attempt(start, pattern).map_err(|error| *error)? {
                found = Some(start..end);
                break;
            }
        }
        meter::charge(self.call.lua, std::mem::take(&mut self.unpaid_steps) as u64)?;
        Ok(found)
    }

    pub(super) fn capture_count(&self) -> usize {
        self.captures.len()
    }

    /// A capture of the latest match. In a pattern without captures, the first is the whole match.
    pub(super) fn capture(&self, index: usize, whole: &Range<usize>) -> Result<Captured<'a>> {
        match self.captures.get(index) {
            None if index == 0 => Ok(Captured::Text(&self.subject[whole.clone()])),
            None => Err(self.call.fail("invalid capture index")),
            Some(Capture::Open { .. }) => Err(self.call.fail("unfinished capture")),
            Some(&Capture::Closed { start, end }) => Ok(Captured::Text(&self.subject[start..end])),
            Some(&Capture::Position(offset)) => Ok(Captured::Position(offset + 1)),
        }
    }

    /// Appends the first `count` captures to `values`.
    pub(super) fn push_captures(
        &self,
        count: usize,
        whole: &Range<usize>,
        mut values: Vec<Value>,
    ) -> Result<Vec<Value>> {
        for index in 0..count {
            values.push(match self.capture(index, whole)? {
                Captured::Text(text) => cost::string(self.call.lua, text)?,
                Captured::Position(position) => Value::Number(position as f64),
            });
        }
        Ok(values)
    }

    fn spend(&mut self, steps: usize) -> Attempted<()> {
        self.unpaid_steps += steps;
        if self.unpaid_steps > UNPAID_STEPS_MAX {
            meter::charge(self.call.lua, std::mem::take(&mut self.unpaid_steps) as u64)?;
        }
        Ok(())
    }

    fn fail(&self, message: &str) -> Box<Error> {
        Box::new(self.call.fail(message))
    }

    /// Matches the rest of a pattern. If that fails, the captures are as before.
    fn attempt(&mut self, at: usize, pattern: &[u8]) -> End {
        if self.depth == LUA_PATTERN_DEPTH_MAX {
            return Err(self.fail("pattern too complex"));
        }
        self.depth += 1;
        let end = self.sequence(at, pattern);
        self.depth -= 1;
        end
    }

    fn sequence(&mut self, mut at: usize, mut pattern: &[u8]) -> End {
        loop {
            self.spend(1)?;
            let (end, rest) = match pattern {
                [] => return Ok(Some(at)),
                [b'$'] => return Ok((at == self.subject.len()).then_some(at)),
                [b'(', b')', rest @ ..] => return self.open(Capture::Position(at), at, rest),
                [b'(', rest @ ..] => return self.open(Capture::Open { start: at }, at, rest),
                [b')', rest @ ..] => return self.close(at, rest),
                [b'%', b'b', rest @ ..] => self.balanced(at, rest)?,
                [b'%', b'f', rest @ ..] => self.frontier(at, rest)?,
                [b'%', digit @ b'0'..=b'9', rest @ ..] => (self.repeated(at, *digit)?, rest),
                _ => match self.split_class(pattern)? {
                    (class, [b'*', rest @ ..]) => return self.longest(at, class, 0, rest),
                    (class, [b'+', rest @ ..]) => return self.longest(at, class, 1, rest),
                    (class, [b'-', rest @ ..]) => return self.shortest(at, class, rest),
                    (class, [b'?', rest @ ..]) => match self.optional(at, class, rest)? {
                        None => (Some(at), rest),
                        end => return Ok(end),
                    },
                    (class, rest) => (self.accepts(class, at).then_some(at + 1), rest),
                },
            };
            let Some(end) = end else { return Ok(None) };
            at = end;
            pattern = rest;
        }
    }

    /// Splits off the part of a pattern that matches one byte.
    fn split_class<'p>(&mut self, pattern: &'p [u8]) -> Attempted<(&'p [u8], &'p [u8])> {
        let length = match pattern {
            [b'%'] => return Err(self.fail("malformed pattern (ends with '%')")),
            [b'%', ..] => 2,
            [b'[', ..] => {
                let length = set_length(pattern);
                self.spend(length.unwrap_or(pattern.len()))?;
                length.ok_or_else(|| self.fail("malformed pattern (missing ']')"))?
            }
            _ => 1,
        };
        Ok(pattern.split_at(length))
    }

    fn accepts(&self, class: &[u8], at: usize) -> bool {
        self.subject.get(at).is_some_and(|&byte| match class {
            [b'.'] => true,
            [b'%', name] => is_in_class(byte, *name),
            [b'[', set @ .., b']'] => is_in_set(byte, set),
            _ => class == [byte],
        })
    }

    fn optional(&mut self, at: usize, class: &[u8], rest: &[u8]) -> End {
        if self.accepts(class, at) { self.attempt(at + 1, rest) } else { Ok(None) }
    }

    fn longest(&mut self, at: usize, class: &[u8], count_min: usize, rest: &[u8]) -> End {
        let mut end = at;
        while self.accepts(class, end) {
            self.spend(class.len().div_ceil(2))?;
            end += 1;
        }
        for next in (at + count_min..=end).rev() {
            if let Some(end) = self.attempt(next, rest)? {
                return Ok(Some(end));
            }
        }
        Ok(None)
    }

    fn shortest(&mut self, mut at: usize, class: &[u8], rest: &[u8]) -> End {
        loop {
            let end = self.attempt(at, rest)?;
            if end.is_some() || !self.accepts(class, at) {
                return Ok(end);
            }
            self.spend(class.len().div_ceil(2))?;
            at += 1;
        }
    }

    fn open(&mut self, capture: Capture, at: usize, rest: &[u8]) -> End {
        if self.captures.len() == LUA_CAPTURES_MAX {
            return Err(self.fail("too many captures"));
        }
        self.captures.push(capture);
        let end = self.attempt(at, rest)?;
        if end.is_none() {
            self.captures.pop();
        }
        Ok(end)
    }

    fn close(&mut self, at: usize, rest: &[u8]) -> End {
        for index in (0..self.captures.len()).rev() {
            if let Capture::Open { start } = self.captures[index] {
                self.captures[index] = Capture::Closed { start, end: at };
                let end = self.attempt(at, rest)?;
                if end.is_none() {
                    self.captures[index] = Capture::Open { start };
                }
                return Ok(end);
            }
        }
        Err(self.fail("invalid pattern capture"))
    }

    /// `%1` to `%9`.
    fn repeated(&mut self, at: usize, digit: u8) -> End {
        match self.captures.get(usize::from(digit.wrapping_sub(b'1'))) {
            None | Some(Capture::Open { .. }) => Err(self.fail("invalid capture index")),
            Some(Capture::Position(_)) => Ok(None),
            Some(&Capture::Closed { start, end }) => {
                self.spend(cost::copy(end - start) as usize)?;
                let is_repeated = self.subject[at..].starts_with(&self.subject[start..end]);
                Ok(is_repeated.then_some(at + end - start))
            }
        }
    }

    /// `%b`, with the rest of the pattern.
    fn balanced<'p>(&mut self, at: usize, pattern: &'p [u8]) -> Advance<'p> {
        let [open, close, rest @ ..] = pattern else {
            return Err(self.fail("unbalanced pattern"));
        };
        if self.subject.get(at) != Some(open) {
            return Ok((None, rest));
        }
        let mut depth = 1usize;
        for offset in at + 1..self.subject.len() {
            self.spend(1)?;
            match self.subject[offset] {
                byte if byte == *close && depth == 1 => return Ok((Some(offset + 1), rest)),
                byte if byte == *close => depth -= 1,
                byte if byte == *open => depth += 1,
                _ => {}
            }
        }
        Ok((None, rest))
    }

    /// `%f`, with the rest of the pattern. Beyond both ends of the subject is a zero byte.
    fn frontier<'p>(&mut self, at: usize, pattern: &'p [u8]) -> Advance<'p> {
        if !pattern.starts_with(b"[") {
            return Err(self.fail("missing '[' after '%f' in pattern"));
        }
        let (class, rest) = self.split_class(pattern)?;
        let set = &class[1..class.len() - 1];
        let is_inside = |at: usize| is_in_set(self.subject.get(at).copied().unwrap_or(0), set);
        Ok(((!is_inside(at.wrapping_sub(1)) && is_inside(at)).then_some(at), rest))
    }
}

pub(super) enum Captured<'a> {
    Text(&'a [u8]),
    /// Counted from 1.
    Position(usize),
}

/// The length of the set at the start of a pattern, with its brackets. Its first member may be `]`.
fn set_length(pattern: &[u8]) -> Option<usize> {
    let mut index = if pattern.starts_with(b"[^") { 2 } else { 1 };
    loop {
        index += if *pattern.get(index)? == b'%' { 2 } else { 1 };
        if *pattern.get(index)? == b']' {
            return Some(index + 1);
        }
    }
}

fn is_in_set(byte: u8, set: &[u8]) -> bool {
    let (mut members, is_negated) = set.strip_prefix(b"^").map_or((set, false), |set| (set, true));
    loop {
        let (is_member, rest) = match members {
            [] => return is_negated,
            // A range can end with the first half of an escape. Lua then reads on to the bracket.
            [b'%'] => (byte == b']', &[][..]),
            [b'%', name, rest @ ..] => (is_in_class(byte, *name), rest),
            [first, b'-', last, rest @ ..] => ((*first..=*last).contains(&byte), rest),
            [member, rest @ ..] => (byte == *member, rest),
        };
        if is_member {
            return !is_negated;
        }
        members = rest;
    }
}

/// An upper-case name stands for the complement.
fn is_in_class(byte: u8, name: u8) -> bool {
    let is_member = match name.to_ascii_lowercase() {
        b'a' => byte.is_ascii_alphabetic(),
        b'c' => byte.is_ascii_control(),
        b'd' => byte.is_ascii_digit(),
        b'l' => byte.is_ascii_lowercase(),
        b'p' => byte.is_ascii_punctuation(),
        b's' => matches!(byte, b' ' | b'\t'..=b'\r'),
        b'u' => byte.is_ascii_uppercase(),
        b'w' => byte.is_ascii_alphanumeric(),
        b'x' => byte.is_ascii_hexdigit(),
        b'z' => byte == 0,
        _ => return byte == name,
    };
    is_member == name.is_ascii_lowercase()
}
