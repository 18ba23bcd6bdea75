//! The commands on strings, keys and expiry. A row has three parts, none of them optional:
//!
//! 1. name, usage, arity, section of HELP, whether it writes, parser;
//! 2. its ACL categories, and the access that it needs to [keys](super::Keys);
//! 3. a summary.
//!
//! A command that Redis has is in the same categories as there, and needs the same access.

use super::row::Keys::{All, Filtered, FromTo, Keyless, Named, Range};
use super::row::{Row, Section};
use super::{options, range, strings};
use crate::kv::command::KeyAccess::{Read, ReadAndWrite, ReadOrWrite, Write};
use crate::kv::command::{AclCategory, Arity, DeadlineFormat};
use crate::kv::request::{Command, Query};

macro_rules! rows {
    ($($name:literal $usage:literal, $arity:expr, $section:ident, $writes:literal, $parse:expr,
       [$($category:ident)+] $keys:expr, $summary:literal;)*) => {
        &[$(Row {
            name: $name,
            usage: $usage,
            arity: $arity,
            section: Section::$section,
            writes: $writes,
            parse: $parse,
            categories: &[$(AclCategory::$category),+],
            keys: $keys,
            summary: $summary,
        }),*]
    };
}

/// In the order in which HELP lists them.
pub(crate) const ROWS: &[Row] = rows! {
    "GET" "key [STALE]", Arity::between(1, 2), Data, false, strings::get,
        [Read String Fast] Named(Read),
        "returns the key's value, or _ if there is none";
    "SET" "key value [NX|XX|IFEQ old|IFNE old|IFVER version] [GET] \
        [EX seconds|PX milliseconds|EXAT seconds|PXAT milliseconds|KEEPTTL]",
        Arity::at_least(2), Data, true, options::set,
        [Write String Slow] Named(Write),
        "sets the key to the value if the conditions hold";
    "DEL" "key [key ...]", Arity::at_least(1), Data, true, strings::delete,
        [Keyspace Write Slow] Named(Write),
        "deletes the keys and returns how many existed";
    "EXISTS" "key [key ...]", Arity::at_least(1), Data, false, strings::exists,
        [Keyspace Read Fast] Named(ReadOrWrite),
        "returns how many of the keys exist";
    "INCR" "key", Arity::exactly(1), Data, true, |a| strings::increment_by_one(a, 1),
        [Write String Fast] Named(ReadAndWrite),
        "adds 1 to the key's integer value and returns the result";
    "DECR" "key", Arity::exactly(1), Data, true, |a| strings::increment_by_one(a, -1),
        [Write String Fast] Named(ReadAndWrite),
        "subtracts 1 from the key's integer value and returns the result";
    "INCRBY" "key increment", Arity::exactly(2), Data, true, strings::increment,
        [Write String Fast] Named(ReadAndWrite),
        "adds to the key's integer value and returns the result";
    "DECRBY" "key decrement", Arity::exactly(2), Data, true, strings::decrement,
        [Write String Fast] Named(ReadAndWrite),
        "subtracts from the key's integer value and returns the result";
    "APPEND" "key value", Arity::exactly(2), Data, true, strings::append,
        [Write String Fast] Named(Write),
        "appends to the key's value and returns the new length";
    "STRLEN" "key", Arity::exactly(1), Data, false,
        |a| strings::read_key(a, |key| Query::Length { key }),
        [Read String Fast] Named(ReadOrWrite),
        "returns the length of the key's value in bytes, or 0 if there is none";
    "GETRANGE" "key start end", Arity::exactly(3), Data, false, strings::get_range,
        [Read String Slow] Named(Read),
        "returns the bytes of the value from start to end; -1 is the last byte";
    "SETRANGE" "key offset value", Arity::exactly(3), Data, true, strings::set_range,
        [Write String Slow] Named(Write),
        "overwrites the value starting at offset and returns the new length";
    "GETV" "key", Arity::exactly(1), Data, false,
        |a| strings::read_key(a, |key| Query::GetVersioned { key }),
        [Read String Fast] Named(Read),
        "returns the value and its version, the log index of its last write";
    "MGET" "key [key ...]", Arity::at_least(1), Data, false, strings::get_many,
        [Read String Fast] Named(Read),
        "returns the values of the keys, with _ for each missing key";
    "MSET" "key value [key value ...]", Arity::at_least(2), Data, true,
        |a| strings::set_many(a, false),
        [Write String Slow] Named(Write),
        "sets all the keys atomically";
    "MSETNX" "key value [key value ...]", Arity::at_least(2), Data, true,
        |a| strings::set_many(a, true),
        [Write String Slow] Named(Write),
        "sets all the keys if none of them exists: 1 if set, otherwise 0";
    "SETNX" "key value", Arity::exactly(2), Data, true, options::set_if_absent,
        [Write String Fast] Named(Write),
        "sets the key if it does not exist: 1 if set, otherwise 0";
    "GETSET" "key value", Arity::exactly(2), Data, true, options::get_and_set,
        [Write String Fast] Named(ReadAndWrite),
        "sets the key and returns its previous value";
    "GETDEL" "key", Arity::exactly(1), Data, true,
        |a| strings::write_key(a, |key| Command::GetAndDelete { key }),
        [Write String Fast] Named(ReadAndWrite),
        "deletes the key and returns its value";
    "UNLINK" "key [key ...]", Arity::at_least(1), Data, true, strings::delete,
        [Keyspace Write Fast] Named(Write),
        "the same as DEL";
    "TOUCH" "key [key ...]", Arity::at_least(1), Data, false, strings::exists,
        [Keyspace Read Fast] Named(ReadOrWrite),
        "the same as EXISTS";
    "TYPE" "key", Arity::exactly(1), Data, false,
        |a| strings::read_key(a, |key| Query::Type { key }),
        [Keyspace Read Fast] Named(ReadOrWrite),
        "returns string, hash, list, set or zset, or none if there is no such key";
    "OBJECT" "ENCODING key|VERSION key|REFCOUNT key|HELP", Arity::at_least(1), Data, false,
        strings::object,
        [Slow] Keyless,
        "returns the encoding or the version of a key of any type";
    "SUBSTR" "key start end", Arity::exactly(3), Data, false, strings::get_range,
        [Read String Slow] Named(Read),
        "the same as GETRANGE";
    "RENAME" "key newkey", Arity::exactly(2), Data, true, |a| strings::rename(a, false),
        [Keyspace Write Slow] FromTo(ReadAndWrite, Write),
        "renames the key, keeping its time to live";
    "RENAMENX" "key newkey", Arity::exactly(2), Data, true, |a| strings::rename(a, true),
        [Keyspace Write Fast] FromTo(ReadAndWrite, Write),
        "renames the key if newkey does not exist: 1 if renamed, otherwise 0";
    "COPY" "key newkey [REPLACE] [DB database]", Arity::at_least(2), Data, true, strings::copy,
        [Keyspace Write Slow] FromTo(Read, Write),
        "copies the value and its expiry: 1 if copied, 0 if no key or newkey exists";
    "FLUSHALL" "[ASYNC|SYNC]", Arity::between(0, 1), Data, true, strings::flush,
        [Keyspace Write Slow Dangerous] All(Write),
        "deletes every key of all databases";
    "FLUSHDB" "[ASYNC|SYNC]", Arity::between(0, 1), Data, true, strings::flush,
        [Keyspace Write Slow Dangerous] All(Write),
        "deletes every key of the selected database";

    "CAS" "key old new", Arity::exactly(3), Transactions, true, strings::compare_and_set,
        [Write String Fast] Named(ReadAndWrite),
        "sets the key if its value equals old: 1 if set, 0 if not, _ if no such key";
    "DELEX" "key [IFEQ old|IFNE old]", Arity::at_least(1), Transactions, true, strings::delete_if,
        [Write String Fast] Named(Write),
        "deletes the key if its value equals old, or differs: 1 if deleted, otherwise 0";

    "TTL" "key", Arity::exactly(1), Expiry, false,
        |a| strings::time_to_live(a, DeadlineFormat::Seconds),
        [Keyspace Read Fast] Named(Read),
        "returns the seconds until the key expires; -1 never, -2 no such key";
    "PTTL" "key", Arity::exactly(1), Expiry, false,
        |a| strings::time_to_live(a, DeadlineFormat::Milliseconds),
        [Keyspace Read Fast] Named(Read),
        "returns the milliseconds until the key expires; -1 never, -2 no such key";
    "EXPIRE" "key seconds [NX|XX|GT|LT]", Arity::at_least(2), Expiry, true,
        |a| options::expire(a, 1000, false),
        [Keyspace Write Fast] Named(Write),
        "sets the key's time to live in seconds: 1 if set, otherwise 0";
    "PEXPIRE" "key milliseconds [NX|XX|GT|LT]", Arity::at_least(2), Expiry, true,
        |a| options::expire(a, 1, false),
        [Keyspace Write Fast] Named(Write),
        "sets the key's time to live in milliseconds: 1 if set, otherwise 0";
    "EXPIREAT" "key seconds [NX|XX|GT|LT]", Arity::at_least(2), Expiry, true,
        |a| options::expire(a, 1000, true),
        [Keyspace Write Fast] Named(Write),
        "sets the key's expiry as a Unix time in seconds";
    "PEXPIREAT" "key milliseconds [NX|XX|GT|LT]", Arity::at_least(2), Expiry, true,
        |a| options::expire(a, 1, true),
        [Keyspace Write Fast] Named(Write),
        "sets the key's expiry as a Unix time in milliseconds";
    "EXPIRETIME" "key", Arity::exactly(1), Expiry, false,
        |a| strings::time_to_live(a, DeadlineFormat::UnixSeconds),
        [Keyspace Read Fast] Named(Read),
        "returns the expiry as a Unix time in seconds; -1 never, -2 no such key";
    "PEXPIRETIME" "key", Arity::exactly(1), Expiry, false,
        |a| strings::time_to_live(a, DeadlineFormat::UnixMilliseconds),
        [Keyspace Read Fast] Named(Read),
        "returns the expiry as a Unix time in milliseconds; -1 never, -2 no such key";
    "PERSIST" "key", Arity::exactly(1), Expiry, true,
        |a| strings::write_key(a, |key| Command::Persist { key }),
        [Keyspace Write Fast] Named(Write),
        "removes the key's expiry: 1 if removed, 0 if there was none";
    "SETEX" "key seconds value", Arity::exactly(3), Expiry, true, |a| options::set_for(a, 1000),
        [Write String Slow] Named(Write),
        "the same as SET key value EX seconds";
    "PSETEX" "key milliseconds value", Arity::exactly(3), Expiry, true, |a| options::set_for(a, 1),
        [Write String Slow] Named(Write),
        "the same as SET key value PX milliseconds";
    "GETEX" "key [PERSIST|EX seconds|PX milliseconds|EXAT seconds|PXAT milliseconds]",
        Arity::at_least(1), Expiry, true, options::get_and_expire,
        [Write String Fast] Named(ReadAndWrite),
        "returns the key's value and changes its expiry";
    "TIME" "", Arity::exactly(0), Expiry, false, |_| strings::read(Query::Time),
        [Fast] Keyless,
        "returns the leader's time of day: Unix seconds, and microseconds";

    "PREFIX" "prefix [LIMIT n] [CURSOR cursor]", Arity::at_least(1), Scan, false, range::prefix,
        [Keyspace Read Slow] Range,
        "returns the keys that start with the prefix, and their values, in order";
    "RANGE" "from [to] [LIMIT n] [CURSOR cursor]", Arity::at_least(1), Scan, false, range::range,
        [Keyspace Read Slow] Range,
        "returns the keys and values from `from` up to but excluding `to`, in order";
    "SCAN" "cursor [MATCH glob] [COUNT n] [TYPE type]", Arity::at_least(1), Scan, false,
        strings::scan,
        [Keyspace Read Slow] Filtered,
        "returns some keys and the next cursor; a scan starts and ends at cursor 0";
    "KEYS" "glob", Arity::exactly(1), Scan, false, strings::keys,
        [Keyspace Read Slow Dangerous] Filtered,
        "returns the matching keys, if they fit in a reply";
    "DBSIZE" "", Arity::exactly(0), Scan, false, |_| strings::read(Query::Count),
        [Keyspace Read Fast] Keyless,
        "returns the number of keys in the selected database";
};
