//! The subcommands in the command table, and their ACL categories. One that is not listed here is
//! refused as unknown, whatever its command's parser accepts.

use super::permission::AclCategory::{
    self, Admin, Connection, Dangerous, Keyspace, Read, Scripting, Slow, Stream, Write,
};
use super::permission::{KeyAccess, Keys, Subcommand};

const ADMIN: &[AclCategory] = &[Admin, Slow, Dangerous];
const SCRIPTING: &[AclCategory] = &[Slow, Scripting];
const CONNECTION: &[AclCategory] = &[Slow, Connection];

const fn row(name: &'static str, acl_categories: &'static [AclCategory]) -> Subcommand {
    Subcommand { name, acl_categories, keys: None }
}

/// The subcommands of a data command.
pub const fn of(command: &str) -> &'static [Subcommand] {
    match command.as_bytes() {
        b"OBJECT" => OBJECT,
        b"PUBSUB" => PUBSUB,
        b"XGROUP" => XGROUP,
        b"XINFO" => XINFO,
        _ => &[],
    }
}

pub const ACL: &[Subcommand] = &[
    row("SETUSER", ADMIN),
    row("DELUSER", ADMIN),
    row("GETUSER", ADMIN),
    row("LIST", ADMIN),
    row("USERS", ADMIN),
    row("DRYRUN", ADMIN),
    row("LOG", ADMIN),
    row("WHOAMI", &[Slow]),
    row("CAT", &[Slow]),
    row("GENPASS", &[Slow]),
    row("HELP", &[Slow]),
];

pub const BACKUP: &[Subcommand] = &[row("BEGIN", ADMIN), row("READ", ADMIN)];

pub const CLIENT: &[Subcommand] = &[
    row("ID", CONNECTION),
    row("INFO", CONNECTION),
    row("LIST", &[Admin, Slow, Dangerous, Connection]),
    row("KILL", &[Admin, Slow, Dangerous, Connection]),
    row("UNBLOCK", &[Admin, Slow, Dangerous, Connection]),
    row("GETNAME", CONNECTION),
    row("SETNAME", CONNECTION),
    row("SETINFO", CONNECTION),
    row("REPLY", CONNECTION),
];

pub const CLUSTER: &[Subcommand] = &[
    row("SLOTS", &[Slow]),
    row("SHARDS", &[Slow]),
    row("NODES", &[Slow]),
    row("INFO", &[Slow]),
    row("MYID", &[Slow]),
    row("KEYSLOT", &[Slow]),
    row("HELP", &[Slow]),
];

pub const COMMAND: &[Subcommand] = &[
    row("COUNT", CONNECTION),
    row("LIST", CONNECTION),
    row("INFO", CONNECTION),
    row("DOCS", CONNECTION),
    row("GETKEYS", CONNECTION),
];

pub const CONFIG: &[Subcommand] = &[row("GET", ADMIN), row("SET", ADMIN), row("RESETSTAT", ADMIN)];

pub const FUNCTION: &[Subcommand] = &[
    row("FLUSH", &[Write, Slow, Scripting]),
    row("LIST", &[Slow, Scripting]),
    row("HELP", &[Slow, Scripting]),
];

pub const MEMORY: &[Subcommand] = &[
    Subcommand { keys: Some(Keys::Named(KeyAccess::Read)), ..row("USAGE", &[Read, Slow]) },
    row("STATS", &[Slow]),
    row("HELP", &[Slow]),
];

const OBJECT: &[Subcommand] = &[
    object("ENCODING"),
    object("VERSION"),
    object("REFCOUNT"),
    object("IDLETIME"),
    object("FREQ"),
    row("HELP", &[Keyspace, Slow]),
];

const fn object(name: &'static str) -> Subcommand {
    keyed(name, &[Keyspace, Read, Slow])
}

const XGROUP: &[Subcommand] = &[
    keyed("CREATE", &[Write, Stream, Slow]),
    keyed("SETID", &[Write, Stream, Slow]),
    keyed("DESTROY", &[Write, Stream, Slow]),
    keyed("CREATECONSUMER", &[Write, Stream, Slow]),
    keyed("DELCONSUMER", &[Write, Stream, Slow]),
    row("HELP", &[Stream, Slow]),
];

const XINFO: &[Subcommand] = &[
    keyed("STREAM", &[Read, Stream, Slow]),
    keyed("GROUPS", &[Read, Stream, Slow]),
    keyed("CONSUMERS", &[Read, Stream, Slow]),
    row("HELP", &[Stream, Slow]),
];

/// A subcommand of a call, which its key follows.
const fn keyed(name: &'static str, acl_categories: &'static [AclCategory]) -> Subcommand {
    Subcommand { name, acl_categories, keys: Some(Keys::Call) }
}

const PUBSUB: &[Subcommand] = &[
    row("CHANNELS", &[AclCategory::PubSub, Slow]),
    row("NUMSUB", &[AclCategory::PubSub, Slow]),
    row("NUMPAT", &[AclCategory::PubSub, Slow]),
    row("SHARDCHANNELS", &[AclCategory::PubSub, Slow]),
    row("SHARDNUMSUB", &[AclCategory::PubSub, Slow]),
    row("HELP", &[Slow]),
];

pub const SLOWLOG: &[Subcommand] =
    &[row("GET", ADMIN), row("LEN", ADMIN), row("RESET", ADMIN), row("HELP", &[Slow])];

pub const RAFT: &[Subcommand] = &[
    row("TRANSFER", ADMIN),
    row("STEPDOWN", ADMIN),
    row("ADD", ADMIN),
    row("REMOVE", ADMIN),
    row("SNAPSHOT", ADMIN),
    row("MEMBERS", ADMIN),
    row("ADMIT", ADMIN),
    row("ADDRESS", ADMIN),
];

pub const SCRIPT: &[Subcommand] = &[
    row("LOAD", SCRIPTING),
    row("EXISTS", SCRIPTING),
    row("FLUSH", SCRIPTING),
    row("KILL", SCRIPTING),
    row("HELP", SCRIPTING),
];

/// A Redis Sentinel has users of its own, and these are in `@admin` there. Here the users of
/// applications send them.
pub const SENTINEL: &[Subcommand] = &[
    row("MASTERS", CONNECTION),
    row("MASTER", CONNECTION),
    row("GET-MASTER-ADDR-BY-NAME", CONNECTION),
    row("REPLICAS", CONNECTION),
    row("SLAVES", CONNECTION),
    row("SENTINELS", CONNECTION),
    row("CKQUORUM", CONNECTION),
    row("MYID", CONNECTION),
    row("HELP", CONNECTION),
    row("FAILOVER", ADMIN),
];
