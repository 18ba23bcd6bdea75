//! The functions that take a pattern. As in Lua 5.1, a pattern ends at its first zero byte.

use std::ops::Range;

use mlua::{Result, Value};

use super::absolute;
use super::pattern::{Captured, Matcher};
use crate::kv::scripting::lua::libraries::arguments::{Arguments, Multiple, type_name, until_zero};
use crate::kv::scripting::lua::libraries::cost::{self, Buffer};
use crate::kv::scripting::lua::meter;

/// The parts of `gmatch` and `gsub` that `callbacks.lua` leaves to Rust.
pub(super) const HELPERS: [(&str, Multiple); 5] = [
    ("check_gmatch", |call| {
        // The iterator keeps its position in a variable that has no guard.
        meter::note_hidden_state(call.lua);
        subject_and_pattern(call)
    }),
    ("check_gsub", check_gsub),
    ("next_match", next_match),
    ("refuse_replacement", |call| {
        let kind = call.get(1).map_or("nil", type_name);
        Err(call.fail(format!("invalid replacement value (a {kind})")))
    }),
    ("substitute", substitute),
];

/// What one match of `gsub` adds to its list of pieces.
const PIECES_BYTES: usize = 64;

fn number(offset: usize) -> Value {
    Value::Number(offset as f64)
}

fn strip_anchor(pattern: &[u8]) -> (&[u8], bool) {
    pattern.strip_prefix(b"^").map_or((pattern, false), |rest| (rest, true))
}

/// The offset at which `find` and `match` start.
fn start(call: &Arguments<'_>, length: usize) -> Result<usize> {
    Ok((absolute(call.integer_or(3, 1)?, length) - 1).clamp(0, length as i64) as usize)
}

pub(super) fn find(call: &Arguments<'_>) -> Result<Vec<Value>> {
    let subject = call.string(1)?;
    let text = call.string(2)?;
    let from = start(call, subject.len())?;
    meter::charge(call.lua, cost::scan(text.len()))?;
    let pattern = until_zero(call.lua, &text)?;
    let is_special = |byte: &u8| {
        matches!(byte, b'^' | b'$' | b'*' | b'+' | b'?' | b'.' | b'(' | b'[' | b'%' | b'-')
    };
    if call.is_true(4) || !pattern.iter().any(is_special) {
        // This search takes linear time, so it can be paid for afterwards.
        let found = memchr::memmem::find(&subject[from..], &text);
        meter::charge_light(call.lua, 2 * cost::copy(found.unwrap_or(subject.len() - from)))?;
        return Ok(match found {
            Some(offset) => vec![number(from + offset + 1), number(from + offset + text.len())],
            None => vec![Value::Nil],
        });
    }
    let (pattern, is_anchored) = strip_anchor(pattern);
    let mut matcher = Matcher::new(call, &subject);
    let Some(found) = matcher.search(pattern, from, is_anchored)? else {
        return Ok(vec![Value::Nil]);
    };
    let positions = vec![number(found.start + 1), number(found.end)];
    matcher.push_captures(matcher.capture_count(), &found, positions)
}

pub(super) fn first_match(call: &Arguments<'_>) -> Result<Vec<Value>> {
    let subject = call.string(1)?;
    let pattern = call.string(2)?;
    let (pattern, is_anchored) = strip_anchor(until_zero(call.lua, &pattern)?);
    let mut matcher = Matcher::new(call, &subject);
    match matcher.search(pattern, start(call, subject.len())?, is_anchored)? {
        Some(found) => matcher.push_captures(matcher.capture_count().max(1), &found, Vec::new()),
        None => Ok(vec![Value::Nil]),
    }
}

/// The first two arguments as strings.
fn subject_and_pattern(call: &Arguments<'_>) -> Result<Vec<Value>> {
    meter::allocate(call.lua, cost::CLOSURES_BYTES)?;
    let as_string = |position| match call.get(position) {
        Some(string @ Value::String(_)) => Ok(string.clone()),
        _ => cost::string(call.lua, &call.string(position)?),
    };
    Ok(vec![as_string(1)?, as_string(2)?])
}

/// How many matches `gsub` replaces at most.
fn count_max(call: &Arguments<'_>) -> Result<i64> {
    let subject = call.string(1)?;
    let pattern = call.string(2)?;
    let count = call.int_or(4, subject.len() as i64 + 1)?;
    Ok(if pattern.starts_with(b"^") { count.min(1) } else { count })
}

fn check_gsub(call: &Arguments<'_>) -> Result<Vec<Value>> {
    let mut values = subject_and_pattern(call)?;
    values.push(Value::Number(count_max(call)? as f64));
    Ok(values)
}

/// Takes a subject, a pattern, an offset, and for `gsub` the replacement. In `gmatch`, `^` is not
/// an anchor.
fn next_match(call: &Arguments<'_>) -> Result<Vec<Value>> {
    if call.has(4) {
        meter::allocate(call.lua, PIECES_BYTES)?;
    }
    if let Some(Value::Table(replacements)) = call.get(4) {
        meter::count_lookup(call.lua, replacements.clone(), 1)?;
    }
    let subject = call.string(1)?;
    let pattern = call.string(2)?;
    let pattern = until_zero(call.lua, &pattern)?;
    let (pattern, is_anchored) =
        if call.is_true(4) { strip_anchor(pattern) } else { (pattern, false) };
    let mut matcher = Matcher::new(call, &subject);
    let Some(found) = matcher.search(pattern, call.integer(3)? as usize, is_anchored)? else {
        return Ok(Vec::new());
    };
    let offsets = vec![number(found.start), number(found.end)];
    // A table of replacements needs only the first capture, so the others may be unfinished.
    let is_table = call.get(4).is_some_and(Value::is_table);
    let count = if is_table { 1 } else { matcher.capture_count().max(1) };
    matcher.push_captures(count, &found, offsets)
}

/// `gsub` with a string as the replacement.
fn substitute(call: &Arguments<'_>) -> Result<Vec<Value>> {
    let count_max = count_max(call)?;
    let subject = call.string(1)?;
    let pattern = call.string(2)?;
    let template = call.string(3).map_err(|_| call.bad(3, "string/function/table expected"))?;
    let (pattern, is_anchored) = strip_anchor(until_zero(call.lua, &pattern)?);
    let mut matcher = Matcher::new(call, &subject);
    let mut output = Buffer::new(call.lua);
    let mut copied = 0;
    let mut from = 0;
    let mut count = 0;
    while count < count_max
        && let Some(found) = matcher.search(pattern, from, is_anchored)?
    {
        meter::charge(call.lua, 4 + 2 * template.len() as u64)?;
        output.push(&subject[copied..found.start])?;
        expand(&mut output, &template, &matcher, &subject, &found)?;
        copied = found.end;
        from = found.end.max(found.start + 1);
        count += 1;
    }
    output.push(&subject[copied..])?;
    Ok(vec![output.finish()?, Value::Number(count as f64)])
}

/// Writes a replacement, with the captures in place of `%0` to `%9`.
fn expand(
    output: &mut Buffer<'_>,
    mut template: &[u8],
    matcher: &Matcher<'_>,
    subject: &[u8],
    found: &Range<usize>,
) -> Result<()> {
    while let Some(escape) = memchr::memchr(b'%', template) {
        output.push(&template[..escape])?;
        // After a final `%`, Lua reads the zero that ends its string.
        match template.get(escape + 1).copied().unwrap_or(0) {
            b'0' => output.push(&subject[found.clone()]),
            digit @ b'1'..=b'9' => match matcher.capture(usize::from(digit - b'1'), found)? {
                Captured::Text(text) => output.push(text),
                Captured::Position(position) => output.push(position.to_string().as_bytes()),
            },
            other => output.push(&[other]),
        }?;
        template = template.get(escape + 2..).unwrap_or_default();
    }
    output.push(template)
}
