//! The reads of strings and keys, in their parsed form.
//!
//! A [`Query`] runs against one server's current state. It enters the log only as a step of a
//! transaction. The caller decides beforehand whether that state is recent enough (diss. §6.4).

use serde::{Deserialize, Serialize};

use super::RangeLimit;
use crate::kv::bytes::Bytes;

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

/// A read of strings or keys. Postcard encodes variants and fields by position.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Query {
    /// GET key → `Value` or `Nothing`.
    Get { key: Bytes },
    /// GETV key → `List` of `Value` and `Integer`, the version; or `Nothing`.
    GetVersioned { key: Bytes },
    /// GETRANGE key start end → `Value`: the bytes from start to end inclusive, possibly none.
    /// Negative offsets count from the end.
    GetRange { key: Bytes, start: i64, end: i64 },
    /// EXISTS key… → `Integer`: how many exist. A repeated key counts each time.
    Exists { keys: Vec<Bytes> },
    /// TYPE key → `Text`: the name of its type, or `none`.
    Type { key: Bytes },
    /// STRLEN key → `Integer`: the length of its value in bytes, 0 if absent.
    Length { key: Bytes },
    /// MGET key… → `List` with `Nothing` for absent ones.
    GetMany { keys: Vec<Bytes> },
    /// RANGE and PREFIX → `List`: key, value, key, value … in order; or TOOBIG if they do not fit
    /// in a reply. With CURSOR → `List` of the next cursor and such a list.
    Range {
        /// The inclusive lower bound.
        from: Bytes,
        /// The exclusive upper bound, if any.
        to: Option<Bytes>,
        #[serde(with = "super::encoding::version_1::range_limit")]
        limit: RangeLimit,
    },
    /// SCAN cursor [MATCH glob] [COUNT n] → `List` of the next cursor, as a decimal `Value`, and a
    /// `List` of keys. Cursor 0 starts a scan and is returned when it is complete.
    Scan {
        cursor: u64,
        /// Only keys that match this glob pattern are returned.
        pattern: Option<Bytes>,
        /// Approximately how many keys to visit.
        count: usize,
    },
    /// KEYS glob → `List` of keys in no guaranteed order, or TOOBIG.
    Keys { pattern: Bytes },
    /// DBSIZE → `Integer`: how many keys there are.
    Count,
    /// TTL, PTTL, EXPIRETIME, PEXPIRETIME → `Integer`: -2 if the key is absent, -1 if it has no
    /// deadline, else the deadline in the given format.
    TimeToLive { key: Bytes, format: DeadlineFormat },
    /// WATCH key… → `Watched`.
    Watch { keys: Vec<Bytes> },
    /// LASTINDEX → `Integer`: the log index of the last entry applied.
    AppliedIndex,
    /// PING and ECHO as steps of a transaction → `Value` of the message, or `Text` PONG without
    /// one.
    Echo { message: Option<Bytes> },
    /// A command that has no effect within a transaction, such as UNWATCH → `Ok`.
    Acknowledge,
    /// Consecutive pipelined GETs → `List` of their replies. See `coalesce`.
    GetEach { keys: Vec<Bytes> },
    /// TIME → `List` of two decimal `Value`s: the cluster's time of day in seconds since the Unix
    /// epoch, and the microseconds in that second.
    #[serde(skip)] // `encoding::version_1::query` writes it
    Time,
}

impl Query {
    /// The keys that it names. The match has no wildcard, so a new query must list its keys.
    pub(crate) fn keys(&self) -> &[Bytes] {
        match self {
            Query::Get { key }
            | Query::GetVersioned { key }
            | Query::GetRange { key, .. }
            | Query::Type { key }
            | Query::Length { key }
            | Query::TimeToLive { key, .. } => std::slice::from_ref(key),
            Query::Exists { keys }
            | Query::GetMany { keys }
            | Query::Watch { keys }
            | Query::GetEach { keys } => keys,
            Query::Range { .. } | Query::Scan { .. } | Query::Keys { .. } | Query::Count => &[],
            Query::Time | Query::AppliedIndex | Query::Echo { .. } | Query::Acknowledge => &[],
        }
    }
}

/// The keys to which a SCAN or KEYS is restricted.
pub struct KeySubset<'a> {
    /// Each key in the subset starts with exactly one of these.
    pub(crate) prefixes: &'a [&'a [u8]],
    pub(crate) contains: &'a dyn Fn(&[u8]) -> bool,
}
