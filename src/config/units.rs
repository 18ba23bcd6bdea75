//! Sizes, durations and server ids as people write them, in the file and on the command line.
//!
//! Each error says which forms are valid. The caller adds the name of the setting.

use std::time::Duration;

use super::text::with_lookalike;
use super::times::{multiply, parse_duration_ns};
use crate::config::naming::is_server_id;

/// The prefixes of the size units, in ascending order.
const PREFIXES: [&str; 5] = ["k", "m", "g", "t", "p"];

/// Parses `4096`, `100MB` or `1.5 GiB`, in any letter case. `MB` and `M` are powers of 1000, `MiB`
/// and `Mi` powers of 1024. A fraction of a byte is dropped.
pub fn parse_bytes(text: &str) -> Result<u64, String> {
    let compact = compact(text);
    let (number, unit) =
        compact.split_at(compact.find(char::is_alphabetic).unwrap_or(compact.len()));
    let unit = unit_bytes(&unit.to_ascii_lowercase());
    let bytes = unit.and_then(|unit| multiply(&number.replace('_', ""), unit));
    bytes.and_then(|bytes| u64::try_from(bytes).ok()).ok_or_else(|| {
        let valid = "write bytes, or a unit as in 100MB (MB is 1000000 bytes) or 1.5GiB (GiB is \
                     1073741824 bytes)";
        with_lookalike(format!("{text:?} is not a size; {valid}"), text)
    })
}

fn unit_bytes(unit: &str) -> Option<u128> {
    if matches!(unit, "" | "b" | "byte" | "bytes") {
        return Some(1);
    }
    let unit = unit.strip_suffix('b').unwrap_or(unit);
    let (prefix, base) = unit.strip_suffix('i').map_or((unit, 1000_u128), |prefix| (prefix, 1024));
    let (power, _) = (1..).zip(PREFIXES).find(|(_, known)| *known == prefix)?;
    Some(base.pow(power))
}

/// Parses `250ms`, `1.5s` or `1h 30m` into a whole number of `unit`, which is also the unit of a
/// plain number.
pub fn parse_duration(text: &str, unit: Duration) -> Result<u64, String> {
    if let Ok(number) = parse_number(text) {
        return Ok(number);
    }
    let nanos = parse_duration_ns(text).ok_or_else(|| {
        let valid = "write a whole number with a unit, as in 250ms, 5s, 10m, 1h or 7d";
        with_lookalike(format!("{text:?} is not a duration; {valid}"), text)
    })?;
    if !nanos.is_multiple_of(unit.as_nanos()) {
        return Err(format!("{text:?} is not a multiple of {unit:?}"));
    }
    u64::try_from(nanos / unit.as_nanos()).map_err(|_| format!("{text:?} is too long"))
}

/// Parses `2`, or `n2` as logs and `status` print it. The id of a replacement, such as `n1002`, is
/// returned as it is; [`place`](crate::config::naming::place) gives its `[[server]]` block.
pub fn parse_server_id(text: &str) -> Result<u32, String> {
    let digits = text.trim().strip_prefix(['n', 'N']).unwrap_or(text);
    let id = parse_number(digits).ok().and_then(|id| u32::try_from(id).ok());
    id.filter(|id| is_server_id(*id)).ok_or_else(|| {
        with_lookalike(format!("{text:?} is not a server id; use 1 to 255, or n1 to n255"), text)
    })
}

/// Parses digits, which underscores may group as in TOML.
pub(super) fn parse_number(text: &str) -> Result<u64, String> {
    let number = text.trim().replace('_', "").parse();
    number.map_err(|_| with_lookalike(format!("{text:?} is not a whole number"), text))
}

/// Removes spaces of any kind, except between two digits, where they may separate two numbers.
fn compact(text: &str) -> String {
    let mut compact = String::new();
    for word in text.split_whitespace() {
        if compact.ends_with(char::is_numeric) && word.starts_with(char::is_numeric) {
            compact.push(' ');
        }
        compact.push_str(word);
    }
    compact
}
