//! How access control takes part in parsing.
//!
//! A row only says what its command demands of a user. [`acl`](crate::protocol::acl) compares that
//! with the user's rights, as a [`Guard`].

pub use super::CommandId;
use super::Invocation;
use super::table::ROWS;
pub(crate) use crate::kv::access::KeyAccess;
use crate::protocol::types::InvalidRequest;

/// A set of commands and subcommands: a word for each row of the table, and a bit for each part.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommandSet(Vec<u64>);

impl CommandSet {
    pub fn empty() -> CommandSet {
        CommandSet(vec![0; ROWS])
    }

    pub fn contains(&self, id: CommandId) -> bool {
        let (row, part) = id.position();
        self.0[row] >> part & 1 == 1
    }

    pub fn set(&mut self, id: CommandId, is_member: bool) {
        let (row, part) = id.position();
        let word = &mut self.0[row];
        *word = *word & !(1 << part) | u64::from(is_member) << part;
    }
}

/// Decides whether a command may run. It is consulted for a wrapped command too.
pub(crate) trait Guard {
    /// Called before the arguments are parsed, because parsing can cache a script.
    fn check_command(&self, id: CommandId) -> Result<(), InvalidRequest>;

    /// Called with the result of parsing.
    fn check_keys(&self, id: CommandId, invocation: &Invocation) -> Result<(), InvalidRequest>;
}
