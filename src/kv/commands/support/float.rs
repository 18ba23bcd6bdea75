//! Floating-point numbers as text: the scores of sorted sets, and the sums of INCRBYFLOAT.
//!
//! Redis parses and prints them with the C library, and adds in the processor's `long double`. Here
//! the results are part of the replicated state, so none depends on the platform. They equal those
//! of Redis on x86-64.

use std::cmp::Ordering;

use rustc_apfloat::Float;
use rustc_apfloat::ieee::X87DoubleExtended;

use super::{Budget, Failure};
use crate::kv::bytes::Bytes;
use crate::kv::numeral::Numeral;

/// Maximum length of a number that INCRBYFLOAT or HINCRBYFLOAT reads, as in Redis. The largest sum
/// has 4,933 digits.
const FLOAT_TEXT_BYTES_MAX: usize = 5 * 1024 - 1;

/// How many significant digits of such a number are converted. The format holds about 20, and the
/// time of a conversion can grow with the square of their count.
const FLOAT_DIGITS_MAX: usize = 100;

/// Parses a score. Infinity is one. NaN is not, nor is a number that overflows or rounds to zero.
pub(in crate::kv) fn parse_double(text: &[u8]) -> Option<f64> {
    let numeral = Numeral::parse(text)?;
    numeral.to_double().filter(|it| numeral.is_in_range(*it == 0.0, it.is_infinite()))
}

/// Parses a bound of a range of scores. Unlike a score, it may be out of range, start with spaces,
/// or be empty, which means 0.
pub(in crate::kv::commands) fn parse_bound(text: &[u8]) -> Option<f64> {
    if text.is_empty() { Some(0.0) } else { Numeral::parse(text.trim_ascii_start())?.to_double() }
}

/// The shortest text that parses as `number` again, with an exponent where Redis 7.2 uses one.
pub(in crate::kv) fn format_double(number: f64) -> String {
    if number.fract() == 0.0 && number != 0.0 && number.abs() <= (1u64 << 62) as f64 {
        return (number as i64).to_string();
    }
    let scientific = format!("{number:e}");
    let Some((significand, exponent)) = scientific.split_once('e') else { return scientific };
    let exponent: i32 = exponent.parse().expect("an exponent is an integer");
    let decimals = significand.split_once('.').map_or(0, |(_, decimals)| decimals.len());
    // The power of ten of the last significant digit.
    let last = exponent - decimals as i32;
    if (-6..=7).contains(&last) || exponent.abs() < 4 {
        number.to_string()
    } else {
        format!("{significand}e{exponent:+}")
    }
}

/// A number with the 64-bit significand of x87's `long double`, in which Redis adds.
#[derive(Clone, Copy)]
pub(in crate::kv::commands) struct Extended(X87DoubleExtended);

impl Extended {
    pub(in crate::kv::commands) const ZERO: Extended = Extended(X87DoubleExtended::ZERO);

    pub(in crate::kv::commands) fn largest() -> Extended {
        Extended(X87DoubleExtended::largest())
    }

    pub(in crate::kv::commands) fn negated(self) -> Extended {
        Extended(-self.0)
    }

    /// No text is parsed as NaN, so all numbers are ordered.
    pub(in crate::kv::commands) fn compare(self, other: Extended) -> Ordering {
        self.0.partial_cmp(&other.0).unwrap_or(Ordering::Equal)
    }

    pub(in crate::kv::commands) fn finite_sum(self, other: Extended) -> Option<Extended> {
        Some(Extended((self.0 + other.0).value)).filter(|sum| sum.is_finite())
    }

    /// Accepts the same forms as [`parse_double`].
    pub(in crate::kv::commands) fn parse(text: &[u8]) -> Option<Extended> {
        if text.len() > FLOAT_TEXT_BYTES_MAX {
            return None;
        }
        let numeral = Numeral::parse(text)?;
        let number: X87DoubleExtended = numeral.shortened(FLOAT_DIGITS_MAX).parse().ok()?;
        numeral.is_in_range(number.is_zero(), number.is_infinite()).then_some(Extended(number))
    }

    /// Like `parse`, charged for. The time grows with the digits and with the exponent.
    pub(in crate::kv::commands) fn parse_within(
        text: &[u8],
        budget: &Budget,
    ) -> Result<Option<Extended>, Failure> {
        if text.len() <= FLOAT_TEXT_BYTES_MAX {
            let exponent = Numeral::parse(text).map_or(0, |it| it.exponent.unsigned_abs());
            let exponent = exponent.min(FLOAT_TEXT_BYTES_MAX as u64) as usize;
            budget.surcharge(text.len() / 2 + exponent / 8)?;
        }
        Ok(Extended::parse(text))
    }

    pub(in crate::kv::commands) fn is_finite(self) -> bool {
        self.0.is_finite()
    }

    /// The sum as INCRBYFLOAT stores and returns it, charged for. An absent `current` counts as 0.
    pub(in crate::kv::commands) fn add_to(
        self,
        current: Option<Extended>,
        budget: &Budget,
    ) -> Result<Bytes, Failure> {
        let sum = Extended(current.map_or(self.0, |current| (current.0 + self.0).value));
        if !sum.is_finite() {
            return Err(Failure::new("increment would produce NaN or Infinity"));
        }
        let text = sum.format();
        // Converting a digit takes about as long as visiting an element.
        budget.visit(text.len())?;
        budget.reply(1, text.len())?;
        Ok(text.into())
    }

    /// Rounds a finite number to 17 decimals, ties to even, and omits trailing zeros. This hides
    /// the error of most sums of short decimal fractions: 0.1 + 0.2 gives 0.3.
    fn format(self) -> String {
        const SCALE: u128 = 10u128.pow(17);
        // The magnitude is `significand` × 2^`exponent`.
        let bits = self.0.abs().to_bits();
        let significand = bits as u64;
        let exponent = (bits >> 64) as i32 - 16383 - 63;
        let sign = if self.0.is_negative() { "-" } else { "" };
        if exponent >= 0 {
            return format!("{sign}{}", format_shifted(significand, exponent.unsigned_abs()));
        }
        // `scaled` is below 2^121, so that every longer shift gives 0 too.
        let scaled = u128::from(significand) * SCALE;
        let shift = exponent.unsigned_abs().min(127);
        let rounded = (scaled + (1 << (shift - 1)) - 1 + ((scaled >> shift) & 1)) >> shift;
        if rounded == 0 {
            return "0".into();
        }
        let text = format!("{sign}{}.{:017}", rounded / SCALE, rounded % SCALE);
        text.trim_end_matches('0').trim_end_matches('.').into()
    }
}

/// The decimal digits of `number` × 2^`shift`.
fn format_shifted(number: u64, mut shift: u32) -> String {
    const BASE: u64 = 1_000_000_000;
    // Groups of nine digits, the lowest first.
    let mut groups = vec![number % BASE, number / BASE % BASE, number / BASE / BASE];
    while shift > 0 {
        let step = shift.min(29);
        let mut carry = 0;
        for group in &mut groups {
            let product = (*group << step) + carry;
            *group = product % BASE;
            carry = product / BASE;
        }
        groups.extend((carry > 0).then_some(carry));
        shift -= step;
    }
    let digits: String = groups.iter().rev().map(|group| format!("{group:09}")).collect();
    digits.trim_start_matches('0').into()
}
