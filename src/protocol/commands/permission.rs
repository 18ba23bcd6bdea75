//! What a command demands of a user: the ACL columns of the command table.
//!
//! This file only describes commands. [`acl`](crate::protocol::acl) compares the descriptions with
//! a user's rights, and takes part in parsing as a [`Guard`].

use super::arguments::is;
use super::{COMMANDS, CommandSpec, Invocation};
pub(crate) use crate::kv::command::{AclCategory, KeyAccess};
pub(crate) use crate::kv::syntax::Keys;
use crate::kv::types::NameIndex;
use crate::protocol::types::InvalidRequest;

/// The commands that every connection may send, even before it has authenticated.
const ALWAYS_ALLOWED: [&str; 4] = ["AUTH", "HELLO", "QUIT", "RESET"];

/// A subcommand, which has categories of its own.
pub struct Subcommand {
    /// In upper case.
    pub name: &'static str,
    pub acl_categories: &'static [AclCategory],
    /// The access that it needs to keys, if that differs from its command's.
    pub keys: Option<Keys>,
}

/// What a right applies to: a command, or one of its subcommands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommandId {
    row: u16,
    /// 0 for the command itself, otherwise one more than the position of the subcommand.
    part: u8,
}

impl CommandId {
    /// The command with this name.
    pub fn find(name: &[u8]) -> Option<CommandId> {
        static INDEX: NameIndex = {
            let (mut index, mut row) = (NameIndex::EMPTY, 0);
            while row < COMMANDS.len() {
                index.insert(COMMANDS[row].name, row);
                row += 1;
            }
            index
        };
        let row = INDEX.candidates(name).find(|row| is(name, COMMANDS[*row].name))?;
        Some(CommandId { row: u16::try_from(row).ok()?, part: 0 })
    }

    /// The command or subcommand with a name such as `get` or `config|get`.
    pub fn named(name: &[u8]) -> Option<CommandId> {
        match name.iter().position(|byte| *byte == b'|') {
            Some(bar) => CommandId::find(&name[..bar])?.subcommand(&name[bar + 1..]),
            None => CommandId::find(name),
        }
    }

    /// Every command, each followed by its subcommands.
    pub fn all() -> impl Iterator<Item = CommandId> {
        (0..).zip(COMMANDS).flat_map(|(row, _)| CommandId { row, part: 0 }.with_subcommands())
    }

    /// This command's subcommand with this name.
    pub fn subcommand(self, name: &[u8]) -> Option<CommandId> {
        let mut parts = (1..).zip(self.spec().subcommands);
        parts.find(|(_, it)| is(name, it.name)).map(|(part, _)| CommandId { part, ..self })
    }

    /// This command and its subcommands, or only this subcommand.
    pub fn with_subcommands(self) -> impl Iterator<Item = CommandId> {
        let subcommands = if self.part == 0 { self.spec().subcommands } else { &[] };
        let parts = (1..).zip(subcommands).map(move |(part, _)| CommandId { part, ..self });
        std::iter::once(self).chain(parts)
    }

    /// The row in the table, and the position among [`with_subcommands`](Self::with_subcommands).
    pub fn position(self) -> (usize, usize) {
        (usize::from(self.row), usize::from(self.part))
    }

    pub fn spec(self) -> &'static CommandSpec {
        &COMMANDS[usize::from(self.row)]
    }

    /// `get`, or `config|get`.
    pub fn name(self) -> String {
        let command = self.spec().name;
        let name = self.part().map_or(command.to_owned(), |it| format!("{command}|{}", it.name));
        name.to_ascii_lowercase()
    }

    /// The name of the subcommand, if this is one.
    pub fn subcommand_name(self) -> Option<&'static str> {
        self.part().map(|it| it.name)
    }

    pub fn categories(self) -> &'static [AclCategory] {
        self.part().map_or(self.spec().acl_categories, |it| it.acl_categories)
    }

    pub fn keys(self) -> Keys {
        self.part().and_then(|it| it.keys).unwrap_or(self.spec().keys)
    }

    /// Whether the client asks it to wait.
    pub fn waits(self) -> bool {
        matches!(self.spec().name, "WAIT" | "WAITAOF" | "WAITINDEX")
    }

    pub fn is_always_allowed(self) -> bool {
        ALWAYS_ALLOWED.contains(&self.spec().name)
    }

    fn part(self) -> Option<&'static Subcommand> {
        self.spec().subcommands.get(usize::from(self.part).checked_sub(1)?)
    }
}

/// A set of commands and subcommands: a word for each row of the table, and a bit for each part.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommandSet(Vec<u64>);

impl CommandSet {
    pub fn empty() -> CommandSet {
        CommandSet(vec![0; COMMANDS.len()])
    }

    pub fn contains(&self, id: CommandId) -> bool {
        self.0[usize::from(id.row)] >> id.part & 1 == 1
    }

    pub fn set(&mut self, id: CommandId, is_member: bool) {
        let word = &mut self.0[usize::from(id.row)];
        *word = *word & !(1 << id.part) | u64::from(is_member) << id.part;
    }
}

/// Decides whether a command may run. It is consulted for a wrapped command too.
pub(in crate::protocol) trait Guard {
    /// Called before the arguments are parsed, because parsing can cache a script.
    fn check_command(&self, id: CommandId) -> Result<(), InvalidRequest>;

    /// Called with the result of parsing.
    fn check_keys(&self, id: CommandId, invocation: &Invocation) -> Result<(), InvalidRequest>;
}
