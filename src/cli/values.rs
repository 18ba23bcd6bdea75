//! Parsers for the values of flags, which take the same forms as in `cluster.toml`.

use std::path::PathBuf;
use std::time::Duration;

use crate::config::{expand_home, parse_bytes, parse_duration};
use clap::builder::{PathBufValueParser, TypedValueParser};

/// A path whose leading `~` the shell may have left alone, as in `--to=~/blue.snap`.
pub fn path() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().try_map(|path| expand_home(&path))
}

/// A size from 1 to `max` bytes.
pub fn bytes(max: u64) -> impl TypedValueParser<Value = usize> {
    move |text: &str| within(parse_bytes(text)?, max, "bytes").map(|bytes| bytes as usize)
}

/// A duration from 1 to `max` milliseconds.
pub fn milliseconds(max: u64) -> impl TypedValueParser<Value = u64> {
    move |text: &str| within(parse_duration(text, Duration::from_millis(1))?, max, "ms")
}

fn within(number: u64, max: u64, unit: &str) -> Result<u64, String> {
    match (1..=max).contains(&number) {
        true => Ok(number),
        false => Err(format!("{number} is not from 1 to {max} {unit}")),
    }
}
