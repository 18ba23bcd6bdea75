//! The `string` library. Letters are those of ASCII.

mod format;
mod pattern;
mod search;

use mlua::{Lua, Result, Table, Value};

use super::arguments::{self, Arguments, Multiple, Single};
use super::cost;
use crate::config::limits::SCRIPT_CALL_VALUES_MAX;
use crate::kv::scripting::lua::meter;

const SINGLE: [(&str, Single); 9] = [
    ("char", from_bytes),
    ("dump", dump),
    ("format", format::format),
    ("len", |call| Ok(Value::Number(call.string(1)?.len() as f64))),
    ("lower", |call| transform(call, <[u8]>::make_ascii_lowercase)),
    ("rep", repeat),
    ("reverse", |call| transform(call, <[u8]>::reverse)),
    ("sub", sub),
    ("upper", |call| transform(call, <[u8]>::make_ascii_uppercase)),
];

const MULTIPLE: [(&str, Multiple); 3] =
    [("byte", to_bytes), ("find", search::find), ("match", search::first_match)];

/// `gmatch` and `gsub` are in `callbacks.lua`.
pub(super) fn replace_functions(lua: &Lua, library: &Table) -> Result<()> {
    arguments::define(lua, library, &SINGLE, &MULTIPLE)
}

/// The functions that `callbacks.lua` needs.
pub(super) fn add_helpers(lua: &Lua, helpers: &Table) -> Result<()> {
    arguments::define(lua, helpers, &[("sub", sub)], &search::HELPERS)
}

/// A position from 1, where a negative one counts from the end. Zero is before the start.
fn absolute(position: i64, length: usize) -> i64 {
    if position < 0 { (position + 1 + length as i64).max(0) } else { position }
}

/// The bytes from one absolute position to another, inclusive.
fn slice(text: &[u8], first: i64, last: i64) -> &[u8] {
    let end = last.min(text.len() as i64);
    &text[(first - 1).clamp(0, end) as usize..end as usize]
}

/// Returns only the signature of bytecode, which `loadstring` refuses.
fn dump(call: &Arguments<'_>) -> Result<Value> {
    match call.get(1) {
        Some(Value::Function(_)) => cost::string(call.lua, b"\x1bLua"),
        _ => Err(call.wrong_type(1, "function")),
    }
}

fn sub(call: &Arguments<'_>) -> Result<Value> {
    let text = call.string(1)?;
    let first = absolute(call.integer(2)?, text.len());
    let last = absolute(call.integer_or(3, -1)?, text.len());
    cost::string(call.lua, slice(&text, first, last))
}

fn to_bytes(call: &Arguments<'_>) -> Result<Vec<Value>> {
    let text = call.string(1)?;
    let first = absolute(call.integer_or(2, 1)?, text.len());
    let bytes = slice(&text, first, absolute(call.integer_or(3, first)?, text.len()));
    if bytes.len() > SCRIPT_CALL_VALUES_MAX {
        return Err(call.fail("stack overflow (string slice too long)"));
    }
    meter::charge(call.lua, bytes.len() as u64 * 2)?;
    Ok(bytes.iter().map(|&byte| Value::Number(byte.into())).collect())
}

fn from_bytes(call: &Arguments<'_>) -> Result<Value> {
    let byte = |at| u8::try_from(call.int(at)?).map_err(|_| call.bad(at, "invalid value"));
    cost::string(call.lua, &(1..=call.count()).map(byte).collect::<Result<Vec<u8>>>()?)
}

fn transform(call: &Arguments<'_>, change: fn(&mut [u8])) -> Result<Value> {
    let text = call.string(1)?;
    meter::charge(call.lua, 2 * cost::copy(text.len()))?;
    let mut bytes = text.to_vec();
    change(&mut bytes);
    cost::string(call.lua, &bytes)
}

fn repeat(call: &Arguments<'_>) -> Result<Value> {
    let text = call.string(1)?;
    let count = call.int(2)?.max(0) as usize;
    let length = text.len().saturating_mul(count);
    meter::check_buffer(call.lua, length)?;
    meter::charge_light(call.lua, cost::copy(length))?;
    cost::string(call.lua, &text.repeat(if length == 0 { 0 } else { count }))
}
