//! The whole command table: the rows of the [data types](crate::kv::commands), followed by those of
//! the commands about a connection or a server.

use super::{
    AclCategory, Server, acl, backup, connection, fault, inspection, pubsub, raft, scripts, server,
    tools, topology, transaction,
};
use crate::kv::commands::{self, CommandRow, Flag, Keys, Section, Spec, Subcommand, TABLE, is};

const FILES: &[&[CommandRow<Server>]] = &[
    scripts::COMMANDS,
    scripts::functions::COMMANDS,
    transaction::COMMANDS,
    server::COMMANDS,
    inspection::COMMANDS,
    tools::COMMANDS,
    raft::COMMANDS,
    backup::COMMANDS,
    fault::COMMANDS,
    acl::COMMANDS,
    topology::COMMANDS,
    connection::COMMANDS,
    pubsub::COMMANDS,
];

/// They are few and seldom sent, so a name that the index of the data types lacks is searched here.
static SERVER: [&CommandRow<Server>; CommandRow::count(FILES)] = CommandRow::concat(FILES);

/// The number of rows, with those that only the log has.
pub(super) const ROWS: usize = TABLE.len() + SERVER.len();

/// A command, or one of its subcommands. It travels with a request in place of the name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommandId {
    row: u16,
    /// The position of the subcommand in its row.
    part: Option<u8>,
}

impl CommandId {
    /// The command with this name, in any case.
    pub(crate) fn find(name: &[u8]) -> Option<CommandId> {
        let about_server = || SERVER.iter().position(|row| is(name, row.spec.name));
        commands::find(name).or_else(|| Some(TABLE.len() + about_server()?)).map(CommandId::at)
    }

    const fn at(row: usize) -> CommandId {
        CommandId { row: row as u16, part: None }
    }

    /// The command or subcommand with a name such as `get` or `config|get`.
    pub(crate) fn named(name: &[u8]) -> Option<CommandId> {
        match name.iter().position(|byte| *byte == b'|') {
            Some(bar) => CommandId::find(&name[..bar])?.subcommand(&name[bar + 1..]),
            None => CommandId::find(name),
        }
    }

    /// Every command in the order of COMMAND, each followed by its subcommands.
    pub(crate) fn all() -> impl Iterator<Item = CommandId> {
        LISTED.into_iter().flat_map(CommandId::with_subcommands)
    }

    /// This command's subcommand with this name.
    pub(crate) fn subcommand(self, name: &[u8]) -> Option<CommandId> {
        let mut parts = (0..).zip(self.spec().subcommands);
        parts
            .find(|(_, it)| is(name, it.name))
            .map(|(part, _)| CommandId { part: Some(part), ..self })
    }

    /// This command and its subcommands, or only this subcommand.
    pub(crate) fn with_subcommands(self) -> impl Iterator<Item = CommandId> {
        let subcommands = if self.part.is_none() { self.spec().subcommands } else { &[] };
        let parts =
            (0..).zip(subcommands).map(move |(part, _)| CommandId { part: Some(part), ..self });
        std::iter::once(self).chain(parts)
    }

    /// The row in the table, and the position among [`with_subcommands`](Self::with_subcommands).
    pub(crate) fn position(self) -> (usize, usize) {
        (self.row(), self.part.map_or(0, |part| usize::from(part) + 1))
    }

    /// The command's position in the table.
    pub(super) fn row(self) -> usize {
        usize::from(self.row)
    }

    pub(crate) const fn spec(self) -> &'static Spec {
        match (self.row as usize).checked_sub(TABLE.len()) {
            None => &TABLE[self.row as usize].spec,
            Some(row) => &SERVER[row].spec,
        }
    }

    /// Its function, if it is a command about a connection or a server.
    pub(super) fn server_function(self) -> Option<&'static Server> {
        usize::from(self.row).checked_sub(TABLE.len()).map(|row| &SERVER[row].run)
    }

    /// `get`, or `config|get`.
    pub(crate) fn name(self) -> String {
        let command = self.spec().name;
        let name = self.part().map_or(command.to_owned(), |it| format!("{command}|{}", it.name));
        name.to_ascii_lowercase()
    }

    /// The name of the subcommand, if this is one.
    pub(crate) fn subcommand_name(self) -> Option<&'static str> {
        self.part().map(|it| it.name)
    }

    pub(crate) fn categories(self) -> &'static [AclCategory] {
        self.part().map_or(self.spec().categories, |it| it.categories)
    }

    pub(crate) fn keys(self) -> Keys {
        self.part().and_then(|it| it.keys).unwrap_or(self.spec().keys)
    }

    pub(crate) fn waits(self) -> bool {
        self.has(Flag::Waits)
    }

    /// Whether the command has this flag.
    pub(crate) fn has(self, flag: Flag) -> bool {
        self.spec().has(flag)
    }

    pub(in crate::protocol) fn part(self) -> Option<&'static Subcommand> {
        self.spec().subcommands.get(usize::from(self.part?))
    }
}

/// The description of the command with this name.
pub(super) fn find(name: &[u8]) -> Option<&'static Spec> {
    CommandId::find(name).map(CommandId::spec)
}

/// The commands that a client can send, in the order in which HELP and COMMAND list them.
pub fn listed() -> impl Iterator<Item = &'static Spec> {
    LISTED.into_iter().map(CommandId::spec)
}

/// What a newcomer needs first. A command that is not named here is listed after these.
#[rustfmt::skip]
const LISTED_FIRST: &[&str] = &[
    "GET", "SET", "DEL", "EXISTS", "INCR", "DECR", "INCRBY", "DECRBY", "APPEND", "STRLEN",
    "GETRANGE", "SETRANGE", "GETV", "MGET", "MSET", "MSETNX", "SETNX", "GETSET", "GETDEL", "UNLINK",
    "TOUCH", "TYPE", "OBJECT", "SUBSTR", "RENAME", "RENAMENX", "COPY", "FLUSHALL", "FLUSHDB", "CAS",
    "DELEX", "TTL", "PTTL", "EXPIRE", "PEXPIRE", "EXPIREAT", "PEXPIREAT", "EXPIRETIME",
    "PEXPIRETIME", "PERSIST", "SETEX", "PSETEX", "GETEX", "TIME", "PREFIX", "RANGE", "SCAN", "KEYS",
    "DBSIZE",
];

/// [`LISTED_FIRST`], the commands about a connection or a server, and all other commands on data.
pub(crate) const LISTED: [CommandId; count_listed()] = {
    let mut listed = [CommandId::at(0); count_listed()];
    let mut next = LISTED_FIRST.len();
    let mut visited = 0;
    while visited < ROWS {
        let id = CommandId::at((TABLE.len() + visited) % ROWS);
        visited += 1;
        if is_listed(id) {
            let mut at = 0;
            while at < LISTED_FIRST.len() && !LISTED_FIRST[at].eq_ignore_ascii_case(id.spec().name)
            {
                at += 1;
            }
            if at == LISTED_FIRST.len() {
                at = next;
                next += 1;
            }
            listed[at] = id;
        }
    }
    listed
};

const fn is_listed(id: CommandId) -> bool {
    !matches!(id.spec().section, Section::Log)
}

const fn count_listed() -> usize {
    let mut count = 0;
    let mut row = 0;
    while row < ROWS {
        count += is_listed(CommandId::at(row)) as usize;
        row += 1;
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_in_the_category_write_has_a_function_that_may_write() {
        for spec in (0..ROWS).map(|row| CommandId::at(row).spec()) {
            assert!(spec.writes || !spec.is_in(AclCategory::Write), "{}", spec.name);
        }
    }

    #[test]
    fn the_name_of_each_command_leads_to_its_row_and_no_other() {
        for id in LISTED {
            let name = id.spec().name;
            assert_eq!(CommandId::find(name.to_lowercase().as_bytes()), Some(id), "{name}");
        }
    }

    #[test]
    fn a_call_that_only_the_log_has_is_no_command() {
        for name in ["SUBSCRIPTIONS", "SETTLEPOPS", "XLASTIDS"] {
            assert!(TABLE.iter().any(|row| row.spec.name == name));
            assert_eq!(CommandId::find(name.as_bytes()), None);
        }
    }
}
