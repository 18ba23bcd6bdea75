//! The auxiliary fields of an RDB file. Redis uses them only to describe the file, but other
//! servers also keep data there, because Redis skips the fields that it does not know.

/// They describe the file, the server that wrote it, or that server's replication and caches.
const DESCRIPTIONS: [&[u8]; 12] = [
    b"redis-ver",
    b"valkey-ver",
    b"df-ver",
    b"redis-bits",
    b"ctime",
    b"used-mem",
    b"table-mem",
    b"slot-info",
    b"mvcc-tstamp",
    b"shard-count",
    b"lua",
    b"lp-backlen-fixed",
];

#[derive(PartialEq)]
pub enum Meaning {
    Description,
    /// KeyDB's `EXPIREMEMBER` has given a deadline to a member of the previous key.
    MemberDeadline,
    /// Data that the target cannot hold, by its name for the user.
    Unsupported(&'static str),
    /// It may be data or not, so the user is told and decides.
    Unknown,
}

impl Meaning {
    pub fn of(name: &[u8]) -> Meaning {
        match name {
            _ if DESCRIPTIONS.contains(&name) => Meaning::Description,
            _ if name.starts_with(b"repl-") || name.starts_with(b"aof-") => Meaning::Description,
            _ if name.starts_with(b"keydb-subexpire-") => Meaning::MemberDeadline,
            _ if name.starts_with(b"search-") => Meaning::Unsupported("a search index"),
            _ => Meaning::Unknown,
        }
    }
}
