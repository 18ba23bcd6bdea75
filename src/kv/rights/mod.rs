//! Evaluates a [user's rules](super::users): the commands, databases, keys and channels allowed.
//!
//! A client's server checks each command before it enters the log. The commands of a script are
//! known only when it runs, so every server checks those while it applies the entry. From cluster
//! version 6 these rules are therefore part of the log format.
//!
//! | file | content |
//! |---|---|
//! | `databases.rs` | whether a request is within the user's databases |
//! | `keys.rs` | whether an action is within the user's keys and channels |
//! | `target.rs` | the keys of a command or query |
//! | `patterns.rs` | the user's key patterns, compiled |

mod databases;
mod keys;
mod patterns;
mod target;

pub(crate) use target::{Target, command_target};

use super::access::AclCategory;
use super::bytes::Bytes;
use super::commands::{Spec, is};
use super::database::{Database, DatabaseSet};
use super::glob;
use super::request::Action;
use super::users::{CommandRule, Commands, User};
use patterns::KeyPatterns;

/// What one user may do.
#[derive(Clone, Debug)]
pub(crate) struct Permissions {
    starts_with_all_commands: bool,
    command_rules: Vec<CommandRule>,
    databases: DatabaseSet,
    pub(crate) keys: KeyPatterns,
    /// Each pattern as it was given, and compiled.
    channels: Vec<(Bytes, glob::Pattern)>,
}

/// What a user has no right to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Denied {
    Command,
    /// A database that the arguments name, or with `None` one that the command implies.
    Database(Option<Database>),
    Key(Bytes),
    Channel(Bytes),
    /// Some of the keys in the range that starts here.
    Range(Bytes),
    /// Some keys, and the command needs all.
    AllKeys,
    /// Some of the keys that a listing in a transaction or a script may visit.
    Listing,
}

impl Permissions {
    pub(crate) fn of(user: &User) -> Permissions {
        let compile = |pattern: &Bytes| (pattern.clone(), glob::Pattern::new(pattern));
        Permissions {
            starts_with_all_commands: user.starts_with_all_commands(),
            command_rules: user.command_rules().to_vec(),
            databases: user.databases(),
            keys: KeyPatterns::new(user.key_patterns()),
            channels: user.channel_patterns().iter().map(compile).collect(),
        }
    }

    /// `None` for a user with `+@all alldbs ~* &*`, who needs no check.
    pub(crate) fn unless_unrestricted(user: &User) -> Option<Permissions> {
        let is_unrestricted = user.starts_with_all_commands()
            && user.command_rules().is_empty()
            && user.databases() == DatabaseSet::ALL
            && matches!(user.key_patterns(), [it] if it.read && it.write && *it.pattern == *b"*")
            && matches!(user.channel_patterns(), [it] if **it == *b"*");
        (!is_unrestricted).then(|| Permissions::of(user))
    }

    /// Checks a command of a script, which has been parsed into `action`.
    pub(crate) fn check(
        &self,
        spec: &Spec,
        action: &Action,
        selected: Database,
    ) -> Result<(), Denied> {
        // Only a call has subcommands, and a rule can name only those that exist. The row of the
        // call has their categories, which that of OBJECT lacks.
        let (subcommand, categories) = match action {
            Action::Call(call) => {
                (call.arguments().first().map(|word| &**word), call.spec().categories)
            }
            _ => (None, spec.categories),
        };
        self.check_implied_databases(spec, categories, spec.keys, selected)?;
        self.check_named_databases(action.named_databases())?;
        if !self.may_run(spec.name, subcommand, categories) {
            return Err(Denied::Command);
        }
        self.check_action(spec.keys, action, true)
    }

    /// The last rule that covers the command decides. A rule that names a command or category of a
    /// later version covers none.
    pub(crate) fn may_run(
        &self,
        command: &str,
        subcommand: Option<&[u8]>,
        categories: &[AclCategory],
    ) -> bool {
        let covers = |rule: &&CommandRule| match &rule.commands {
            Commands::Category(name) => categories.iter().any(|it| is(name.as_bytes(), it.name())),
            Commands::Named(name) => match name.split_once('|') {
                Some((name, part)) => {
                    is(name.as_bytes(), command) && subcommand.is_some_and(|it| is(it, part))
                }
                None => is(name.as_bytes(), command),
            },
        };
        let rule = self.command_rules.iter().rfind(covers);
        rule.map_or(self.starts_with_all_commands, |rule| rule.is_allowed)
    }

    pub(crate) fn allows_channel(&self, channel: &[u8]) -> bool {
        self.channels.iter().any(|(_, pattern)| pattern.matches(channel))
            && !self.is_foreign_channel(channel)
    }

    /// As in Redis, a pattern must be one of the user's own, unless the user has all channels.
    pub(crate) fn allows_channel_pattern(&self, pattern: &[u8]) -> bool {
        self.channels.iter().any(|(own, _)| **own == *pattern || **own == *b"*")
    }
}
