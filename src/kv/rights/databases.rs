//! Whether a request is within a user's databases.
//!
//! As in Valkey, a command on keys needs the selected database, and a command that names other
//! databases needs those too. A connection starts in database 0, whether its user has it or not.

use super::{Denied, Permissions};
use crate::kv::access::AclCategory;
use crate::kv::bytes::parse_integer;
use crate::kv::commands::{Flag, Keys, Spec};
use crate::kv::database::{Database, DatabaseSet};
use crate::kv::request::Action;

impl Permissions {
    /// Checks the databases that a command needs whatever its arguments are. `categories` and
    /// `keys` are those of its subcommand, if it has one.
    pub(crate) fn check_implied_databases(
        &self,
        spec: &Spec,
        categories: &[AclCategory],
        keys: Keys,
        selected: Database,
    ) -> Result<(), Denied> {
        use AclCategory::{Keyspace, Read, Write};
        let is_on_data = [Keyspace, Read, Write].iter().any(|it| categories.contains(it));
        let uses_selected = match keys {
            Keys::Keyless | Keys::Channel | Keys::Inner => is_on_data,
            Keys::Listed([]) => !spec.has(Flag::NamesDatabases),
            _ => true,
        };
        let is_denied = spec.has(Flag::ReachesAllDatabases) && !self.allows_all_databases()
            || uses_selected && !self.allows_database(selected);
        if is_denied { Err(Denied::Database(None)) } else { Ok(()) }
    }

    /// Checks the databases among a command's arguments.
    pub(crate) fn check_named_databases(&self, named: DatabaseSet) -> Result<(), Denied> {
        match named.without(self.databases).iter().next() {
            Some(forbidden) => Err(Denied::Database(Some(forbidden))),
            None => Ok(()),
        }
    }

    pub(crate) fn allows_database(&self, database: Database) -> bool {
        self.databases.contains(database)
    }

    pub(crate) fn allows_all_databases(&self) -> bool {
        self.databases == DatabaseSet::ALL
    }

    /// Whether this is the channel of keyspace notifications about a database of other users.
    pub(crate) fn is_foreign_channel(&self, channel: &[u8]) -> bool {
        !self.allows_all_databases()
            && notifying_database(channel).is_some_and(|it| !self.allows_database(it))
    }
}

/// The database in a channel such as `__keyspace@1__:name`.
fn notifying_database(channel: &[u8]) -> Option<Database> {
    let rest = channel.strip_prefix(b"__keyspace@").or(channel.strip_prefix(b"__keyevent@"))?;
    let digits = rest.split(|byte| *byte == b'_').next()?;
    Database::new(parse_integer(digits)?)
}

impl Action {
    /// The databases among its arguments, as in MOVE. An invalid number fails the command.
    pub(crate) fn named_databases(&self) -> DatabaseSet {
        match self {
            Action::Call(call) if call.spec().has(Flag::NamesDatabases) => {
                let after_keys = call.arguments().iter().skip(call.keys().count());
                after_keys.filter_map(|word| Database::new(parse_integer(word)?)).collect()
            }
            _ => DatabaseSet::NONE,
        }
    }
}
