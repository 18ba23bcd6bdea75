//! The `bit` library: operations on 32-bit integers, as in Lua BitOp.

use mlua::{Lua, Result, Table, Value};

use super::arguments::{self, Arguments, Single};
use super::{cost, numbers};

const FUNCTIONS: [(&str, Single); 12] = [
    ("tobit", |call| Ok(signed(operand(call, 1)?))),
    ("bnot", |call| Ok(signed(!operand(call, 1)?))),
    ("bswap", |call| Ok(signed(operand(call, 1)?.swap_bytes()))),
    ("band", |call| fold(call, |a, b| a & b)),
    ("bor", |call| fold(call, |a, b| a | b)),
    ("bxor", |call| fold(call, |a, b| a ^ b)),
    ("lshift", |call| shift(call, u32::wrapping_shl)),
    ("rshift", |call| shift(call, u32::wrapping_shr)),
    ("arshift", |call| shift(call, |bits, by| (bits as i32).wrapping_shr(by) as u32)),
    ("rol", |call| shift(call, u32::rotate_left)),
    ("ror", |call| shift(call, u32::rotate_right)),
    ("tohex", tohex),
];

pub(super) fn library(lua: &Lua) -> Result<Table> {
    let library = lua.create_table()?;
    arguments::define(lua, &library, &FUNCTIONS, &[])?;
    Ok(library)
}

/// Adding 2^52 + 2^51 rounds the number, and leaves it modulo 2^32 in the low bits of the sum.
fn operand(call: &Arguments<'_>, position: usize) -> Result<u32> {
    Ok(numbers::double_bits(call.number(position)? + (3u64 << 51) as f64) as u32)
}

fn signed(bits: u32) -> Value {
    Value::Number(f64::from(bits as i32))
}

fn fold(call: &Arguments<'_>, operation: fn(u32, u32) -> u32) -> Result<Value> {
    let mut bits = operand(call, 1)?;
    for position in (2..=call.count()).rev() {
        bits = operation(bits, operand(call, position)?);
    }
    Ok(signed(bits))
}

fn shift(call: &Arguments<'_>, operation: fn(u32, u32) -> u32) -> Result<Value> {
    Ok(signed(operation(operand(call, 1)?, operand(call, 2)?)))
}

/// A negative number of digits asks for upper case.
fn tohex(call: &Arguments<'_>) -> Result<Value> {
    let bits = operand(call, 1)?;
    let digits = if call.count() < 2 { 8 } else { operand(call, 2)? as i32 };
    let text = if digits < 0 { format!("{bits:08X}") } else { format!("{bits:08x}") };
    cost::string(call.lua, &text.as_bytes()[8 - digits.unsigned_abs().min(8) as usize..])
}
