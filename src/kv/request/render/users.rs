//! Formats changes to the users. No hash or salt is ever shown.

use std::fmt;

use super::{limit, show, shown_for};
use crate::kv::users::{Commands, KeyPattern, Rule, UserChange};

/// A longer list of rules is truncated.
const SHOWN_RULES_MAX: usize = 32;

/// For example `ACL SETUSER ana on >(hidden) ~app:* +@read`.
impl fmt::Display for UserChange {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = shown_for(formatter);
        let rules_max = limit(formatter, SHOWN_RULES_MAX);
        match self {
            UserChange::Set { name, rules } => {
                write!(formatter, "ACL SETUSER {}", shown(name))?;
                for rule in rules.iter().take(rules_max) {
                    formatter.write_str(" ")?;
                    rule.fmt(formatter)?;
                }
                let hidden = rules.len().saturating_sub(rules_max);
                if hidden > 0 { write!(formatter, " …(+{hidden})") } else { Ok(()) }
            }
            UserChange::Delete { names } => show(formatter, "ACL DELUSER", names),
            UserChange::FirstPassword(_) => formatter.write_str("(first password of user default)"),
            UserChange::ResetDefault(_) => formatter.write_str("(reset of user default)"),
            UserChange::PeerSecret(_) => formatter.write_str("(secret of the servers)"),
            UserChange::DemandPeerSecret => formatter.write_str("(all servers have the secret)"),
        }
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = shown_for(formatter);
        let word = match self {
            Rule::On => "on",
            Rule::Off => "off",
            Rule::NoPassword => "nopass",
            Rule::ResetPasswords => "resetpass",
            Rule::AddPassword(_) => ">(hidden)",
            Rule::RemovePassword(_) => "<(hidden)",
            Rule::AllKeys => "~*",
            Rule::ResetKeys => "resetkeys",
            Rule::Keys(keys) => return show_keys(formatter, keys),
            Rule::AllChannels => "&*",
            Rule::ResetChannels => "resetchannels",
            Rule::Channels(pattern) => return write!(formatter, "&{}", shown(pattern)),
            Rule::AllCommands => "+@all",
            Rule::NoCommands => "-@all",
            Rule::Allow(commands) => return show_commands(formatter, '+', commands),
            Rule::Deny(commands) => return show_commands(formatter, '-', commands),
            Rule::Reset => "reset",
            Rule::AllDatabases => "alldbs",
            Rule::Databases(databases) if databases.is_empty() => "resetdbs",
            Rule::Databases(databases) => return write!(formatter, "db={databases}"),
        };
        formatter.write_str(word)
    }
}

fn show_keys(formatter: &mut fmt::Formatter<'_>, keys: &KeyPattern) -> fmt::Result {
    let shown = shown_for(formatter);
    let access = match (keys.read, keys.write) {
        (true, true) => "",
        (true, false) => "%R",
        (false, true) => "%W",
        (false, false) => "%",
    };
    write!(formatter, "{access}~{}", shown(&keys.pattern))
}

fn show_commands(out: &mut fmt::Formatter<'_>, sign: char, commands: &Commands) -> fmt::Result {
    let shown = shown_for(out);
    let at = if matches!(commands, Commands::Category(_)) { "@" } else { "" };
    write!(out, "{sign}{at}{}", shown(commands.name().as_bytes()))
}
