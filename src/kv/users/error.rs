//! Why a change to the users, or a user's write, was not executed.

use std::fmt;

/// Defines each error with its reply, and the list of all of them.
macro_rules! errors {
    ($($(#[$doc:meta])* $name:ident => $reply:literal,)*) => {
        /// Why an entry was not executed. It has changed nothing.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum UsersError {
            $($(#[$doc])* $name,)*
        }

        impl UsersError {
            /// The error as RESP writes it: a minus sign, the code and the message.
            pub(crate) fn reply(self) -> &'static str {
                match self {
                    $(UsersError::$name => $reply,)*
                }
            }
        }
    };
}

errors! {
    /// The request was authorized under a revision that no user has any more.
    Revoked => "-TRYAGAIN the user's rights changed while the request was in flight; nothing was \
                executed",
    /// The cluster version is below 6.
    NeedsVersion => "-ERR users need cluster version 6: upgrade every server; STATUS shows which \
                     are left",
    /// ACL DELUSER names `default`.
    DefaultIsPermanent => "-ERR The 'default' user cannot be removed",
    /// The name could not be shown in ACL LIST.
    InvalidName => "-ERR Usernames can't contain spaces or null characters",
    /// A rule removes a password that the user does not have.
    NoSuchPassword => "-ERR Error in ACL SETUSER modifier: The password you are trying to remove \
                       from the user does not exist",
    /// A key pattern follows `allkeys`.
    PatternAfterAllKeys => "-ERR Error in ACL SETUSER modifier: Adding a pattern after the * \
                            pattern (or the 'allkeys' flag) is not valid and does not have any \
                            effect. Try 'resetkeys' to start with an empty list of patterns",
    /// A channel pattern follows `allchannels`.
    PatternAfterAllChannels => "-ERR Error in ACL SETUSER modifier: Adding a pattern after the * \
                                pattern (or the 'allchannels' flag) is not valid and does not have \
                                any effect. Try 'resetchannels' to start with an empty list of \
                                channels",
    /// See [`STORED_HASH_ITERATIONS_MAX`](crate::config::limits::STORED_HASH_ITERATIONS_MAX).
    InvalidHash => "-ERR a password hash must have 1 to 10000000 iterations; nothing was changed",
    /// See [`USER_NAME_BYTES_MAX`](crate::config::limits::USER_NAME_BYTES_MAX).
    NameTooLong => "-ERR a user's name can have at most 256 bytes; nothing was changed",
    /// See [`USER_RULE_BYTES_MAX`](crate::config::limits::USER_RULE_BYTES_MAX).
    RuleTooLong => "-ERR a pattern or command name can have at most 4096 bytes; nothing was \
                    changed",
    /// See [`USER_CHANGE_RULES_MAX`](crate::config::limits::USER_CHANGE_RULES_MAX).
    ChangeTooLong => "-ERR ACL SETUSER takes at most 4096 rules; nothing was changed",
    /// See [`USER_RULES_MAX`](crate::config::limits::USER_RULES_MAX).
    TooManyRules => "-ERR a user can have at most 1024 each of key patterns, channel patterns and \
                     command rules; nothing was changed",
    /// See [`USER_PASSWORDS_MAX`](crate::config::limits::USER_PASSWORDS_MAX).
    TooManyPasswords => "-ERR a user can have at most 64 passwords; nothing was changed, remove \
                         one first",
    /// See [`USER_BYTES_MAX`](crate::config::limits::USER_BYTES_MAX).
    UserTooBig => "-ERR a user's rules can take at most 128 KiB; nothing was changed",
    /// See [`USERS_MAX`](crate::config::limits::USERS_MAX).
    TooManyUsers => "-ERR a cluster can have at most 10000 users; nothing was changed, delete \
                     one first",
    /// See [`USERS_BYTES_MAX`](crate::config::limits::USERS_BYTES_MAX).
    UsersTooBig => "-ERR all users together can take at most 16 MiB; nothing was changed, delete \
                    some first",
}

/// The message, without the code.
impl fmt::Display for UsersError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.reply().split_once(' ').map_or("", |(_, message)| message))
    }
}

impl std::error::Error for UsersError {}
