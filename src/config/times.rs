//! Times and durations as text. Nothing here reads a clock, so every module may use it.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

const SECOND_NS: u128 = 1_000_000_000;

/// Each unit, and its length in nanoseconds.
const UNITS: [(&str, u128); 5] = [
    ("ms", 1_000_000),
    ("s", SECOND_NS),
    ("m", 60 * SECOND_NS),
    ("h", 3_600 * SECOND_NS),
    ("d", 86_400 * SECOND_NS),
];

/// Parses a sum of numbers with units, such as `250ms`, `1.5s` or `1h 30m`.
pub(crate) fn parse_duration_ns(text: &str) -> Option<u128> {
    let text: String = text.split_whitespace().collect();
    let mut rest = text.as_str();
    let mut total_ns = 0_u128;
    while !rest.is_empty() {
        let (number, tail) = rest.split_at(rest.find(char::is_alphabetic)?);
        rest = tail.trim_start_matches(char::is_alphabetic);
        let unit = tail.strip_suffix(rest)?;
        let (_, unit_ns) = UNITS.iter().find(|(name, _)| *name == unit)?;
        total_ns = total_ns.checked_add(multiply(number, *unit_ns)?)?;
    }
    (!text.is_empty()).then_some(total_ns)
}

/// A decimal number times `unit`, rounded down, without the errors of floating point.
pub(super) fn multiply(number: &str, unit: u128) -> Option<u128> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    // In much of the world, `1.000` bytes are a thousand.
    if unit == 1 && !fraction.is_empty() {
        return None;
    }
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
    Some(digits.checked_mul(unit)? / 10_u128.checked_pow(u32::try_from(fraction.len()).ok()?)?)
}

/// Parses RFC 3339, which has a zone. `None` also for a time before 1970.
pub(crate) fn parse_unix_ms(text: &str) -> Option<u64> {
    let unix_ns = OffsetDateTime::parse(text, &Rfc3339).ok()?.unix_timestamp_nanos();
    u64::try_from(unix_ns / 1_000_000).ok()
}

/// For example `2026-03-14T09:26:53.250Z`. A time outside the years 1970 to 9999 becomes the
/// nearest time within them.
pub(crate) fn format_millis(time: SystemTime) -> String {
    const LATEST: Duration = Duration::from_millis(253_402_300_799_999);
    let time = OffsetDateTime::from(time.clamp(UNIX_EPOCH, UNIX_EPOCH + LATEST));
    let (hour, minute, second, milli) = time.to_hms_milli();
    format!("{}T{hour:02}:{minute:02}:{second:02}.{milli:03}Z", time.date())
}

pub(crate) fn format_unix_ms(unix_ms: u64) -> String {
    format_millis(UNIX_EPOCH + Duration::from_millis(unix_ms))
}

/// For example `2026-03-14T09:26:53Z`.
pub(crate) fn format_seconds(time: SystemTime) -> String {
    format!("{}Z", &format_millis(time)[.."2026-03-14T09:26:53".len()])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_is_a_sum_of_numbers_with_units() {
        for (text, ms) in [
            ("250ms", 250),
            ("1.5s", 1_500),
            (" 1h 30 m ", 5_400_000),
            ("1 000 ms", 1_000),
            ("7d", 7 * 86_400_000),
        ] {
            assert_eq!(parse_duration_ns(text), Some(ms * 1_000_000), "{text}");
        }
        let too_long = format!("{}d", u128::MAX);
        for text in ["", " ", "5", "s", "1h30", "5S", "-1s", "1,5s", "1.2.3s", "1M", &too_long] {
            assert_eq!(parse_duration_ns(text), None, "{text}");
        }
    }

    #[test]
    fn every_time_has_a_text_of_the_same_length() {
        let text = "2024-02-29T03:04:05.006Z";
        assert_eq!(parse_unix_ms(text), Some(1_709_175_845_006));
        assert_eq!(format_unix_ms(1_709_175_845_006), text);
        assert_eq!(format_unix_ms(u64::MAX), "9999-12-31T23:59:59.999Z");
        assert_eq!(format_seconds(UNIX_EPOCH - Duration::from_secs(1)), "1970-01-01T00:00:00Z");
    }
}
