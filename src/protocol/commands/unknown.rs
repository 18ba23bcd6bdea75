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

/// The words after which a request may have a password, and those that people guess for them.
const BEFORE_PASSWORD: [&str; 6] = ["AUTH", "HELLO", "ACL", "SETUSER", "LOGIN", "PASS"];

/// The subcommands of ACL that only Redis has.
const UNSUPPORTED_ACL: [&str; 2] = ["LOAD", "SAVE"];

/// With `is_discreet`, no argument is quoted.
pub fn command(word: &[u8], arguments: &[Bytes], is_discreet: bool) -> InvalidRequest {
    let nearest = suggest::nearest(word);
    let hides_arguments = is_discreet
        || may_precede_password(word)
        || nearest.is_some_and(|name| may_precede_password(name.as_bytes()))
        || arguments.iter().any(|it| may_precede_password(it) || is_password_rule(it));
    let quoted = arguments.iter().take(if hides_arguments { 0 } else { SHOWN_ARGUMENTS_MAX });
    InvalidRequest::UnknownCommand {
        word: shown(word),
        arguments: quoted.map(|argument| format!("'{}' ", excerpt(argument))).collect(),
        nearest,
    }
}

pub fn subcommand(spec: &CommandSpec, word: &[u8]) -> InvalidRequest {
    let upper = String::from_utf8_lossy(&word[..word.len().min(16)]).to_ascii_uppercase();
    let names = spec.subcommands.iter().map(|it| it.name).chain(UNSUPPORTED_ACL);
    let is_typo = || names.into_iter().any(|name| strsim::osa_distance(name, &upper) <= 1);
    let word = if spec.name != "ACL" || is_typo() { shown(word) } else { REDACTED.to_owned() };
    InvalidRequest::UnknownSubcommand { command: spec.name, word }
}

/// Whether the word has the form of a rule of ACL SETUSER that holds a password or its hash.
pub fn is_password_rule(word: &[u8]) -> bool {
    matches!(word, [b'>' | b'<' | b'#' | b'!', _, ..])
}

/// A word as an error quotes it. A whole request may have been sent as one word, with or
/// without its spaces.
pub fn shown(word: &[u8]) -> String {
    let mut parts = word.split(u8::is_ascii_whitespace);
    let first = parts.next().unwrap_or_default();
    if is_password_rule(word) {
        return REDACTED.to_owned();
    }
    if let Some(keyword) = leading_keyword(word).filter(|it| word.len() > it.len() + 1) {
        return format!("{}...", excerpt(&word[..keyword.len()]));
    }
    let is_sensitive = |part: &[u8]| may_precede_password(part) || is_password_rule(part);
    let is_misspelled = || suggest::nearest(first).is_some_and(|it| is_sensitive(it.as_bytes()));
    match first.len() < word.len() && (is_misspelled() || parts.any(is_sensitive)) {
        true => format!("{}...", excerpt(first)),
        false => excerpt(word),
    }
}

fn may_precede_password(word: &[u8]) -> bool {
    leading_keyword(word).is_some()
}

fn leading_keyword(word: &[u8]) -> Option<&'static str> {
    let leads = |keyword: &&str| {
        word.get(..keyword.len()).is_some_and(|it| it.eq_ignore_ascii_case(keyword.as_bytes()))
    };
    BEFORE_PASSWORD.into_iter().find(leads)
}
