//! The version of Redis that the server reports. Libraries choose their features by it.

/// A script can store `text` and `number`, so they are part of the log format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RedisVersion {
    pub(crate) text: &'static str,
    /// A byte for each of the three parts.
    pub(crate) number: i64,
}

impl RedisVersion {
    pub(crate) const OLD: RedisVersion = RedisVersion { text: "7.2.0", number: 0x07_02_00 };
    pub(crate) const LATEST: RedisVersion = RedisVersion { text: "7.4.0", number: 0x07_04_00 };
}
