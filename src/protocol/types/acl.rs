//! Requests about users, and the passwords in them.

use std::fmt;

use crate::kv::bytes::Bytes;
use crate::kv::users::Rule;

/// Bytes that are or may be a password. `Debug` does not show them.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(Bytes);

impl Secret {
    /// The bytes. They must not reach a log line, an error or the journal.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

impl From<Bytes> for Secret {
    fn from(bytes: Bytes) -> Secret {
        Secret(bytes)
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Secret(..)")
    }
}

/// A subcommand of ACL that needs the server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AclCommand {
    /// ACL SETUSER name rule…
    SetUser {
        /// The user, who is created if necessary.
        name: Bytes,
        /// The rules, in order.
        rules: Vec<ParsedRule>,
    },
    /// ACL DELUSER name…
    DeleteUsers {
        /// The users.
        names: Vec<Bytes>,
    },
    /// ACL GETUSER name
    GetUser {
        /// The user.
        name: Bytes,
    },
    /// ACL LIST
    List,
    /// ACL USERS
    Users,
    /// ACL DRYRUN user command…: see [`Session::dry_run`](crate::protocol::Session::dry_run).
    DryRun {
        /// The user whose rights are tested.
        user: Bytes,
        /// The command and its arguments.
        arguments: Vec<Secret>,
    },
    /// ACL GENPASS \[bits\]
    GeneratePassword {
        /// How many random bits the password has at least.
        bits: usize,
    },
    /// ACL LOG \[count\]
    Log {
        /// The maximum number of entries.
        count: usize,
    },
    /// ACL LOG RESET
    ResetLog,
}

impl AclCommand {
    /// Whether the command shows or changes users, or what they have done.
    pub fn is_admin(&self) -> bool {
        !matches!(self, AclCommand::GeneratePassword { .. })
    }
}

/// A rule of ACL SETUSER. The server must hash a password before the rule can enter the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ParsedRule {
    /// A rule without a password.
    Plain(Rule),
    /// `>password` or `#hash`
    AddPassword(Credential),
    /// `<password` or `!hash`
    RemovePassword(Credential),
}

/// A password as a rule gives it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Credential {
    /// The password itself.
    Password(Secret),
    /// The 32 bytes of its SHA-256.
    Sha256(Secret),
}
