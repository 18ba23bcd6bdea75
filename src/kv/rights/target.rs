//! The keys that a command or a query refers to.
//!
//! The matches have no wildcard, so a new command does not compile until its keys are listed.

use crate::kv::bytes::Bytes;
use crate::kv::request::{Command, Condition, Query, SetReply};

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
        Query::Get { key }
        | Query::GetVersioned { key }
        | Query::GetRange { key, .. }
        | Query::Type { key }
        | Query::Length { key }
        | Query::TimeToLive { key, .. } => Target::Keys(std::slice::from_ref(key)),
        Query::Exists { keys }
        | Query::GetMany { keys }
        | Query::Watch { keys }
        | Query::GetEach { keys } => Target::Keys(keys),
        Query::Time => Target::Nothing,
        Query::Range { from, to, .. } => Target::Range(from, to.as_ref()),
        Query::Scan { .. } | Query::Keys { .. } => Target::Listing,
        Query::Count | Query::AppliedIndex | Query::Echo { .. } | Query::Acknowledge => {
            Target::Nothing
        }
    }
}
