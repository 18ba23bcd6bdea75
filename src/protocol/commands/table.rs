//! The commands that are not [data commands](crate::kv::syntax).
//!
//! A row has three parts, none of them optional:
//!
//! 1. name, usage, arity, section of HELP, whether it writes, parser;
//! 2. its ACL categories, the access that it needs to [keys](super::permission::Keys), and its
//!    subcommands if any;
//! 3. a summary.
//!
//! A command that Redis has is in the same categories as there, and needs the same access.

use crate::kv::request::Query;
use crate::protocol::types::{Arity, ClientRequest};

use super::permission::AclCategory;
use super::permission::KeyAccess::{Read, ReadOrWrite};
use super::permission::Keys::{All, Inner, Keyless, Named, Range, Script};
use super::pubsub::{self, SubscriptionKind};
use super::topology;
use super::{Build, Category, CommandSpec, Invocation, SessionCommand, compat, subcommands};
use super::{acl, connection, data, fault, inspection, scripts, server};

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
            build: Build::Protocol($build),
        }),*];
    };
    (@or_none) => { &[] };
    (@or_none $subcommands:path) => { $subcommands };
}

table! {
    "EVAL" "script numkeys [key ...] [argument ...]", Arity::at_least(2), Transactions, true,
        scripts::eval,
        [Slow Scripting] Script,
        "runs a Lua script atomically, with the keys in KEYS and the arguments in ARGV";
    "EVALSHA" "digest numkeys [key ...] [argument ...]", Arity::at_least(2), Transactions, true,
        scripts::eval,
        [Slow Scripting] Script,
        "like EVAL, for the stored script with this SHA-1";
    "EVAL_RO" "script numkeys [key ...] [argument ...]", Arity::at_least(2), Transactions, false,
        scripts::eval,
        [Slow Scripting] Script,
        "like EVAL, for a script that only reads";
    "EVALSHA_RO" "digest numkeys [key ...] [argument ...]", Arity::at_least(2), Transactions, false,
        scripts::eval,
        [Slow Scripting] Script,
        "like EVALSHA, for a script that only reads";
    "SCRIPT" "LOAD script|EXISTS digest [digest ...]|FLUSH [ASYNC|SYNC]|KILL|HELP",
        Arity::at_least(1), Transactions, false, scripts::script,
        [Slow] Keyless => subcommands::SCRIPT,
        "stores a script for EVALSHA, looks scripts up, or removes them all";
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
    "CLIENT" "ID|INFO|LIST|KILL filter|UNBLOCK id|GETNAME|SETNAME name|\
        SETINFO attribute text|REPLY ON|OFF|SKIP",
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
        "receives the messages that are published on these channels, at any server";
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
    "SSUBSCRIBE" "channel [channel ...]", Arity::at_least(1), Connection, false,
        |a| pubsub::subscribe(a, SubscriptionKind::Shard),
        [PubSub Slow] Keyless,
        "like SUBSCRIBE, for the messages of SPUBLISH";
    "SUNSUBSCRIBE" "[channel ...]", Arity::at_least(0), Connection, false,
        |a| pubsub::unsubscribe(a, SubscriptionKind::Shard),
        [PubSub Slow] Keyless,
        "ends these subscriptions of SSUBSCRIBE, or all";
}
