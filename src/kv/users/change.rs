//! The log entry that changes users.
//!
//! Postcard encodes variants and fields by position, so their order is part of the formats of the
//! log and of snapshots. Add new variants at the end.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::kv::bytes::Bytes;
use crate::kv::cluster::{ClusterVersion, since};
use crate::kv::database::DatabaseSet;

/// A change to the users, from cluster version 6. It takes effect entirely or not at all.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum UserChange {
    /// ACL SETUSER name rule… → `Done`. A new user starts as `off resetchannels -@all`.
    Set {
        /// The user, who is created if necessary.
        name: Bytes,
        /// The rules, applied in this order.
        rules: Vec<Rule>,
    },
    /// ACL DELUSER name… → `Integer`: how many existed.
    Delete {
        /// The users. `default` cannot be deleted.
        names: Vec<Bytes>,
    },
    /// Gives `default` the password from a server's configuration → `Done`, or `Nothing` if
    /// authentication has ever been on.
    FirstPassword(PasswordHash),
    /// Makes `default` a user with all rights and only this password → `Done`, or `Nothing` if a
    /// recent reset had the same salt. A server that crashes may submit its reset twice.
    ResetDefault(PasswordHash),
    /// Gives the cluster its secret → `Done`, or `Nothing` if it has one.
    PeerSecret(Secret),
    /// Every member has stored that secret → `Done`, or `Nothing` if there is none.
    DemandPeerSecret,
}

/// What the servers prove to each other, from cluster version 9. It never changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct PeerSecret {
    pub(crate) secret: Secret,
    /// While authentication is on, a peer without TLS is refused unless it gives a proof.
    pub(crate) is_demanded: bool,
}

/// Random bytes, which no log line shows.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Secret(pub [u8; 32]);

impl fmt::Debug for Secret {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_tuple("Secret").finish_non_exhaustive()
    }
}

impl UserChange {
    /// The lowest cluster version whose servers know this change.
    pub(in crate::kv) fn since(&self) -> ClusterVersion {
        match self {
            UserChange::Set { rules, .. } => {
                rules.iter().map(Rule::since).max().unwrap_or(since::USERS)
            }
            UserChange::PeerSecret(_) | UserChange::DemandPeerSecret => since::PEER_SECRET,
            _ => since::USERS,
        }
    }

    /// Whether a client asked for the change. A server submits the others on its own authority, so
    /// they do not depend on any user's revision.
    pub fn is_from_client(&self) -> bool {
        matches!(self, UserChange::Set { .. } | UserChange::Delete { .. })
    }
}

/// One rule of ACL SETUSER, with the meaning that it has in Redis 7.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Rule {
    /// `on`: the user can authenticate.
    On,
    /// `off`: the user cannot authenticate. Connections that already have are unaffected.
    Off,
    /// `nopass`: removes the passwords, and accepts any.
    NoPassword,
    /// `resetpass`: removes the passwords and `nopass`, so that none is accepted.
    ResetPasswords,
    /// `>password`, `#hash`: adds a password and removes `nopass`.
    AddPassword(PasswordHash),
    /// `<password`, `!hash`: removes a password, given as its hash under each salt that the user
    /// has. It is an error if the user has none of them.
    RemovePassword(Vec<PasswordHash>),
    /// `allkeys`, `~*`: replaces the key patterns.
    AllKeys,
    /// `resetkeys`: removes the key patterns.
    ResetKeys,
    /// `~pattern`, `%R~pattern`, `%W~pattern`: adds access. It is an error after `allkeys`.
    Keys(KeyPattern),
    /// `allchannels`, `&*`: replaces the channel patterns.
    AllChannels,
    /// `resetchannels`: removes the channel patterns.
    ResetChannels,
    /// `&pattern`: adds a channel pattern. It is an error after `allchannels`.
    Channels(Bytes),
    /// `allcommands`, `+@all`: replaces the command rules.
    AllCommands,
    /// `nocommands`, `-@all`: replaces the command rules.
    NoCommands,
    /// `+name`, `+@category`.
    Allow(Commands),
    /// `-name`, `-@category`.
    Deny(Commands),
    /// `reset`: `resetpass resetkeys resetchannels alldbs off -@all`.
    Reset,
    /// Valkey's `alldbs`: gives access to every database, which a new user has.
    AllDatabases,
    /// Valkey's `db=1,2` and `resetdbs`: gives access to these databases, and to no other.
    Databases(DatabaseSet),
}

impl Rule {
    /// The lowest cluster version whose servers know this rule.
    pub(crate) fn since(&self) -> ClusterVersion {
        match self {
            Rule::AllDatabases | Rule::Databases(_) => since::DATABASE_RIGHTS,
            _ => since::USERS,
        }
    }
}

/// The commands that a rule refers to, by lower-case name. Names keep their meaning when a later
/// version adds commands, which positions in a command table would not.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Commands {
    /// A command with all its subcommands, such as `config`, or one subcommand: `config|get`.
    Named(String),
    /// A category, without the `@`.
    Category(String),
}

impl Commands {
    /// The name of the command or category.
    pub fn name(&self) -> &str {
        let (Commands::Named(name) | Commands::Category(name)) = self;
        name
    }

    /// Whether the names alone show that `self` covers every command of `other`.
    pub(super) fn includes(&self, other: &Commands) -> bool {
        match (self, other) {
            (Commands::Named(command), Commands::Named(other)) => other
                .strip_prefix(command.as_str())
                .is_some_and(|rest| rest.is_empty() || rest.starts_with('|')),
            _ => self == other,
        }
    }
}

/// A stored rule about commands.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct CommandRule {
    /// `+` or `-`.
    pub is_allowed: bool,
    /// The commands that it decides.
    pub commands: Commands,
}

/// Access to the keys that match a glob pattern.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct KeyPattern {
    /// The pattern.
    pub pattern: Bytes,
    /// The keys may be read.
    pub read: bool,
    /// The keys may be written.
    pub write: bool,
}

impl KeyPattern {
    /// `%R~pattern`, `%W~pattern`, or with both kinds of access `~pattern`.
    pub fn new(pattern: Bytes, read: bool, write: bool) -> KeyPattern {
        KeyPattern { pattern, read, write }
    }

    /// `~*`
    pub(super) fn all() -> KeyPattern {
        KeyPattern::new("*".into(), true, true)
    }
}

/// PBKDF2-HMAC-SHA256 of the SHA-256 of a password. The state machine never computes one.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct PasswordHash {
    /// The number of iterations. In a stored hash it is at least 1.
    pub iterations: u32,
    /// The random salt.
    pub salt: [u8; 16],
    /// The derived key. To verify a password, compare it in constant time and not with `==`.
    pub hash: [u8; 32],
}

impl PasswordHash {
    /// A hash with the parameters that produced it.
    pub fn new(iterations: u32, salt: [u8; 16], hash: [u8; 32]) -> PasswordHash {
        PasswordHash { iterations, salt, hash }
    }
}

/// Hides the salt and the hash, with which passwords could be guessed offline.
impl fmt::Debug for PasswordHash {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("PasswordHash").finish_non_exhaustive()
    }
}

/// In the syntax of ACL SETUSER, for example `+config|get` or `-@dangerous`.
impl fmt::Display for CommandRule {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.is_allowed { '+' } else { '-' };
        let at = if matches!(self.commands, Commands::Category(_)) { "@" } else { "" };
        write!(out, "{sign}{at}{}", self.commands.name().as_bytes().escape_ascii())
    }
}
