//! What is known about a data command before its arguments are parsed.

use super::arguments::Arguments;
use super::error::SyntaxError;
use crate::kv::command::{AclCategory, Arity, KeyAccess};
use crate::kv::request::Action;
use crate::kv::types::Spec;

/// Parses the arguments of a command, whose number has been checked.
pub(crate) type Parse = fn(Arguments) -> Result<Action, SyntaxError>;

/// One data command.
#[derive(Clone, Copy)]
pub(crate) struct Row {
    /// In upper case.
    pub(crate) name: &'static str,
    /// As HELP shows it.
    pub(crate) usage: &'static str,
    pub(crate) arity: Arity,
    pub(crate) section: Section,
    /// Whether some form of the command modifies the store.
    pub(crate) writes: bool,
    pub(crate) parse: Parse,
    pub(crate) categories: &'static [AclCategory],
    pub(crate) keys: Keys,
    pub(crate) summary: &'static str,
}

/// Where HELP lists a command, unless it belongs to one data type.
#[derive(Clone, Copy)]
pub(crate) enum Section {
    Data,
    Transactions,
    Expiry,
    Scan,
}

/// The access that a command needs to keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Keys {
    /// It names no key.
    Keyless,
    /// This access to each key that it names. An option that reads the old value adds `Read`.
    Named(KeyAccess),
    /// This access to its source, and this to its destination.
    FromTo(KeyAccess, KeyAccess),
    /// Read access to every possible key in its range.
    Range,
    /// None: it skips the keys that the user cannot read. In a transaction it is like `Range`.
    Filtered,
    /// This access to every possible key.
    All(KeyAccess),
    /// `ReadAndWrite` to its key. As in Redis, it also needs the right to the command that the
    /// script writes with, or `-@write` would not make a user read-only.
    Script,
    /// What its row in [`kv::types`](crate::kv::types) says about each key.
    Call,
    /// Whatever the commands that it wraps need.
    Inner,
}

impl Row {
    /// The row of a command that is always a call.
    pub(crate) const fn of(spec: &Spec) -> Row {
        Row {
            name: spec.name,
            usage: spec.usage,
            arity: spec.arity,
            section: Section::Data,
            writes: spec.writes(),
            parse: Arguments::call,
            categories: spec.categories,
            keys: match spec.categories {
                [AclCategory::PubSub, ..] => Keys::Keyless,
                _ => Keys::Call,
            },
            summary: spec.summary,
        }
    }
}
