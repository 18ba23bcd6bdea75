//! The errors for unknown commands and subcommands.
//!
//! They quote the request, as Redis does. But a mistyped AUTH is an unknown command with a password
//! in it, and client programs write errors to their logs. So nothing is quoted that may be a
//! password.

use super::{CommandSpec, suggest};
use crate::kv::command::Bytes;
use crate::protocol::types::{InvalidRequest, excerpt};

/// Stands in an error for a word that may be a password.
pub const REDACTED: &str = "(redacted)";

const SHOWN_ARGUMENTS_MAX: usize = 4;

/// An excerpt has no more parts between its spaces than this.
const SHOWN_PARTS_MAX: usize = 33;

/// The words after which a request may have a password, and those that people guess for them.
const BEFORE_PASSWORD: [&str; 7] =
    ["AUTH", "HELLO", "ACL", "SETUSER", "LOGIN", "PASS", "REQUIREPASS"];

/// The subcommands of ACL that only Redis has.
const UNSUPPORTED_ACL: [&str; 2] = ["LOAD", "SAVE"];

/// With `is_discreet`, no argument is quoted.
pub fn command(word: &[u8], arguments: &[Bytes], is_discreet: bool) -> InvalidRequest {
    let nearest = suggest::nearest(word);
    let quoted = &arguments[..arguments.len().min(SHOWN_ARGUMENTS_MAX)];
    let is_hidden = is_discreet
        || suggests_password(word)
        || nearest.is_some_and(|name| BEFORE_PASSWORD.contains(&name))
        || quoted.iter().any(|argument| suggests_password(argument));
    let quoted = quoted.iter().filter(|_| !is_hidden);
    InvalidRequest::UnknownCommand {
        word: shown(word),
        arguments: quoted.map(|argument| format!("'{}' ", excerpt(argument))).collect(),
        nearest,
    }
}

pub fn subcommand(spec: &CommandSpec, word: &[u8]) -> InvalidRequest {
    let mut names = spec.subcommands.iter().map(|it| it.name).chain(UNSUPPORTED_ACL);
    let is_safe = spec.name != "ACL" || names.any(|name| resembles(word, name));
    let word = if is_safe { shown(word) } else { REDACTED.to_owned() };
    InvalidRequest::UnknownSubcommand { command: spec.name, word }
}

/// Whether the word has the form of a rule of ACL SETUSER that holds a password or its hash.
pub fn is_password_rule(word: &[u8]) -> bool {
    matches!(word, [b'>' | b'<' | b'#' | b'!', _, ..])
}

/// A word as an error quotes it. A whole request may have been sent as one word, with or
/// without its spaces.
pub fn shown(word: &[u8]) -> String {
    if is_password_rule(word) {
        return REDACTED.to_owned();
    }
    let mut parts = word.split(u8::is_ascii_whitespace).take(SHOWN_PARTS_MAX);
    let first = parts.clone().next().unwrap_or_default();
    let safe = match leading_keyword(word) {
        Some(keyword) if word.len() > keyword.len() + 1 => &word[..keyword.len()],
        _ if first.len() < word.len() && parts.any(suggests_password) => first,
        _ => return excerpt(word),
    };
    format!("{}...", excerpt(safe))
}

/// Whether the word is a password, or may be followed by one.
fn suggests_password(word: &[u8]) -> bool {
    is_password_rule(word)
        || leading_keyword(word).is_some()
        || BEFORE_PASSWORD.iter().any(|keyword| resembles(word, keyword))
}

/// Whether the word is at most one typo away from `name`.
fn resembles(word: &[u8], name: &str) -> bool {
    word.len().abs_diff(name.len()) <= 1
        && strsim::osa_distance(name, &String::from_utf8_lossy(word).to_ascii_uppercase()) <= 1
}

fn leading_keyword(word: &[u8]) -> Option<&'static str> {
    let leads = |keyword: &&str| {
        word.get(..keyword.len()).is_some_and(|it| it.eq_ignore_ascii_case(keyword.as_bytes()))
    };
    BEFORE_PASSWORD.into_iter().find(leads)
}
