//! The command table. A row has three parts, none of them optional:
//!
//! 1. name, usage, arity, section of HELP, whether it writes, parser;
//! 2. its ACL categories, the access that it needs to [keys](super::permission::Keys), and its
//!    subcommands if any;
//! 3. a summary.
//!
//! A command that Redis has is in the same categories as there, and needs the same access.

use crate::kv::command::{Command, DeadlineFormat, Query};
use crate::protocol::types::{Arity, ClientRequest};

use super::permission::AclCategory;
use super::permission::KeyAccess::{Read, ReadAndWrite, ReadOrWrite, Write};
use super::permission::Keys::{All, Filtered, FromTo, Inner, Keyless, Named, Range, Script};
use super::pubsub::{self, SubscriptionKind};
use super::topology;
use super::{Category, CommandSpec, Invocation, SessionCommand, compat, subcommands};
use super::{acl, connection, data, fault, inspection, options, range, scripts, server};

macro_rules! table {
    ($($name:literal $arguments:literal, $arity:expr, $category:ident, $writes:literal,
       $build:expr, [$($acl:ident)+] $keys:expr $(=> $subcommands:path)?, $summary:literal;)*) => {
        /// The commands that the protocol parses itself, in the order in which HELP lists them.
        #[allow(deprecated)]
        pub(super) const ROWS: &[CommandSpec] = &[$(CommandSpec {
            name: $name,
            arguments: $arguments,
            arity: $arity,
            summary: $summary,
            category: Category::$category,
            group: compat::Group::of(Category::$category),
            writes: $writes,
            acl_categories: &[$(AclCategory::$acl),+],
            subcommands: table!(@or_none $($subcommands)?),
            keys: $keys,
            call: None,
            build: $build,
        }),*];
    };
    (@or_none) => { &[] };
    (@or_none $subcommands:path) => { $subcommands };
}

table! {
    "GET" "key [STALE]", Arity::between(1, 2), Data, false, data::get,
        [Read String Fast] Named(Read),
        "returns the key's value, or _ if there is none";
    "SET" "key value [NX|XX|IFEQ old|IFNE old|IFVER version] [GET] \
        [EX seconds|PX milliseconds|EXAT seconds|PXAT milliseconds|KEEPTTL]",
        Arity::at_least(2), Data, true, options::set,
        [Write String Slow] Named(Write),
        "sets the key to the value if the conditions hold";
    "DEL" "key [key ...]", Arity::at_least(1), Data, true, data::delete,
        [Keyspace Write Slow] Named(Write),
        "deletes the keys and returns how many existed";
    "EXISTS" "key [key ...]", Arity::at_least(1), Data, false, data::exists,
        [Keyspace Read Fast] Named(ReadOrWrite),
        "returns how many of the keys exist";
    "INCR" "key", Arity::exactly(1), Data, true, |a| data::increment_by_one(a, 1),
        [Write String Fast] Named(ReadAndWrite),
        "adds 1 to the key's integer value and returns the result";
    "DECR" "key", Arity::exactly(1), Data, true, |a| data::increment_by_one(a, -1),
        [Write String Fast] Named(ReadAndWrite),
        "subtracts 1 from the key's integer value and returns the result";
    "INCRBY" "key increment", Arity::exactly(2), Data, true, data::increment,
        [Write String Fast] Named(ReadAndWrite),
        "adds to the key's integer value and returns the result";
    "DECRBY" "key decrement", Arity::exactly(2), Data, true, data::decrement,
        [Write String Fast] Named(ReadAndWrite),
        "subtracts from the key's integer value and returns the result";
    "APPEND" "key value", Arity::exactly(2), Data, true, data::append,
        [Write String Fast] Named(Write),
        "appends to the key's value and returns the new length";
    "STRLEN" "key", Arity::exactly(1), Data, false,
        |a| data::read_key(a, |key| Query::Length { key }),
        [Read String Fast] Named(ReadOrWrite),
        "returns the length of the key's value in bytes, or 0 if there is none";
    "GETRANGE" "key start end", Arity::exactly(3), Data, false, data::get_range,
        [Read String Slow] Named(Read),
        "returns the bytes of the value from start to end; -1 is the last byte";
    "SETRANGE" "key offset value", Arity::exactly(3), Data, true, data::set_range,
        [Write String Slow] Named(Write),
        "overwrites the value starting at offset and returns the new length";
    "GETV" "key", Arity::exactly(1), Data, false,
        |a| data::read_key(a, |key| Query::GetVersioned { key }),
        [Read String Fast] Named(Read),
        "returns the value and its version, the log index of its last write";
    "MGET" "key [key ...]", Arity::at_least(1), Data, false, data::get_many,
        [Read String Fast] Named(Read),
        "returns the values of the keys, with _ for each missing key";
    "MSET" "key value [key value ...]", Arity::at_least(2), Data, true,
        |a| data::set_many(a, false),
        [Write String Slow] Named(Write),
        "sets all the keys atomically";
    "MSETNX" "key value [key value ...]", Arity::at_least(2), Data, true,
        |a| data::set_many(a, true),
        [Write String Slow] Named(Write),
        "sets all the keys if none of them exists: 1 if set, otherwise 0";
    "SETNX" "key value", Arity::exactly(2), Data, true, options::set_if_absent,
        [Write String Fast] Named(Write),
        "sets the key if it does not exist: 1 if set, otherwise 0";
    "GETSET" "key value", Arity::exactly(2), Data, true, options::get_and_set,
        [Write String Fast] Named(ReadAndWrite),
        "sets the key and returns its previous value";
    "GETDEL" "key", Arity::exactly(1), Data, true,
        |a| data::write_key(a, |key| Command::GetAndDelete { key }),
        [Write String Fast] Named(ReadAndWrite),
        "deletes the key and returns its value";
    "UNLINK" "key [key ...]", Arity::at_least(1), Data, true, data::delete,
        [Keyspace Write Fast] Named(Write),
        "the same as DEL";
    "TOUCH" "key [key ...]", Arity::at_least(1), Data, false, data::exists,
        [Keyspace Read Fast] Named(ReadOrWrite),
        "the same as EXISTS";
    "TYPE" "key", Arity::exactly(1), Data, false, |a| data::read_key(a, |key| Query::Type { key }),
        [Keyspace Read Fast] Named(ReadOrWrite),
        "returns string, hash, list, set or zset, or none if there is no such key";
    "OBJECT" "ENCODING key|VERSION key|REFCOUNT key|HELP", Arity::at_least(1), Data, false,
        data::object,
        [Slow] Keyless => subcommands::OBJECT,
        "returns the encoding or the version of a key of any type";
    "SUBSTR" "key start end", Arity::exactly(3), Data, false, data::get_range,
        [Read String Slow] Named(Read),
        "the same as GETRANGE";
    "RENAME" "key newkey", Arity::exactly(2), Data, true, |a| data::rename(a, false),
        [Keyspace Write Slow] FromTo(ReadAndWrite, Write),
        "renames the key, keeping its time to live";
    "RENAMENX" "key newkey", Arity::exactly(2), Data, true, |a| data::rename(a, true),
        [Keyspace Write Fast] FromTo(ReadAndWrite, Write),
        "renames the key if newkey does not exist: 1 if renamed, otherwise 0";
    "COPY" "key newkey [REPLACE] [DB database]", Arity::at_least(2), Data, true, data::copy,
        [Keyspace Write Slow] FromTo(Read, Write),
        "copies the value and its expiry: 1 if copied, 0 if no key or newkey exists";
    "FLUSHALL" "[ASYNC|SYNC]", Arity::between(0, 1), Data, true, data::flush,
        [Keyspace Write Slow Dangerous] All(Write),
        "deletes every key of all databases";
    "FLUSHDB" "[ASYNC|SYNC]", Arity::between(0, 1), Data, true, data::flush,
        [Keyspace Write Slow Dangerous] All(Write),
        "deletes every key of the selected database";

    "CAS" "key old new", Arity::exactly(3), Transactions, true, data::compare_and_set,
        [Write String Fast] Named(ReadAndWrite),
        "sets the key if its value equals old: 1 if set, 0 if not, _ if no such key";
    "DELEX" "key [IFEQ old|IFNE old]", Arity::at_least(1), Transactions, true, data::delete_if,
        [Write String Fast] Named(Write),
        "deletes the key if its value equals old, or differs: 1 if deleted, otherwise 0";
    "EVAL" "script numkeys [key argument…]", Arity::at_least(2), Transactions, true, scripts::eval,
        [Slow Scripting] Script,
        "runs a well-known script that handles a lock or adds a key; no others";
    "EVALSHA" "script numkeys [key argument…]", Arity::at_least(2), Transactions, true,
        scripts::eval_sha,
        [Slow Scripting] Script,
        "like EVAL, with the hash that SCRIPT LOAD returned";
    "SCRIPT" "LOAD script|EXISTS script", Arity::at_least(2), Transactions, false, scripts::script,
        [Slow] Keyless => subcommands::SCRIPT,
        "caches a script that EVAL supports and returns its hash, or looks one up";
    "MULTI" "", Arity::exactly(0), Transactions, false,
        |_| Ok(Invocation::Session(SessionCommand::Multi)),
        [Fast Transaction] Keyless,
        "starts a transaction: commands are queued until EXEC";
    "EXEC" "", Arity::exactly(0), Transactions, false,
        |_| Ok(Invocation::Session(SessionCommand::Exec)),
        [Slow Transaction] Inner,
        "executes the queued commands atomically; _ if a watched key has changed";
    "DISCARD" "", Arity::exactly(0), Transactions, false,
        |_| Ok(Invocation::Session(SessionCommand::Discard)),
        [Fast Transaction] Keyless,
        "discards the queued commands";
    "WATCH" "key [key ...]", Arity::at_least(1), Transactions, false, connection::watch,
        [Fast Transaction] Named(ReadOrWrite),
        "makes the next EXEC abort if any of these keys changes before it";
    "UNWATCH" "", Arity::exactly(0), Transactions, false,
        |_| Ok(Invocation::Session(SessionCommand::Unwatch)),
        [Fast Transaction] Keyless,
        "stops watching all keys";
    "ONCE" "client sequence command [argument ...]", Arity::at_least(3), Transactions, true,
        connection::once,
        [Write Fast Transaction] Inner,
        "executes a write exactly once, however often it is sent";

    "TTL" "key", Arity::exactly(1), Expiry, false,
        |a| data::time_to_live(a, DeadlineFormat::Seconds),
        [Keyspace Read Fast] Named(Read),
        "returns the seconds until the key expires; -1 never, -2 no such key";
    "PTTL" "key", Arity::exactly(1), Expiry, false,
        |a| data::time_to_live(a, DeadlineFormat::Milliseconds),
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
        |a| data::time_to_live(a, DeadlineFormat::UnixSeconds),
        [Keyspace Read Fast] Named(Read),
        "returns the expiry as a Unix time in seconds; -1 never, -2 no such key";
    "PEXPIRETIME" "key", Arity::exactly(1), Expiry, false,
        |a| data::time_to_live(a, DeadlineFormat::UnixMilliseconds),
        [Keyspace Read Fast] Named(Read),
        "returns the expiry as a Unix time in milliseconds; -1 never, -2 no such key";
    "PERSIST" "key", Arity::exactly(1), Expiry, true,
        |a| data::write_key(a, |key| Command::Persist { key }),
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
    "TIME" "", Arity::exactly(0), Expiry, false, |_| data::read(Query::time()),
        [Fast] Keyless,
        "returns the leader's time of day: Unix seconds, and microseconds";

    "PREFIX" "prefix [LIMIT n] [CURSOR cursor]", Arity::at_least(1), Scan, false, range::prefix,
        [Keyspace Read Slow] Range,
        "returns the keys that start with the prefix, and their values, in order";
    "RANGE" "from [to] [LIMIT n] [CURSOR cursor]", Arity::at_least(1), Scan, false, range::range,
        [Keyspace Read Slow] Range,
        "returns the keys and values from `from` up to but excluding `to`, in order";
    "SCAN" "cursor [MATCH glob] [COUNT n] [TYPE type]", Arity::at_least(1), Scan, false,
        data::scan,
        [Keyspace Read Slow] Filtered,
        "returns some keys and the next cursor; a scan starts and ends at cursor 0";
    "KEYS" "glob", Arity::exactly(1), Scan, false, data::keys,
        [Keyspace Read Slow Dangerous] Filtered,
        "returns the matching keys, if they fit in a reply";
    "DBSIZE" "", Arity::exactly(0), Scan, false, |_| data::read(Query::Count),
        [Keyspace Read Fast] Keyless,
        "returns the number of keys in the selected database";
    "FEED" "prefix [FROM index] [PROGRESS ms]", Arity::between(1, 5), Scan, false, server::feed,
        [Keyspace Read Slow] Range,
        "streams every change to keys that start with the prefix";

    "STATUS" "", Arity::exactly(0), Server, false, server::status,
        [Slow Dangerous] Keyless,
        "shows this server's view of the cluster";
    "WHY" "", Arity::exactly(0), Server, false, server::why,
        [Slow Dangerous] Keyless,
        "explains what this server is doing and what it is waiting for";
    "EXPLAIN" "command [argument ...]", Arity::at_least(1), Server, false, server::explain,
        [Slow] Inner,
        "shows the path that the command would take through the cluster";
    "INFO" "[section ...]", Arity::at_least(0), Server, false, server::info,
        [Slow Dangerous] Keyless,
        "shows STATUS and more, in the format of Redis";
    "LOG" "index [count]", Arity::between(1, 2), Server, false, server::log,
        [Admin Slow Dangerous] All(Read),
        "shows entries of the replicated log, starting at this index";
    "LASTINDEX" "", Arity::exactly(0), Server, false, |_| data::read(Query::AppliedIndex),
        [Read Fast] Keyless,
        "returns the index of the last log entry that reads reflect";
    "WAITINDEX" "index milliseconds", Arity::exactly(2), Server, false, server::wait_index,
        [Read Slow Blocking] Keyless,
        "waits until this server has applied the index; returns its applied index";
    "WAIT" "replicas milliseconds", Arity::exactly(2), Server, false, server::wait,
        [Slow Connection] Keyless,
        "returns how many other servers hold this connection's writes";
    "WAITAOF" "local replicas milliseconds", Arity::exactly(3), Server, false, server::wait,
        [Slow Connection] Keyless,
        "like WAIT, but also returns 1 if the writes are on this server's disk";
    "FUNCTION" "FLUSH|LIST|HELP [option ...]", Arity::at_least(1), Server, false, server::function,
        [Slow] Keyless => subcommands::FUNCTION,
        "answers as a server without functions; none can be loaded";
    "CONFIG" "GET glob|SET name value|RESETSTAT", Arity::at_least(1), Server, false, server::config,
        [Slow] Keyless => subcommands::CONFIG,
        "shows the settings of this server, or changes those of its slow log";
    "SLOWLOG" "GET|LEN|RESET|HELP [count]", Arity::at_least(1), Server, false, inspection::slow_log,
        [Slow] Keyless => subcommands::SLOWLOG,
        "shows or forgets the latest slow requests to this server";
    "MEMORY" "USAGE key|STATS|HELP [SAMPLES n]", Arity::at_least(1), Server, false,
        inspection::memory,
        [Slow] Keyless => subcommands::MEMORY,
        "returns the bytes of memory that a key takes, or those of this server";

    "RAFT" "TRANSFER [server]|STEPDOWN|ADD server|REMOVE server|SNAPSHOT|MEMBERS|\
        ADMIT ...|ADDRESS ...",
        Arity::at_least(1), Server, false, super::raft::raft,
        [Admin Slow Dangerous] Keyless => subcommands::RAFT,
        "transfers leadership, changes membership or takes a snapshot";
    "BACKUP" "BEGIN index|READ index offset count", Arity::between(2, 4), Server, false,
        server::backup,
        [Admin Slow Dangerous] All(Read) => subcommands::BACKUP,
        "reads a snapshot that covers at least this index";

    "FAULT" "[ON id] PARTITION a,b | c|CUT a b|PAUSE [ms]|CRASH [id]|SLOW factor|HEAL|…",
        Arity::at_least(1), Server, false, fault::fault,
        [Admin Slow Dangerous] Keyless,
        "injects faults, if cluster.toml allows it";
    "ACL" "SETUSER name rule…|DELUSER name…|GETUSER name|LIST|USERS|WHOAMI|CAT|GENPASS|LOG|HELP",
        Arity::at_least(1), Server, false, acl::acl,
        [Slow] Keyless => subcommands::ACL,
        "shows or changes the users and their rights";

    "SENTINEL" "MASTERS|MASTER name|GET-MASTER-ADDR-BY-NAME name|REPLICAS name|SENTINELS name|HELP",
        Arity::at_least(1), Server, false, topology::sentinel,
        [Slow] Keyless => subcommands::SENTINEL,
        "tells a Redis client in Sentinel mode which server to use";
    "CLUSTER" "SLOTS|SHARDS|NODES|INFO|MYID|KEYSLOT key|HELP", Arity::at_least(1), Server, false,
        topology::cluster,
        [Slow] Keyless => subcommands::CLUSTER,
        "describes the servers as a Redis Cluster, if cluster.toml says so";
    "ROLE" "", Arity::exactly(0), Server, false, topology::role,
        [Admin Fast Dangerous] Keyless,
        "returns master on the leader and slave on any other server, with details";

    "HELP" "[command]", Arity::between(0, 1), Connection, false, connection::help,
        [Slow Connection] Keyless,
        "shows this text, or the details of one command";
    "PING" "[message]", Arity::between(0, 1), Connection, false, connection::ping,
        [Fast Connection] Keyless,
        "returns PONG, or the message";
    "ECHO" "message", Arity::exactly(1), Connection, false, connection::echo,
        [Fast Connection] Keyless,
        "returns the message";
    "QUIT" "", Arity::exactly(0), Connection, false,
        |_| Ok(Invocation::Request(ClientRequest::Quit)),
        [Fast Connection] Keyless,
        "closes the connection";
    "HELLO" "[version] [AUTH username password] [SETNAME name]", Arity::at_least(0),
        Connection, false, connection::hello,
        [Fast Connection] Keyless,
        "selects the reply protocol: 1 lines, 2 RESP2, 3 RESP3";
    "AUTH" "[username] password", Arity::between(1, 2), Connection, false, connection::auth,
        [Fast Connection] Keyless,
        "authenticates this connection as the user, or as default";
    "CLIENT" "ID|INFO|LIST|KILL filter|GETNAME|SETNAME name|SETINFO attribute text|\
        REPLY ON|OFF|SKIP",
        Arity::at_least(1), Connection, false, connection::client,
        [Slow] Keyless => subcommands::CLIENT,
        "shows or changes this connection, or lists or closes any";
    "COMMAND" "[COUNT|LIST|INFO|DOCS|GETKEYS] [name ...]", Arity::at_least(0), Connection, false,
        server::command,
        [Slow Connection] Keyless => subcommands::COMMAND,
        "describes the commands in machine-readable form";
    "SELECT" "index", Arity::exactly(1), Connection, false, connection::select,
        [Fast Connection] Keyless,
        "switches this connection to the database with this number, from 0 to 15";
    "RESET" "", Arity::exactly(0), Connection, false,
        |_| Ok(Invocation::Session(SessionCommand::Reset)),
        [Fast Connection] Keyless,
        "resets the connection to its initial state";
    "READONLY" "", Arity::exactly(0), Connection, false, connection::no_op,
        [Fast Connection] Keyless,
        "has no effect; every server accepts reads";
    "READWRITE" "", Arity::exactly(0), Connection, false, connection::no_op,
        [Fast Connection] Keyless,
        "has no effect; every server accepts writes";
    "ASKING" "", Arity::exactly(0), Connection, false, connection::no_op,
        [Fast Connection] Keyless,
        "has no effect; every server has every key";
    "SUBSCRIBE" "channel [channel ...]", Arity::at_least(1), Connection, false,
        |a| pubsub::subscribe(a, SubscriptionKind::Channel),
        [PubSub Slow] Keyless,
        "receives the events of Sentinel on these channels, such as +switch-master";
    "PSUBSCRIBE" "glob [glob ...]", Arity::at_least(1), Connection, false,
        |a| pubsub::subscribe(a, SubscriptionKind::Pattern),
        [PubSub Slow] Keyless,
        "like SUBSCRIBE, for all channels that match";
    "UNSUBSCRIBE" "[channel ...]", Arity::at_least(0), Connection, false,
        |a| pubsub::unsubscribe(a, SubscriptionKind::Channel),
        [PubSub Slow] Keyless,
        "ends these subscriptions of SUBSCRIBE, or all";
    "PUNSUBSCRIBE" "[glob ...]", Arity::at_least(0), Connection, false,
        |a| pubsub::unsubscribe(a, SubscriptionKind::Pattern),
        [PubSub Slow] Keyless,
        "ends these subscriptions of PSUBSCRIBE, or all";
}
