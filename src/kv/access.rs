//! What a command demands of a user: its categories, and its access to keys.

macro_rules! categories {
    ($($variant:ident $name:literal,)*) => {
        /// A set of commands that a rule such as `+@read` can name. All of Redis' categories exist,
        /// so that rules written for it are valid, but some are empty.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum AclCategory {
            $($variant,)*
        }

        impl AclCategory {
            pub const ALL: &[AclCategory] = &[$(AclCategory::$variant),*];

            /// The name, without its `@`.
            pub fn name(self) -> &'static str {
                match self {
                    $(AclCategory::$variant => $name,)*
                }
            }

            /// The name as COMMAND INFO shows it.
            pub fn tag(self) -> &'static str {
                match self {
                    $(AclCategory::$variant => concat!("@", $name),)*
                }
            }
        }
    };
}

categories! {
    Keyspace "keyspace", Read "read", Write "write", Set "set", SortedSet "sortedset", List "list",
    Hash "hash", String "string", Bitmap "bitmap", HyperLogLog "hyperloglog", Geo "geo",
    Stream "stream", PubSub "pubsub", Admin "admin", Fast "fast", Slow "slow", Blocking "blocking",
    Dangerous "dangerous", Connection "connection", Transaction "transaction",
    Scripting "scripting",
}

impl AclCategory {
    pub fn named(name: &[u8]) -> Option<AclCategory> {
        AclCategory::ALL
            .iter()
            .copied()
            .find(|category| name.eq_ignore_ascii_case(category.name().as_bytes()))
    }
}

/// The access that a command needs to a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyAccess {
    /// The reply reveals the key's value or its expiry.
    Read,
    /// The command changes the key without revealing its value.
    Write,
    /// The command changes the key, and reveals, compares or moves its value.
    ReadAndWrite,
    /// The command reveals no more than a write could, such as whether the key exists.
    ReadOrWrite,
}

impl KeyAccess {
    /// Whether a key pattern with these flags gives this access.
    pub fn is_given_by(self, may_read: bool, may_write: bool) -> bool {
        match self {
            KeyAccess::Read => may_read,
            KeyAccess::Write => may_write,
            KeyAccess::ReadAndWrite => may_read && may_write,
            KeyAccess::ReadOrWrite => may_read || may_write,
        }
    }

    /// This access, and read access too.
    pub fn and_read(self) -> KeyAccess {
        match self {
            KeyAccess::Read | KeyAccess::ReadOrWrite => KeyAccess::Read,
            KeyAccess::Write | KeyAccess::ReadAndWrite => KeyAccess::ReadAndWrite,
        }
    }
}
