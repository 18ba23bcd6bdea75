//! Keeps the C library from converting between numbers and text.
//!
//! Lua reads numbers with `strtod`, which rounds some of them wrongly in some versions of glibc,
//! and accepts other spellings of NaN on macOS. It is left only integers that a double holds
//! exactly, and text that is no number anywhere. Everything else is read here:
//!
//! | where Lua reads a number | how it gets here |
//! |---|---|
//! | the script's text | `compiler::numerals` spells each number exactly |
//! | arithmetic and `for` | a guard, which is on once the script has a string that needs it |
//! | `tonumber`, and arguments of functions | the libraries call [`to_number`] |
//!
//! [`super::c_library`] lists all the functions that Lua takes from the C library.

use mlua::{Function, Lua, LuaString, Result, Table, Value};

use super::libraries::LIBRARY_CHUNK;
use super::libraries::arguments::{Arguments, as_number, define};
use super::meter;
use crate::kv::numeral::Numeral;

/// A double holds every integer of this many digits.
const EXACT_DIGITS_MAX: usize = 15;

/// Later digits affect the rounding only by whether all of them are zero.
const DIGITS_MAX: usize = 800;

/// From this length, the digits may not fit in 64 bits, and rounding can need big integers.
const SLOW_NUMERAL_BYTES: usize = 20;
const SLOW_DIGIT_STEPS: u64 = 32;

/// The cost of a hexadecimal number, which is converted in software.
const HEXADECIMAL_STEPS: u64 = 100;

/// Who converts between numbers and text where Lua itself would.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Conversions {
    /// The host's C library, for the entries of cluster version 6.
    Libc,
    /// This module, with the same result on every host.
    Portable,
}

impl Conversions {
    pub(super) fn of(lua: &Lua) -> Conversions {
        *lua.app_data_ref().expect("every interpreter has its conversions")
    }
}

/// Reads a string as a number. The caller has charged for one pass over it.
pub(super) fn to_number(lua: &Lua, text: &LuaString) -> Result<Option<f64>> {
    if Conversions::of(lua) == Conversions::Libc {
        return lua.coerce_number(Value::String(text.clone()));
    }
    let bytes = text.as_bytes();
    let text = trimmed(&bytes);
    meter::charge(lua, text.len() as u64)?;
    let number = read(text);
    if number.is_some() {
        meter::charge(lua, rounding_steps(text))?;
    }
    Ok(number)
}

/// The work of rounding is bounded, so it can be charged afterwards.
pub(super) fn rounding_steps(text: &[u8]) -> u64 {
    match unsigned(text) {
        _ if text.len() >= SLOW_NUMERAL_BYTES => {
            SLOW_DIGIT_STEPS * text.len().min(DIGITS_MAX) as u64
        }
        [b'0', b'x' | b'X', ..] => HEXADECIMAL_STEPS,
        _ => 0,
    }
}

/// The correctly rounded value of a number without spaces around it.
pub(super) fn read(text: &[u8]) -> Option<f64> {
    if is_nan(text) {
        return Some(f64::NAN);
    }
    let numeral = Numeral::parse(text)?;
    if text.len() <= DIGITS_MAX {
        return numeral.to_double();
    }
    // Rust's parser misreads a number whose huge exponent is offset by as many digits.
    Numeral::parse(numeral.shortened(DIGITS_MAX).as_bytes())?.to_double()
}

/// Whether every C library gives the result of [`to_number`], because there is nothing to round.
pub(super) fn is_left_to_libc(text: &[u8]) -> bool {
    let text = trimmed(text);
    is_exact_integer(unsigned(text)) || after_nan(text).is_none() && Numeral::parse(text).is_none()
}

pub(super) fn is_exact_integer(digits: &[u8]) -> bool {
    digits.len() <= EXACT_DIGITS_MAX && digits.iter().all(u8::is_ascii_digit)
}

/// Whether a string that [`to_number`] has refused must be kept from the virtual machine. C leaves
/// open what can stand in `nan(…)`.
pub(super) fn may_libc_accept(lua: &Lua, text: &[u8]) -> bool {
    Conversions::of(lua) == Conversions::Portable
        && after_nan(trimmed(text)).is_some_and(|rest| rest.starts_with(b"("))
}

/// Lua ends a number at a zero byte, and allows the spaces of the C locale around it.
fn trimmed(text: &[u8]) -> &[u8] {
    let is_space = |byte: &&u8| matches!(byte, b' ' | b'\t'..=b'\r');
    let text = &text[..memchr::memchr(0, text).unwrap_or(text.len())];
    let text = &text[text.iter().take_while(is_space).count()..];
    &text[..text.len() - text.iter().rev().take_while(is_space).count()]
}

fn unsigned(text: &[u8]) -> &[u8] {
    if let [b'+' | b'-', rest @ ..] = text { rest } else { text }
}

fn after_nan(text: &[u8]) -> Option<&[u8]> {
    let (word, rest) = unsigned(text).split_at_checked(3)?;
    word.eq_ignore_ascii_case(b"nan").then_some(rest)
}

fn is_nan(text: &[u8]) -> bool {
    match after_nan(text) {
        Some([]) => true,
        Some([b'(', name @ .., b')']) => {
            name.iter().all(|&byte| byte.is_ascii_alphanumeric() || byte == b'_')
        }
        _ => false,
    }
}

/// Lua's own `error` reads its level with `strtod`, and prints a number with `sprintf`. At level 0
/// it does neither, so it gets a finished message.
pub(super) fn replace_error(lua: &Lua, public: &Table) -> Result<()> {
    if Conversions::of(lua) == Conversions::Libc {
        return Ok(());
    }
    let helpers = lua.create_table()?;
    define(lua, &helpers, &[("with_position", with_position)], &[])?;
    let chunk = lua.load(
        "local error, helpers = ...
        return function(value, level) error(helpers.with_position(value, level), 0) end",
    );
    let native: Function = public.raw_get("error")?;
    public.raw_set("error", chunk.set_name(LIBRARY_CHUNK).call::<Function>((native, helpers))?)
}

/// The value that `error(value, level)` raises.
fn with_position(call: &Arguments<'_>) -> Result<Value> {
    let lua = call.lua;
    let level = call.int_or(2, 1)?;
    let value = call.get(1).unwrap_or(&Value::Nil);
    if level <= 0 || !value.is_string() && as_number(value).is_none() {
        return Ok(value.clone());
    }
    // Lua walks the stack up to the level. This function and `error` are on it too.
    meter::charge(lua, level.min(i16::MAX.into()) as u64 / 4)?;
    let prefix = meter::prefix(lua, level as usize + 1, level == 1);
    let text = call.string(1)?;
    meter::check_buffer(lua, text.len())?;
    meter::string(lua, &[prefix.as_bytes(), &text].concat()).map(Value::String)
}
