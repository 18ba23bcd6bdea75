//! The keys that a command or a query refers to.
//!
//! The match on commands has no wildcard, so a new one must list its keys.

use crate::kv::bytes::Bytes;
use crate::kv::request::{Action, Command, Condition, Query, SetReply};

/// The keys that a request refers to.
pub(crate) enum Target<'a> {
    Nothing,
    Keys(&'a [Bytes]),
    /// A key whose old value or version an option of the command returns or compares.
    Inspected(&'a Bytes),
    Pairs(&'a [(Bytes, Bytes)]),
    FromTo(&'a Bytes, &'a Bytes),
    Range(&'a Bytes, Option<&'a Bytes>),
    Prefix(&'a Bytes),
    /// The names of any keys.
    Listing,
    Everything,
}

pub(crate) fn command_target(command: &Command) -> Target<'_> {
    match command {
        Command::Set { key, answer: SetReply::Old, .. }
        | Command::Set {
            key, condition: Condition::IfEqual(_) | Condition::IfVersion(_), ..
        }
        | Command::DeleteIfEqual { key, .. } => Target::Inspected(key),
        Command::Set { key, .. }
        | Command::GetAndDelete { key }
        | Command::GetAndExpire { key, .. }
        | Command::Append { key, .. }
        | Command::CompareAndSet { key, .. }
        | Command::Increment { key, .. }
        | Command::Expire { key, .. }
        | Command::Persist { key }
        | Command::SetRange { key, .. } => Target::Keys(std::slice::from_ref(key)),
        Command::Delete { keys } => Target::Keys(keys),
        Command::SetMany { pairs, .. } => Target::Pairs(pairs),
        Command::Rename { key, new_key, .. } | Command::Copy { key, new_key, .. } => {
            Target::FromTo(key, new_key)
        }
        Command::Flush => Target::Everything,
    }
}

pub(crate) fn query_target(query: &Query) -> Target<'_> {
    match query {
        Query::Range { from, to, .. } => Target::Range(from, to.as_ref()),
        Query::Scan { .. } | Query::Keys { .. } => Target::Listing,
        _ if query.keys().is_empty() => Target::Nothing,
        _ => Target::Keys(query.keys()),
    }
}

impl Action {
    /// The keys that it names. A script may use any key, and counts as naming none.
    pub(crate) fn keys(&self) -> Vec<&Bytes> {
        match self {
            Action::Command(command) => match command_target(command) {
                Target::Keys(keys) => keys.iter().collect(),
                Target::Inspected(key) => vec![key],
                Target::Pairs(pairs) => pairs.iter().map(|(key, _)| key).collect(),
                Target::FromTo(from, to) => vec![from, to],
                _ => Vec::new(),
            },
            Action::Query(query) => query.keys().iter().collect(),
            Action::Call(call) => call.keys().map(|(key, _)| key).collect(),
            Action::Script(_) => Vec::new(),
        }
    }
}
