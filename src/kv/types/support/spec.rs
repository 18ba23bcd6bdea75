//! A row of a type's table: all that the rest of the server knows about a command.

use std::ops::Range;

use super::{Arguments, Budget, Executed, Reader, Writer};
use crate::kv::cluster::ClusterVersion;
use crate::kv::command::{AclCategory, Arity, Bytes, KeyAccess, parse_integer};
use crate::kv::store::Databases;

/// One command.
pub(crate) struct Spec {
    /// In upper case.
    pub(crate) name: &'static str,
    /// As HELP shows it: upper-case words are literal, `[]` marks optional parts.
    pub(crate) usage: &'static str,
    pub(crate) arity: Arity,
    pub(in crate::kv) run: Run,
    /// The same as in Redis.
    pub(crate) categories: &'static [AclCategory],
    /// Every key that the command reads or writes, and the access that a user needs to it.
    pub(crate) keys: &'static [(Positions, KeyAccess)],
    pub(crate) summary: &'static str,
    /// The cluster version that added the command.
    pub(crate) since: ClusterVersion,
}

/// The function of a command, by its effect on the store.
#[derive(Clone, Copy)]
pub(in crate::kv) enum Run {
    Read(fn(Reader<'_>, Arguments<'_>) -> Executed),
    /// It may need more memory, and is refused while the store is full.
    Grow(fn(&mut Writer<'_, '_>, Arguments<'_>) -> Executed),
    /// It only removes data, or is needed to work off a backlog.
    Shrink(fn(&mut Writer<'_, '_>, Arguments<'_>) -> Executed),
    /// It reads no key, but a table that all databases share.
    Inspect(fn(&Databases, &Budget, Arguments<'_>) -> Executed),
}

/// Where keys are among the arguments after the name, counted from 0.
#[derive(Clone, Copy)]
pub(crate) enum Positions {
    At(usize),
    /// From here to the end.
    From(usize),
    /// From here to the last but one.
    AllButLast(usize),
    /// The argument here says how many keys follow it.
    Counted(usize),
    /// It depends on the options.
    Found(fn(&[Bytes]) -> Range<usize>),
}

impl Spec {
    pub(crate) const fn writes(&self) -> bool {
        !matches!(self.run, Run::Read(_) | Run::Inspect(_))
    }

    /// Whether the command is refused while the store is full.
    pub(crate) fn may_grow(&self) -> bool {
        matches!(self.run, Run::Grow(_))
    }
}

impl Positions {
    /// A valid range of `arguments`. It is empty if a count is invalid, because the command fails.
    pub(crate) fn among(self, arguments: &[Bytes]) -> Range<usize> {
        let (start, count) = match self {
            Positions::At(at) => (at, 1),
            Positions::From(at) => (at, arguments.len().saturating_sub(at)),
            Positions::AllButLast(at) => (at, arguments.len().saturating_sub(at + 1)),
            Positions::Counted(at) => {
                let count = arguments.get(at).and_then(|count| parse_integer(count));
                (at + 1, count.and_then(|count| usize::try_from(count).ok()).unwrap_or(0))
            }
            Positions::Found(find) => return find(arguments),
        };
        let end = start.saturating_add(count);
        if end <= arguments.len() { start..end } else { 0..0 }
    }
}

/// A table of the commands that one cluster version added. A row has three lines:
///
/// 1. name, usage, [`Arity`], and the function with its kind of [`Run`];
/// 2. the ACL categories, and the [`Positions`] of its keys with their [`KeyAccess`];
/// 3. a summary.
macro_rules! commands {
    (since $since:ident;
     $($name:literal $usage:literal, $arity:ident($($count:literal),+), $kind:ident($run:expr),
       [$($category:ident)+] [$($positions:ident($at:expr): $access:ident),*],
       $summary:literal;)*) => {
        &[$($crate::kv::types::support::Spec {
            name: $name,
            usage: $usage,
            arity: $crate::kv::command::Arity::$arity($($count),+),
            run: $crate::kv::types::support::Run::$kind($run),
            categories: &[$($crate::kv::command::AclCategory::$category),+],
            keys: &[$((
                $crate::kv::types::support::Positions::$positions($at),
                $crate::kv::command::KeyAccess::$access,
            )),*],
            summary: $summary,
            since: $crate::kv::cluster::ClusterVersion::$since,
        }),*]
    };
}

pub(in crate::kv::types) use commands;
