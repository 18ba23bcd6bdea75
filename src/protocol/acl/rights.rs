//! A user's rules, evaluated against the command table.

use std::sync::{Arc, LazyLock};

use super::denial::Forbidden;
use crate::kv::bytes::Bytes;
use crate::kv::commands::Flag;
use crate::kv::database::Database;
use crate::kv::rights::{Permissions, Target};
use crate::kv::users::{DEFAULT_USER, User, Users};
use crate::protocol::commands::SubscriptionKind;
use crate::protocol::commands::permission::{CommandId, CommandSet, KeyAccess};
use crate::protocol::types::Reply;

/// What one user may do.
#[derive(Clone, Debug)]
pub struct Rights {
    name: Bytes,
    id: u64,
    revision: u64,
    /// What `permissions` says about each command, for a fast lookup.
    commands: CommandSet,
    pub(super) permissions: Permissions,
    is_unrestricted: bool,
}

impl Rights {
    /// The rights of this user. A rule that names a command or category of a later version has no
    /// effect, because this server has no such command.
    pub fn of(name: &[u8], user: &User) -> Rights {
        let permissions = Permissions::of(user);
        let mut commands = CommandSet::empty();
        for id in CommandId::all() {
            let subcommand = id.subcommand_name().map(str::as_bytes);
            let is_allowed = permissions.may_run(id.spec().name, subcommand, id.categories());
            commands.set(id, is_allowed || id.has(Flag::IsAlwaysAllowed));
        }
        let is_unrestricted = permissions.keys.allows_all(KeyAccess::ReadAndWrite)
            && permissions.allows_all_databases()
            && permissions.allows_channel_pattern(b"*")
            && CommandId::all().all(|id| commands.contains(id));
        let name = name.into();
        let id = user.id();
        let revision = user.revision();
        Rights { name, id, revision, commands, permissions, is_unrestricted }
    }

    /// The rights of `default` in a new cluster: everything.
    pub(crate) fn initial() -> Arc<Rights> {
        static INITIAL: LazyLock<Arc<Rights>> =
            LazyLock::new(|| Arc::new(Rights::of(DEFAULT_USER, Users::default().default_user())));
        Arc::clone(&INITIAL)
    }

    /// The user's name.
    pub fn name(&self) -> &Bytes {
        &self.name
    }

    /// The user's [id](User::id).
    pub fn id(&self) -> u64 {
        self.id
    }

    /// The user's [revision](User::revision) when these rights were evaluated.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Whether the user may run RAFT, or any of its subcommands.
    pub fn may_administer(&self) -> bool {
        let mut raft = CommandId::find(b"RAFT").into_iter().flat_map(CommandId::with_subcommands);
        raft.any(|id| self.commands.contains(id))
    }

    /// Whether the user may run STATUS or INFO.
    pub(crate) fn may_monitor(&self) -> bool {
        self.may_run("STATUS") || self.may_run("INFO")
    }

    /// Whether the user may run LOG, which shows all keys and values.
    pub(crate) fn may_read_log(&self) -> bool {
        self.may_run("LOG") && self.may_read_all_keys()
    }

    /// Whether the user may download a backup, which has all keys and all password hashes.
    pub(crate) fn may_back_up(&self) -> bool {
        let mut parts =
            CommandId::find(b"BACKUP").into_iter().flat_map(CommandId::with_subcommands);
        parts.all(|id| self.commands.contains(id)) && self.permissions.allows_all_databases()
    }

    /// Whether the user may run MONITOR, which shows the requests of all clients.
    pub(crate) fn may_run_monitor(&self) -> bool {
        self.may_run("MONITOR")
    }

    /// Whether the user may run SCAN and GET, which together show the keys of database 0.
    pub(crate) fn may_browse_keys(&self) -> bool {
        self.may_run("SCAN") && self.may_run("GET")
    }

    /// Whether a new connection of the user may run this command.
    fn may_run(&self, command: &str) -> bool {
        let id = CommandId::find(command.as_bytes());
        id.is_some_and(|id| self.check_command_in(id, Database::FIRST).is_ok())
    }

    /// Whether the user has this database.
    pub(crate) fn may_use(&self, database: Database) -> bool {
        self.permissions.allows_database(database)
    }

    /// Whether a message on this channel must be withheld, even if it matches a subscribed pattern.
    pub(crate) fn is_foreign_channel(&self, channel: &[u8]) -> bool {
        self.permissions.is_foreign_channel(channel)
    }

    /// Whether the user's key patterns allow reading this key.
    pub(crate) fn may_read_key(&self, key: &[u8]) -> bool {
        self.permissions.keys.allows(key, KeyAccess::Read)
    }

    /// Whether they allow reading every possible key that starts with `prefix`.
    pub(crate) fn may_read_prefix(&self, prefix: &[u8]) -> bool {
        self.permissions.check_prefix(prefix).is_ok()
    }

    /// Every key that they allow reading starts with exactly one of these. They are sorted.
    pub(crate) fn readable_prefixes(&self) -> Vec<&[u8]> {
        self.permissions.keys.readable_prefixes()
    }

    /// Whether they allow reading every key.
    pub(crate) fn may_read_all_keys(&self) -> bool {
        self.permissions.keys.allows_all(KeyAccess::Read)
    }

    /// Whether a running `FEED prefix` may go on under these rights. The error ends it.
    pub(crate) fn check_feed_prefix(&self, database: Database, prefix: &[u8]) -> Result<(), Reply> {
        let feed = CommandId::find(b"FEED").expect("FEED is in the table");
        let result = self
            .check_command_in(feed, database)
            .and_then(|()| self.check_target(feed, Target::Prefix(&prefix.into())));
        result.map_err(|forbidden| forbidden.error(&self.name).into())
    }

    /// Whether the user may run every command on every key and channel.
    pub(in crate::protocol) fn is_unrestricted(&self) -> bool {
        self.is_unrestricted
    }

    /// As in Redis, a channel must match one of the user's patterns. A pattern must be one of them,
    /// unless the user has all channels.
    pub(in crate::protocol) fn check_channels<'a>(
        &self,
        kind: SubscriptionKind,
        names: impl IntoIterator<Item = &'a Bytes>,
    ) -> Result<(), Forbidden> {
        let is_forbidden = |name: &&Bytes| match kind {
            SubscriptionKind::Pattern => !self.permissions.allows_channel_pattern(name),
            _ => !self.permissions.allows_channel(name),
        };
        let forbidden = names.into_iter().find(is_forbidden);
        forbidden.map_or(Ok(()), |name| Err(Forbidden::Channel(name.clone())))
    }

    pub(super) fn check_command(&self, id: CommandId) -> Result<(), Forbidden> {
        if self.commands.contains(id) { Ok(()) } else { Err(Forbidden::Command(id)) }
    }
}
