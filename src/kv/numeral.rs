//! Reads floating-point numbers in the syntax of C, without the C library.
//!
//! Commands and scripts accept what Redis accepts, which is what `strtod` reads. Its result differs
//! between systems for some numbers, and here the results are part of the replicated state.

use rustc_apfloat::Float;
use rustc_apfloat::ieee::Double;

/// How many significant digits of a hexadecimal number are converted. A double holds 14.
const HEXADECIMAL_DIGITS_MAX: usize = 100;

/// A number in the syntax of C's `strtod`, other than NaN.
pub(crate) struct Numeral<'a> {
    text: &'a str,
    /// 10 or 16, or `None` for infinity.
    radix: Option<u32>,
    /// The digits before and after the point.
    whole: &'a str,
    fraction: &'a str,
    /// Of 10 in a decimal number, and of 2 in a hexadecimal one.
    pub(crate) exponent: i64,
}

impl<'a> Numeral<'a> {
    /// Checks the syntax of all of `text`, which may not have spaces around it.
    pub(crate) fn parse(text: &'a [u8]) -> Option<Numeral<'a>> {
        let text = std::str::from_utf8(text).ok()?;
        let unsigned = |text: &'a str| text.strip_prefix(['+', '-']).unwrap_or(text);
        let body = unsigned(text);
        if body.eq_ignore_ascii_case("inf") || body.eq_ignore_ascii_case("infinity") {
            return Some(Numeral { text, radix: None, whole: "", fraction: "", exponent: 0 });
        }
        let (body, radix, marks) = match body.split_at_checked(2) {
            Some(("0x" | "0X", body)) => (body, 16, ['p', 'P']),
            _ => (body, 10, ['e', 'E']),
        };
        let (significand, power) = body.split_once(marks).unwrap_or((body, "0"));
        let (whole, fraction) = significand.split_once('.').unwrap_or((significand, ""));
        let is_valid = whole.len() + fraction.len() > 0
            && whole.chars().chain(fraction.chars()).all(|it| it.is_digit(radix))
            && !unsigned(power).is_empty()
            && unsigned(power).bytes().all(|it| it.is_ascii_digit());
        let extreme = if power.starts_with('-') { i32::MIN } else { i32::MAX };
        let exponent = power.parse().unwrap_or(extreme).into();
        is_valid.then_some(Numeral { text, radix: Some(radix), whole, fraction, exponent })
    }

    fn significant_digits(&self) -> impl Iterator<Item = char> {
        self.whole.chars().chain(self.fraction.chars()).skip_while(|digit| *digit == '0')
    }

    /// Whether a conversion with this result has neither overflowed nor rounded to zero.
    pub(crate) fn is_in_range(&self, is_zero: bool, is_infinite: bool) -> bool {
        !(is_zero || is_infinite) || self.significant_digits().next().is_none()
    }

    /// The nearest double, with ties to even.
    pub(crate) fn to_double(&self) -> Option<f64> {
        if self.radix != Some(16) {
            return self.text.parse().ok();
        }
        let number: Double = self.shortened(HEXADECIMAL_DIGITS_MAX).parse().ok()?;
        Some(f64::from_bits(number.to_bits() as u64))
    }

    /// The number with a bounded count of digits and a bounded exponent, which bounds the time of
    /// its conversion. A final 1 stands for omitted digits that are not all zero, so that a number
    /// just above a tie is still rounded up.
    pub(crate) fn shortened(&self, digits_max: usize) -> String {
        /// Far outside the range of every format.
        const EXPONENT_MAX: i64 = 100_000;
        let sign = if self.text.starts_with('-') { "-" } else { "" };
        let Some(radix) = self.radix else { return format!("{sign}inf") };
        let mut rest = self.significant_digits();
        let mut digits: String = rest.by_ref().take(digits_max).collect();
        digits.push(if rest.any(|digit| digit != '0') { '1' } else { '0' });
        let omitted = self.significant_digits().count() as i64 - digits.len() as i64;
        let (prefix, mark, per_digit) = if radix == 16 { ("0x", 'p', 4) } else { ("", 'e', 1) };
        let exponent = self.exponent + (omitted - self.fraction.len() as i64) * per_digit;
        format!("{sign}{prefix}{digits}{mark}{}", exponent.clamp(-EXPONENT_MAX, EXPONENT_MAX))
    }
}
