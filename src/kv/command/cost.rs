//! How the cost of an action depends on the store, as far as its text tells.
//!
//! This decides whether it may run on any thread, and whether a transaction must be prepared to
//! roll back. A call that is not listed here counts as unbounded, which is always safe.

use super::{Action, Command, Query, SetReply};

/// What bounds the work of an action, its reply and the bytes that it creates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::kv) enum Cost {
    /// Its arguments do. It may look up keys and elements, but returns no stored data.
    Arguments,
    /// The same, but it may return a stored string or element for each argument.
    Element,
    /// The size of the keys that it names does. It may move data, but makes no second copy.
    Linear,
    /// Only its budget does.
    Unbounded,
}

impl Cost {
    /// The cost of a call with this many arguments after its name.
    pub(in crate::kv) fn of_call(name: &str, arguments: usize) -> Cost {
        match name {
            "HSET" | "HMSET" | "HSETNX" | "HDEL" | "HEXISTS" | "HLEN" | "HSTRLEN" | "HINCRBY"
            | "LPUSH" | "RPUSH" | "LPUSHX" | "RPUSHX" | "LLEN" | "LSET" | "SADD" | "SREM"
            | "SCARD" | "SISMEMBER" | "SMISMEMBER" | "SMOVE" | "ZADD" | "ZINCRBY" | "ZREM"
            | "ZCARD" | "ZSCORE" | "ZMSCORE" | "ZRANK" | "ZREVRANK" | "ZCOUNT" | "ZLEXCOUNT"
            | "GETBIT" | "DELEX" => Cost::Arguments,
            // A trim removes no more blocks than earlier calls have paid for.
            "XADD" | "XLEN" | "XDEL" | "XSETID" | "XACK" | "XLASTIDS" => Cost::Arguments,
            "XTRIM" | "XGROUP" => Cost::Linear,
            "LPOP" | "RPOP" | "SPOP" | "ZPOPMIN" | "ZPOPMAX" | "SRANDMEMBER" if arguments == 1 => {
                Cost::Element
            }
            "HGET" | "HMGET" | "LINDEX" | "LMOVE" | "RPOPLPUSH" | "SET" => Cost::Element,
            "BLPOP" | "BRPOP" | "BLMOVE" | "BRPOPLPUSH" | "BZPOPMIN" | "BZPOPMAX" => Cost::Element,
            "HGETALL" | "HKEYS" | "HVALS" | "LPOP" | "RPOP" | "LRANGE" | "LREM" | "LTRIM"
            | "LINSERT" | "SPOP" | "SMEMBERS" | "ZPOPMIN" | "ZPOPMAX" | "ZRANGE" | "ZREVRANGE"
            | "ZRANGEBYSCORE" | "ZREVRANGEBYSCORE" | "ZRANGEBYLEX" | "ZREVRANGEBYLEX"
            | "ZREMRANGEBYRANK" | "ZREMRANGEBYSCORE" | "ZREMRANGEBYLEX" => Cost::Linear,
            _ => Cost::Unbounded,
        }
    }
}

impl Action {
    pub(in crate::kv) fn cost(&self) -> Cost {
        match self {
            Action::Command(command) => match command {
                Command::Set { answer: SetReply::Old, .. }
                | Command::GetAndDelete { .. }
                | Command::GetAndExpire { .. } => Cost::Element,
                Command::Append { .. } | Command::SetRange { .. } | Command::Rename { .. } => {
                    Cost::Linear
                }
                Command::Copy { .. } => Cost::Unbounded,
                _ => Cost::Arguments,
            },
            Action::Query(query) => match query {
                Query::Get { .. }
                | Query::GetVersioned { .. }
                | Query::GetMany { .. }
                | Query::GetEach { .. } => Cost::Element,
                Query::GetRange { .. } => Cost::Linear,
                Query::Range { .. } if query.is_time() => Cost::Arguments,
                Query::Range { .. } | Query::Scan { .. } | Query::Keys { .. } => Cost::Unbounded,
                _ => Cost::Arguments,
            },
            Action::Call(call) => Cost::of_call(call.name(), call.arguments.len()),
            Action::Script(_) => Cost::Unbounded,
        }
    }
}
