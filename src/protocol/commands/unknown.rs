//! The errors for unknown commands and subcommands.
//!
//! They quote the request, as Redis does. But a mistyped AUTH is an unknown command with a password
//! in it, and client programs write errors to their logs. So a cluster with users quotes no
//! arguments. One without users omits only those that clearly hold a password.

use super::{redis_only, suggest};
use crate::kv::bytes::Bytes;
use crate::kv::commands::{Spec, is};
use crate::protocol::types::{InvalidRequest, excerpt};

/// Stands in an error for a word that may be a password.
pub const REDACTED: &str = "(redacted)";

const SHOWN_ARGUMENTS_MAX: usize = 4;

/// An excerpt has no more parts between its spaces than this.
const SHOWN_PARTS_MAX: usize = 33;

/// The words after which a request may have a password, and those that people guess for them.
const BEFORE_PASSWORD: [&str; 9] =
    ["AUTH", "AUTHENTICATE", "HELLO", "ACL", "SETUSER", "LOGIN", "PASS", "PASSWORD", "REQUIREPASS"];

pub fn command(word: &[u8], arguments: &[Bytes], has_users: bool) -> InvalidRequest {
    let arguments = &arguments[..arguments.len().min(SHOWN_ARGUMENTS_MAX)];
    let quoted = if has_users { &[] } else { before_password(word, arguments) };
    InvalidRequest::UnknownCommand {
        word: shown(word, has_users),
        arguments: quoted.iter().map(|argument| format!("'{}' ", excerpt(argument))).collect(),
        nearest: suggest::nearest(word),
    }
}

/// It starts like any unknown command's error, which clients test for.
fn left_out(what: &str, feature: &str) -> InvalidRequest {
    InvalidRequest::Other(format!("unknown {what}: {feature} are left out of this server"))
}

/// The arguments up to the first that may be a password.
fn before_password<'a>(word: &[u8], arguments: &'a [Bytes]) -> &'a [Bytes] {
    // The name of a Redis command is no typo. Only MIGRATE takes a password, after these arguments.
    if redis_only::contains(word) {
        return arguments;
    }
    let previous = std::iter::once(word).chain(arguments.iter().map(|it| &**it));
    let safe = previous.zip(arguments).take_while(|(previous, it)| !is_password(previous, it));
    &arguments[..safe.count()]
}

pub fn subcommand(spec: &Spec, word: &[u8], has_users: bool) -> InvalidRequest {
    InvalidRequest::UnknownSubcommand { command: spec.name, word: shown(word, has_users) }
}

/// A word that resembles no subcommand of ACL may be a password.
pub fn acl_subcommand(spec: &Spec, word: &[u8], has_users: bool) -> InvalidRequest {
    if is(word, "SAVE") || is(word, "LOAD") {
        let text = "ACL SAVE and ACL LOAD are not needed: users are kept in the replicated log, so \
                    every acknowledged change is already durable";
        return InvalidRequest::other(text);
    }
    match spec.subcommands.iter().any(|it| resembles(word, it.name)) {
        true => subcommand(spec, word, has_users),
        false => InvalidRequest::UnknownSubcommand { command: spec.name, word: REDACTED.into() },
    }
}

/// For a subcommand that would need a feature which this server lacks.
pub fn of_feature(feature: &str, word: &[u8], has_users: bool) -> InvalidRequest {
    left_out(&format!("subcommand '{}'", shown(word, has_users)), feature)
}

/// Whether a name is, or has run into, a rule of ACL SETUSER that holds a password or its hash.
pub fn holds_password_rule(name: &[u8]) -> bool {
    matches!(name, [b'#' | b'!', _, ..]) || name.contains(&b'>') || name.contains(&b'<')
}

/// A word as an error quotes it. A whole request may have been sent as one word, with or
/// without its spaces.
pub fn shown(word: &[u8], has_users: bool) -> String {
    if adds_password(word) || has_users && holds_password_rule(word) {
        return REDACTED.to_owned();
    }
    let parts: Vec<&[u8]> = word.split(u8::is_ascii_whitespace).take(SHOWN_PARTS_MAX).collect();
    let safe = match leading_keyword(word) {
        Some(keyword) if has_users && word.len() > keyword.len() + 1 => &word[..keyword.len()],
        _ if has_users && parts.len() > 1 => parts[0],
        _ if parts.windows(2).any(|pair| is_password(pair[0], pair[1])) => parts[0],
        _ => return excerpt(word),
    };
    format!("{}...", excerpt(safe))
}

/// Whether a word may be a password, judging by its form and by the word before it.
fn is_password(previous: &[u8], word: &[u8]) -> bool {
    adds_password(word) || BEFORE_PASSWORD.iter().any(|keyword| resembles(previous, keyword))
}

fn adds_password(word: &[u8]) -> bool {
    matches!(word, [b'>', _, ..])
}

/// Whether the word is at most one typo away from `name`.
fn resembles(word: &[u8], name: &str) -> bool {
    word.len().abs_diff(name.len()) <= 1
        && strsim::osa_distance(name, &String::from_utf8_lossy(word).to_ascii_uppercase()) <= 1
}

fn leading_keyword(word: &[u8]) -> Option<&'static str> {
    let leads = |keyword: &&str| word.get(..keyword.len()).is_some_and(|it| is(it, keyword));
    BEFORE_PASSWORD.into_iter().find(leads)
}
