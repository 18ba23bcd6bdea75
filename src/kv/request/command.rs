//! The commands on strings and keys, in the parsed form that the log holds.
//!
//! Postcard encodes variants and fields by position, so their order is part of the log format. Add
//! new variants at the end.

use serde::{Deserialize, Serialize};

use crate::kv::bytes::Bytes;

/// The condition under which a SET takes effect.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Condition {
    /// Unconditionally.
    #[default]
    Always,
    /// NX: only if the key does not exist.
    IfAbsent,
    /// XX: only if the key exists.
    IfPresent,
    /// IFEQ: only if the key exists and its value equals this one.
    IfEqual(Bytes),
    /// IFVER: only if the key was last written by the entry at this log index. Version 0 means that
    /// the key must not exist.
    IfVersion(u64),
}

/// The time at which a key expires, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Deadline {
    /// EX, PX: relative to the log time of the entry. May be negative for EXPIRE.
    In(i64),
    /// EXAT, PXAT: a time of day, since the Unix epoch.
    At(i64),
}

/// What happens to a key's deadline when its value is set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Expiry {
    /// Removes the deadline.
    #[default]
    Never,
    /// KEEPTTL: keeps the deadline.
    Keep,
    /// Sets this deadline.
    Set(Deadline),
}

/// The condition under which EXPIRE takes effect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ExpireCondition {
    /// Unconditionally.
    #[default]
    Always,
    /// NX: only if the key has no deadline.
    IfNone,
    /// XX: only if the key has a deadline.
    IfSome,
    /// GT: only if the new deadline is later; never if the key has none.
    IfLater,
    /// LT: only if the new deadline is sooner, or if the key has none.
    IfSooner,
    /// XX LT: only if the key has a deadline and the new one is sooner. (XX GT is GT.)
    IfSomeAndSooner,
}

/// The form of the reply to a SET.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum SetReply {
    /// `Ok`, or `Nothing` when the condition does not hold.
    #[default]
    Done,
    /// GET: the old value, or `Nothing` if there was none, whether or not the condition holds.
    Old,
    /// SETNX: `Integer(1)`, or `Integer(0)` when the condition does not hold.
    Flag,
}

/// A command that changes the store. Each arrow leads to a [`Reply`](crate::kv::reply::Reply).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Command {
    /// SET key value [NX|XX|IFEQ old|IFVER n] [GET] [EX|PX|EXAT|PXAT n|KEEPTTL] → see [`SetReply`].
    Set { key: Bytes, value: Bytes, condition: Condition, expiry: Expiry, answer: SetReply },
    /// DEL key… → `Integer`: how many existed.
    Delete { keys: Vec<Bytes> },
    /// DELEX key IFEQ old → `Integer`: 1 deleted, 0 not equal or absent.
    DeleteIfEqual { key: Bytes, old: Bytes },
    /// GETDEL key → the deleted `Value`, or `Nothing`.
    GetAndDelete { key: Bytes },
    /// GETEX key PERSIST|EX|PX|EXAT|PXAT n → `Value` or `Nothing`.
    GetAndExpire { key: Bytes, expiry: Expiry },
    /// APPEND key value → `Integer`: the new length in bytes, or TOOBIG. Keeps the deadline.
    Append {
        /// The key; an absent one counts as empty.
        key: Bytes,
        value: Bytes,
        /// Maximum length of the resulting value. The accepting server puts its own setting here,
        /// so that every server applies the same limit.
        value_bytes_max: u64,
    },
    /// CAS key old new → `Integer(1)` done, `Integer(0)` not equal, `Nothing` no such key. Keeps
    /// the deadline.
    CompareAndSet { key: Bytes, old: Bytes, new: Bytes },
    /// INCR, DECR, INCRBY, DECRBY → `Integer`: the new value, or NOTINT. Keeps the deadline.
    Increment {
        /// The key; an absent one counts as 0.
        key: Bytes,
        delta: i64,
    },
    /// MSET key value… → `Ok`; MSETNX → `Integer(1)`, or `Integer(0)` if any of the keys exists.
    SetMany {
        /// Keys and values, set in this order, all in one entry.
        pairs: Vec<(Bytes, Bytes)>,
        /// MSETNX: all or none.
        if_absent: bool,
    },
    /// EXPIRE, PEXPIRE, EXPIREAT, PEXPIREAT → `Integer`: 1 if set, 0 if the key is absent or the
    /// condition does not hold. A deadline in the past deletes the key.
    Expire { key: Bytes, deadline: Deadline, condition: ExpireCondition },
    /// PERSIST → `Integer`: 1 if the key had a deadline, else 0.
    Persist { key: Bytes },
    /// FLUSHDB and FLUSHALL at cluster version 1 → `Ok`, or TOOBIG if there are too many keys.
    Flush,
    /// SETRANGE key offset value → `Integer`: the new length in bytes, or TOOBIG. Keeps the
    /// deadline.
    SetRange {
        /// The key; an absent one counts as empty.
        key: Bytes,
        /// The offset to write at. A gap before it is filled with zeros.
        offset: u64,
        /// The bytes to write. If empty, nothing changes.
        value: Bytes,
        /// Maximum length of the resulting value, as for APPEND.
        value_bytes_max: u64,
    },
    /// RENAME key newkey → `Ok`; RENAMENX → `Integer(1)`, or `Integer(0)` if the new key exists.
    /// Both fail if the key is absent. The deadline moves with the value.
    Rename {
        key: Bytes,
        new_key: Bytes,
        /// RENAMENX: only if the new key does not exist yet.
        if_absent: bool,
    },
    /// COPY key newkey [REPLACE] → `Integer(1)`, or `Integer(0)` if there is no such key or the new
    /// one exists. The deadline is copied, too.
    Copy {
        key: Bytes,
        /// The destination, which must differ from `key`.
        new_key: Bytes,
        /// REPLACE: even if the new key exists.
        replace: bool,
    },
}

impl Command {
    /// SET key value with a condition and no other option.
    pub(crate) fn set(key: Bytes, value: Bytes, condition: Condition) -> Command {
        let expiry = Expiry::Never;
        let answer = SetReply::Done;
        Command::Set { key, value, condition, expiry, answer }
    }
}
