//! Floating-point numbers as text: the scores of sorted sets, and the sums of INCRBYFLOAT.
//!
//! Redis parses and prints them with the C library, and adds in the processor's `long double`. Here
//! the results are part of the replicated state, so none depends on the platform. They equal those
//! of Redis on x86-64.

use rustc_apfloat::Float;
use rustc_apfloat::ieee::{Double, X87DoubleExtended};

use super::{Budget, Failure};
use crate::kv::bytes::Bytes;

/// Maximum length of a number that INCRBYFLOAT or HINCRBYFLOAT reads, as in Redis. The largest sum
/// has 4,933 digits.
const FLOAT_TEXT_BYTES_MAX: usize = 5 * 1024 - 1;

/// How many significant digits of such a number are converted. The format holds about 20, and the
/// time of a conversion can grow with the square of their count.
const FLOAT_DIGITS_MAX: usize = 100;

/// Parses a score. Infinity is one. NaN is not, nor is a number that overflows or rounds to zero.
pub(in crate::kv) fn parse_double(text: &[u8]) -> Option<f64> {
    let literal = Literal::parse(text)?;
    literal.to_double().filter(|it| literal.is_in_range(*it == 0.0, it.is_infinite()))
}

/// Parses a bound of a range of scores. Unlike a score, it may be out of range, start with spaces,
/// or be empty, which means 0.
pub(in crate::kv::types) fn parse_bound(text: &[u8]) -> Option<f64> {
    if text.is_empty() { Some(0.0) } else { Literal::parse(text.trim_ascii_start())?.to_double() }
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
pub(in crate::kv::types) struct Extended(X87DoubleExtended);

impl Extended {
    /// Accepts the same forms as [`parse_double`].
    pub(in crate::kv::types) fn parse(text: &[u8]) -> Option<Extended> {
        if text.len() > FLOAT_TEXT_BYTES_MAX {
            return None;
        }
        let literal = Literal::parse(text)?;
        let number: X87DoubleExtended = literal.shortened().parse().ok()?;
        literal.is_in_range(number.is_zero(), number.is_infinite()).then_some(Extended(number))
    }

    pub(in crate::kv::types) fn is_finite(self) -> bool {
        self.0.is_finite()
    }

    /// The sum as INCRBYFLOAT stores and returns it, charged for. An absent `current` counts as 0.
    pub(in crate::kv::types) fn add_to(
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
        let (significand, exponent) = (bits as u64, (bits >> 64) as i32 - 16383 - 63);
        let sign = if self.0.is_negative() { "-" } else { "" };
        if exponent >= 0 {
            return format!("{sign}{}", format_shifted(significand, exponent.unsigned_abs()));
        }
        // `scaled` is below 2^121, so that every longer shift gives 0 too.
        let (scaled, shift) = (u128::from(significand) * SCALE, exponent.unsigned_abs().min(127));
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
        let (step, mut carry) = (shift.min(29), 0);
        for group in &mut groups {
            let product = (*group << step) + carry;
            (*group, carry) = (product % BASE, product / BASE);
        }
        groups.extend((carry > 0).then_some(carry));
        shift -= step;
    }
    let digits: String = groups.iter().rev().map(|group| format!("{group:09}")).collect();
    digits.trim_start_matches('0').into()
}

/// A number in the syntax of C's `strtod`, other than NaN.
struct Literal<'a> {
    text: &'a str,
    /// 10 or 16, or `None` for infinity.
    radix: Option<u32>,
    /// The digits before and after the point.
    whole: &'a str,
    fraction: &'a str,
    /// Of 10 in a decimal number, and of 2 in a hexadecimal one.
    exponent: i64,
}

impl<'a> Literal<'a> {
    fn parse(text: &'a [u8]) -> Option<Literal<'a>> {
        let text = std::str::from_utf8(text).ok()?;
        let unsigned = |text: &'a str| text.strip_prefix(['+', '-']).unwrap_or(text);
        let body = unsigned(text);
        if body.eq_ignore_ascii_case("inf") || body.eq_ignore_ascii_case("infinity") {
            return Some(Literal { text, radix: None, whole: "", fraction: "", exponent: 0 });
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
        is_valid.then_some(Literal { text, radix: Some(radix), whole, fraction, exponent })
    }

    fn significant_digits(&self) -> impl Iterator<Item = char> {
        self.whole.chars().chain(self.fraction.chars()).skip_while(|digit| *digit == '0')
    }

    /// Whether a conversion with this result has neither overflowed nor rounded to zero.
    fn is_in_range(&self, is_zero: bool, is_infinite: bool) -> bool {
        !(is_zero || is_infinite) || self.significant_digits().next().is_none()
    }

    fn to_double(&self) -> Option<f64> {
        if self.radix != Some(16) {
            return self.text.parse().ok();
        }
        let number: Double = self.shortened().parse().ok()?;
        Some(f64::from_bits(number.to_bits() as u64))
    }

    /// The number with a bounded count of digits and a bounded exponent, which bounds the time of
    /// its conversion. A final 1 stands for omitted digits that are not all zero, so that a number
    /// just above a tie is still rounded up.
    fn shortened(&self) -> String {
        /// Far outside the range of every format.
        const EXPONENT_MAX: i64 = 100_000;
        let sign = if self.text.starts_with('-') { "-" } else { "" };
        let Some(radix) = self.radix else { return format!("{sign}inf") };
        let mut rest = self.significant_digits();
        let mut digits: String = rest.by_ref().take(FLOAT_DIGITS_MAX).collect();
        digits.push(if rest.any(|digit| digit != '0') { '1' } else { '0' });
        let omitted = self.significant_digits().count() as i64 - digits.len() as i64;
        let (prefix, mark, per_digit) = if radix == 16 { ("0x", 'p', 4) } else { ("", 'e', 1) };
        let exponent = self.exponent + (omitted - self.fraction.len() as i64) * per_digit;
        format!("{sign}{prefix}{digits}{mark}{}", exponent.clamp(-EXPONENT_MAX, EXPONENT_MAX))
    }
}
