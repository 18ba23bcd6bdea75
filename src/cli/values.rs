//! Parsers for the values of flags, which take the same forms as in `cluster.toml`.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::config::{expand_home, parse_bytes, parse_duration};
use clap::builder::{PathBufValueParser, TypedValueParser};

use super::exit::Failure;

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

/// Refuses a flag that was copied from a document in which `--` had become a dash. It could
/// otherwise pass for an address or a file name.
pub fn check_dashes(arguments: impl Iterator<Item = OsString>) -> Result<(), Failure> {
    let is_dash = |it| matches!(it, '\u{2010}'..='\u{2015}' | '\u{2212}');
    let own = arguments.take_while(|argument| argument != "--");
    for argument in own.filter_map(|argument| argument.into_string().ok()) {
        if argument.trim_start_matches('-').starts_with(is_dash) && !Path::new(&argument).exists() {
            let text = format!("{argument} starts with a typographic dash: type - or -- instead");
            return Err(Failure::usage(text));
        }
    }
    Ok(())
}
