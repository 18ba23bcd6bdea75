//! The version of Redis that the server reports. Libraries choose their features by it.

/// A script can store `text` and `number`, so they are part of the log format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RedisVersion {
    pub(crate) text: &'static str,
    /// A byte for each of the three parts.
    pub(crate) number: i64,
    /// The name in the reply to HELLO. A library may ignore the version under any name but `redis`,
    /// as the client-side cache of redis-py does.
    pub(crate) server: &'static str,
}

impl RedisVersion {
    pub(crate) const OLD: RedisVersion =
        RedisVersion { text: "7.2.0", number: 0x07_02_00, server: "raft-server" };
    pub(crate) const LATEST: RedisVersion =
        RedisVersion { text: "7.4.0", number: 0x07_04_00, server: "redis" };
}
