//! Read-only requests.
//!
//! A [`Query`] runs against one server's current state. It enters the log only as a step of a
//! transaction. The caller decides beforehand whether that state is recent enough (diss. §6.4).

use serde::{Deserialize, Serialize};

use super::Bytes;

/// The unit and origin in which a deadline is returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum DeadlineFormat {
    /// TTL: whole seconds from now, rounded to the nearest.
    Seconds,
    /// PTTL: milliseconds from now.
    Milliseconds,
    /// EXPIRETIME: whole seconds since the Unix epoch.
    UnixSeconds,
    /// PEXPIRETIME: milliseconds since the Unix epoch.
    UnixMilliseconds,
}

/// A read-only request.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Query {
    /// GET key → `Value` or `Nothing`.
    Get {
        /// The key.
        key: Bytes,
    },
    /// GETV key → `List` of `Value` and `Integer`, the version; or `Nothing`.
    GetVersioned {
        /// The key.
        key: Bytes,
    },
    /// GETRANGE key start end → `Value`: the bytes from start to end inclusive, possibly none.
    /// Negative offsets count from the end.
    GetRange {
        /// The key.
        key: Bytes,
        /// The first byte.
        start: i64,
        /// The last byte.
        end: i64,
    },
    /// EXISTS key… → `Integer`: how many exist. A repeated key counts each time.
    Exists {
        /// The keys.
        keys: Vec<Bytes>,
    },
    /// TYPE key → `Text`: `string` or `none`.
    Type {
        /// The key.
        key: Bytes,
    },
    /// STRLEN key → `Integer`: the length of its value in bytes, 0 if absent.
    Length {
        /// The key.
        key: Bytes,
    },
    /// MGET key… → `List` with `Nothing` for absent ones.
    GetMany {
        /// The keys.
        keys: Vec<Bytes>,
    },
    /// RANGE and PREFIX → `List`: key, value, key, value … in order; or `TooMany` or `ReplyTooBig`
    /// if they do not fit in a reply. With CURSOR → `List` of the next cursor and such a list.
    Range {
        /// The inclusive lower bound.
        from: Bytes,
        /// The exclusive upper bound, if any.
        to: Option<Bytes>,
        /// Maximum number of pairs, or another [`RangeLimit`](super::RangeLimit).
        pairs_max: usize,
    },
    /// SCAN cursor [MATCH glob] [COUNT n] → `List` of the next cursor, as a decimal `Value`, and a
    /// `List` of keys. Cursor 0 starts a scan and is returned when it is complete.
    Scan {
        /// Where to continue.
        cursor: u64,
        /// Only keys that match this glob pattern are returned.
        pattern: Option<Bytes>,
        /// Approximately how many keys to visit.
        count: usize,
    },
    /// KEYS glob → `Frozen`, which yields a `List` of keys in no guaranteed order, or `TooMany`.
    Keys {
        /// The glob pattern.
        pattern: Bytes,
    },
    /// DBSIZE → `Integer`: how many keys there are.
    Count,
    /// TTL, PTTL, EXPIRETIME, PEXPIRETIME → `Integer`: -2 if the key is absent, -1 if it has no
    /// deadline, else the deadline in the given format.
    TimeToLive {
        /// The key.
        key: Bytes,
        /// The format of the result.
        format: DeadlineFormat,
    },
    /// WATCH key… → `Watched`.
    Watch {
        /// The keys.
        keys: Vec<Bytes>,
    },
    /// LASTINDEX → `Integer`: the log index of the last entry applied.
    AppliedIndex,
    /// PING and ECHO as steps of a transaction → `Value` of the message, or `Text` PONG without
    /// one.
    Echo {
        /// The message to return.
        message: Option<Bytes>,
    },
    /// A command that has no effect within a transaction, such as UNWATCH → `Done`.
    Acknowledge,
    /// Consecutive pipelined GETs → `List` of their outcomes. See [`coalesce`](super::coalesce).
    GetEach {
        /// The keys.
        keys: Vec<Bytes>,
    },
}

/// The keys to which a SCAN or KEYS is restricted.
pub(crate) struct KeySubset<'a> {
    /// Each key in the subset starts with exactly one of these.
    pub(crate) prefixes: &'a [&'a [u8]],
    pub(crate) contains: &'a dyn Fn(&[u8]) -> bool,
}

impl Query {
    /// The number of client requests that this query stands for.
    pub fn requests(&self) -> usize {
        match self {
            Query::GetEach { keys } => keys.len(),
            _ => 1,
        }
    }
}
