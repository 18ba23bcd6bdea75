//! Conversions of numbers that give the same result on every platform.
//!
//! The sign and payload of a NaN depend on the processor, so nothing here reveals them.

use super::cost;

/// The significant digits with which Lua prints a number.
pub(super) const LUA_PRECISION: usize = 14;

const TWO_TO_THE_63: f64 = (1u64 << 63) as f64;

/// C's cast on x86-64, where a number out of range becomes the least integer.
pub(in crate::kv::scripting::lua) fn to_signed(number: f64) -> i64 {
    if number < TWO_TO_THE_63 { number as i64 } else { i64::MIN }
}

/// C's cast on x86-64.
pub(super) fn to_unsigned(number: f64) -> u64 {
    if number >= TWO_TO_THE_63 {
        to_signed(number - TWO_TO_THE_63) as u64 ^ (1 << 63)
    } else {
        to_signed(number) as u64
    }
}

/// The bits of a double. Any NaN gets the bits of x86-64's `0/0`.
pub(super) fn double_bits(number: f64) -> u64 {
    if number.is_nan() { 0xfff8 << 48 } else { number.to_bits() }
}

/// The same for the nearest single-precision number.
pub(super) fn single_bits(number: f64) -> u32 {
    if number.is_nan() { 0xffc0 << 16 } else { (number as f32).to_bits() }
}

/// The cost of printing a number. Exact digits take longer as the exponent grows.
pub(in crate::kv::scripting::lua) fn steps(number: f64) -> u64 {
    if is_short_integer(number, LUA_PRECISION) || number == 0.0 {
        return 2 * cost::VALUE;
    }
    let exponent = (number.to_bits() >> 52 & 0x7ff).abs_diff(1023);
    cost::FRACTION + exponent
}

fn is_short_integer(number: f64, digits: usize) -> bool {
    let integer = number as i64;
    let is_exact = (integer as f64).to_bits() == number.to_bits();
    is_exact && digits <= 15 && integer.unsigned_abs() < 10u64.pow(digits as u32)
}

/// A number as Lua prints it.
pub(in crate::kv::scripting::lua) fn text(number: f64) -> String {
    general(number, LUA_PRECISION, false)
}

pub(super) fn non_finite(number: f64) -> Option<&'static str> {
    match number {
        f64::INFINITY => Some("inf"),
        f64::NEG_INFINITY => Some("-inf"),
        _ => number.is_nan().then_some("nan"),
    }
}

/// Splits Rust's exponent notation.
fn split_exponent(text: &str) -> (&str, i32) {
    let (mantissa, exponent) = text.split_once('e').unwrap_or((text, "0"));
    (mantissa, exponent.parse().unwrap_or(0))
}

/// C's `%e` of a finite number.
pub(super) fn scientific(number: f64, decimals: usize) -> String {
    let text = format!("{number:.decimals$e}");
    let (mantissa, exponent) = split_exponent(&text);
    format!("{mantissa}e{exponent:+03}")
}

/// C's `%g`. With `keep_zeros`, trailing zeros stay.
pub(super) fn general(number: f64, precision: usize, keep_zeros: bool) -> String {
    if let Some(name) = non_finite(number) {
        return name.into();
    }
    if !keep_zeros && is_short_integer(number, precision) {
        return (number as i64).to_string();
    }
    let decimals = precision.saturating_sub(1);
    let text = format!("{number:.decimals$e}");
    let (mantissa, exponent) = split_exponent(&text);
    let trim = |digits: &str| match !keep_zeros && digits.contains('.') {
        true => digits.trim_end_matches('0').trim_end_matches('.').to_owned(),
        false => digits.to_owned(),
    };
    if (-4..=decimals as i32).contains(&exponent) {
        trim(&format!("{number:.*}", (decimals as i32 - exponent) as usize))
    } else {
        format!("{}e{exponent:+03}", trim(mantissa))
    }
}

/// A number as the argument of a command, as in Redis 7.2: an integer in full, and otherwise the
/// shortest text that reads back as the same number.
pub(super) fn argument(number: f64) -> String {
    if let Some(name) = non_finite(number) {
        return name.into();
    }
    if number.abs() <= TWO_TO_THE_63 / 2.0 && (number as i64) as f64 == number {
        return (number as i64).to_string();
    }
    let text = format!("{number:e}");
    let (mantissa, exponent) = split_exponent(&text);
    let digits = mantissa.bytes().filter(u8::is_ascii_digit).count() as i32;
    let last_digit_exponent = exponent + 1 - digits;
    let is_plain = match last_digit_exponent {
        0.. => exponent < digits + 7,
        -6..0 => true,
        _ => exponent.abs() < 4,
    };
    if is_plain { number.to_string() } else { format!("{mantissa}e{exponent:+}") }
}
