//! HELP, which should be enough to learn the server from netcat alone.

use crate::kv::command::Bytes;
use crate::protocol::types::Reply;

use super::arguments::is;
use super::{COMMANDS, Category, CommandSpec, find, unknown};

const INTRODUCTION: &[&str] = &[
    "Type one command per line. The first character of the reply gives its type:",
    "  +text   :number   _ nothing   *N followed by N replies   -CODE an error",
    "Try SET color blue, then GET color. HELP SET explains SET. Quote keys and values that contain",
    "spaces: SET color \"dark blue\". Escapes: \\n \\r \\t \\0 \\\" \\\\ \\x41 (one byte each).",
];

/// The sections, in the order in which they are listed.
const SECTIONS: [(Category, &str); 6] = [
    (Category::Data, "Keys and values"),
    (Category::Transactions, "Conditional writes and transactions"),
    (Category::Expiry, "Expiry"),
    (Category::Scan, "Scans and change feeds"),
    (Category::Server, "Server"),
    (Category::Connection, "Connection"),
];

/// The sections of the data types, each with its topic. The overview lists only their names.
const TYPE_SECTIONS: [(Category, &str, &str); 6] = [
    (Category::Hash, "Hashes", "@hash"),
    (Category::List, "Lists", "@list"),
    (Category::Set, "Sets", "@set"),
    (Category::SortedSet, "Sorted sets", "@sortedset"),
    (Category::Stream, "Streams", "@stream"),
    (Category::Bitmap, "Bits", "@bitmap"),
];

/// The width at which a list of names is wrapped.
const NAMES_CHARS_MAX: usize = 96;

const CONCLUSION: &[&str] = &[
    "There are three kinds of error. The first word of an error says what to do:",
    "  invalid  ERR TOOBIG NOTINT WRONGTYPE NOPROTO NOAUTH NOPERM NOSCRIPT WRONGPASS EXECABORT",
    "           OOM NOGROUP BUSYGROUP: not executed; correct the request",
    "  refused  NOLEADER NOTLEADER TRYAGAIN NOSPACE LOADING SHUTDOWN,",
    "           ERR max number of clients reached: not executed; retry here or on another server",
    "  unknown  UNKNOWN: may have been executed; read the key, or use ONCE and send it again",
];

/// The reply to HELP.
pub fn help(command: Option<&Bytes>) -> Reply {
    match command {
        None => Reply::Lines(overview()),
        Some(word) if let Some((category, ..)) = TYPE_SECTIONS.iter().find(|it| is(word, it.2)) => {
            Reply::Lines(summaries(*category).collect())
        }
        Some(word) => match find(word) {
            None => Reply::from(unknown::command(word, &[], false)),
            Some(spec) => Reply::Lines(explanation(spec)),
        },
    }
}

/// The reply to ACL HELP.
pub(super) fn acl() -> Reply {
    subcommands("ACL")
}

/// The reply to the subcommand HELP of this command.
pub(in crate::protocol) fn subcommands(command: &str) -> Reply {
    Reply::List(details(command).iter().map(|line| Reply::Text(line)).collect())
}

fn overview() -> Vec<String> {
    let mut lines: Vec<String> = INTRODUCTION.iter().map(|line| (*line).to_owned()).collect();
    for (category, title) in SECTIONS {
        lines.push(format!("{title}:"));
        lines.extend(summaries(category));
    }
    for (category, title, topic) in TYPE_SECTIONS {
        lines.push(format!("{title} (HELP {topic} describes them):"));
        lines.extend(names(category));
    }
    lines.extend(CONCLUSION.iter().map(|line| (*line).to_owned()));
    lines
}

fn summaries(category: Category) -> impl Iterator<Item = String> {
    let specs = COMMANDS.iter().filter(move |spec| spec.category == category);
    specs.map(|spec| format!("  {:<36} {}", short_usage(spec), spec.summary))
}

fn names(category: Category) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for spec in COMMANDS.iter().filter(|spec| spec.category == category) {
        match lines.last_mut().filter(|line| line.len() + spec.name.len() < NAMES_CHARS_MAX) {
            Some(line) => *line += &format!(" {}", spec.name),
            None => lines.push(format!("  {}", spec.name)),
        }
    }
    lines
}

/// Omits the options if the usage is too long. `HELP command` shows them.
fn short_usage(spec: &CommandSpec) -> String {
    const USAGE_CHARS_MAX: usize = 36;
    let usage = usage(spec);
    if usage.len() <= USAGE_CHARS_MAX {
        return usage;
    }
    let required = usage.split('[').next().unwrap_or_default().trim_end();
    let options = if required.len() < usage.len() { " [options]" } else { "" };
    match required.len() <= USAGE_CHARS_MAX {
        true => format!("{required}{options}"),
        false => format!("{} ...", spec.name),
    }
}

fn usage(spec: &CommandSpec) -> String {
    format!("{} {}", spec.name, spec.arguments).trim_end().to_owned()
}

fn explanation(spec: &CommandSpec) -> Vec<String> {
    let mut lines = vec![usage(spec), spec.summary.to_owned()];
    lines.extend(details(spec.name).iter().map(|line| (*line).to_owned()));
    lines
}

/// Additional help text, for the commands that need it.
fn details(name: &str) -> &'static [&'static str] {
    match name {
        "GET" => &[
            "The read is linearizable: it reflects every write acknowledged by any server.",
            "GET key STALE returns this server's current value immediately, which may be stale.",
        ],
        "SET" => &[
            "Options may come in any order. If the condition does not hold, the reply is _.",
            "  NX  only if the key does not exist     XX  only if it exists",
            "  IFEQ old  only if the value equals old     IFNE old  unless it does",
            "  IFVER version  only if last changed at that log index (see GETV); 0: no such key",
            "  GET  returns the previous value instead of OK",
            "  EX seconds, PX milliseconds  expires after that time",
            "  EXAT seconds, PXAT milliseconds  expires at that Unix time",
            "  KEEPTTL  keeps the current expiry; without an expiry option the key never expires",
            "Example: SET lock me NX EX 10",
        ],
        "SETRANGE" => &[
            "The offset counts from 0. A shorter value is first padded with zero bytes.",
            "Example: SETRANGE color 5 dark",
        ],
        "FLUSHALL" | "FLUSHDB" => &[
            "The memory is freed in the background, so ASYNC and SYNC make no difference. Below",
            "cluster version 6, more than 100000 keys get TOOBIG and nothing is deleted.",
        ],
        "RENAME" | "RENAMENX" => &["Example: RENAME color colour"],
        "COPY" => &[
            "REPLACE overwrites an existing newkey. DB names the database of newkey.",
            "Example: COPY color backup:color REPLACE",
        ],
        "OBJECT" => &[
            "OBJECT ENCODING key  Redis' name for the nearest representation of the value",
            "OBJECT VERSION key   the log index of the key's last change, whatever its type",
            "OBJECT REFCOUNT key  always 1",
            "IDLETIME and FREQ return an error, because accesses are not tracked.",
            "Example: OBJECT ENCODING color",
        ],
        "MOVE" => &["The key keeps its time to live.", "Example: MOVE color 1"],
        "SWAPDB" => &[
            "Aborts every transaction that watches a key of either database.",
            "Example: SWAPDB 0 1",
        ],
        "GETV" => &[
            "Returns a list of two: the value, and the log index at which it was last changed.",
            "Changing the expiry counts as a change.",
            "Example: GETV color, then SET color green IFVER 12",
        ],
        "CAS" => &["The key keeps its time to live.", "Example: CAS color blue green"],
        "EVAL" | "EVALSHA" | "EVAL_RO" | "EVALSHA_RO" => &[
            "The script is Lua 5.1, and runs commands with redis.call. One that fails keeps its",
            "earlier writes. One that reaches a limit on its work or memory is undone.",
            "Example: EVAL \"return redis.call('INCRBY', KEYS[1], ARGV[1])\" 1 visits 5",
        ],
        "SCRIPT" => &[
            "SCRIPT LOAD script         stores the script on all servers and returns its SHA-1",
            "SCRIPT EXISTS digest...    1 for each script that is stored, otherwise 0",
            "SCRIPT FLUSH [ASYNC|SYNC]  removes all scripts",
            "SCRIPT KILL                always fails: a script ends at its limit instead",
            "Example: SCRIPT LOAD \"return 1\"",
        ],
        "MULTI" | "EXEC" | "DISCARD" => &[
            "After MULTI, each command that reads or writes keys returns QUEUED. EXEC executes",
            "them atomically and returns a list of their replies. A command that fails does not",
            "roll back the others. Commands such as SELECT, INFO and CONFIG can be queued too.",
            "ONCE, WATCH, AUTH, HELLO, subscriptions and commands that act on the cluster cannot.",
            "If a command fails to queue, EXEC executes nothing (EXECABORT).",
            "Example: MULTI, INCR visits, GET color, EXEC",
        ],
        "WATCH" => &[
            "If a watched key is written, deleted or expires before EXEC, EXEC executes nothing",
            "and returns _: read again and retry. EXEC, DISCARD and UNWATCH clear the watches.",
            "Example: WATCH color, GET color, MULTI, SET color green, EXEC",
        ],
        "ONCE" => &[
            "client is a name that you choose, and sequence numbers its commands from 1. If the",
            "reply was lost or UNKNOWN, send the same line again: a command that was already",
            "executed is not repeated, and you get its original reply. Old replies expire: a retry",
            "is then not executed either, and gets UNKNOWN immediately. Never start a name at 1",
            "again. An error such as NOTINT counts as the command's reply: send the corrected",
            "command with the next sequence number.",
            "Example: ONCE till-7 1 INCRBY balance 10, then ONCE till-7 2 INCRBY balance 5",
        ],
        "EXPIRE" | "PEXPIRE" | "EXPIREAT" | "PEXPIREAT" => &[
            "NX: only if the key has no expiry. XX: only if it has one. GT: only if the new one",
            "is later. LT: only if it is earlier. A time in the past deletes the key.",
            "Example: EXPIRE color 60",
        ],
        "PREFIX" | "RANGE" => &[
            "Returns alternating keys and values: all of them, or the first n. If they do not fit",
            "in one reply, you get TOOBIG. With CURSOR 0 it returns the next cursor and one page:",
            "repeat the command with that cursor until it is 0. A page may be short or empty.",
            "RANGE without to has no upper bound. PREFIX \"\" starts at the first key.",
            "Keys that hold a hash, a list, a set or a sorted set are skipped.",
            "Example: PREFIX user: LIMIT 100 CURSOR 0",
        ],
        "SCAN" => &[
            "Returns the next cursor and a list of keys. The list may be empty before the scan is",
            "complete: continue until the cursor is 0.",
            "Example: SCAN 0 MATCH user:* COUNT 100",
        ],
        "FEED" => &[
            "Replies, then sends one line per change: >15 SET color blue, >16 DEL color. The",
            "number is the log index. For a transaction it sends the final state of each key.",
            "After a disconnect, resume with FEED prefix FROM 16, using the last index you saw,",
            "because several changes can share an index. LASTINDEX during a feed returns a newer",
            "index to resume from, and PROGRESS 1000 sends one every second: >17 PROGRESS.",
            "Otherwise only PING and QUIT are accepted. An error ends the feed if the client reads",
            "too slowly, or if the server is cut off, falls behind or stops.",
            "Redis clients need RESP3: send HELLO 3 first.",
        ],
        "WHY" => &[
            "Try it on a server that does not serve requests, or that was just elected. The",
            "numbers in parentheses are sections of the Raft paper and of Ongaro's dissertation",
            "(diss.).",
        ],
        "EXPLAIN" => &["The command is not executed.", "Example: EXPLAIN SET color blue"],
        "LOG" => &[
            "Returns one line per entry (10 by default, at most 100): index, term, log time and",
            "command. A (no-op) starts a leader's term, or only advances the log time.",
        ],
        "RAFT" => &[
            "RAFT TRANSFER transfers leadership to the given server, or the most up-to-date one.",
            "RAFT STEPDOWN makes this leader step down as if it had crashed: there is no leader",
            "until the others time out and hold an election. Observe it with STATUS and WHY.",
            "RAFT ADD adds a server listed in cluster.toml. It votes once it has caught up.",
            "RAFT REMOVE removes another server. Send ADD and REMOVE to the leader.",
            "RAFT SNAPSHOT takes a snapshot now. The log before it can then be compacted, except",
            "for the last log_tail_bytes (cluster.toml). If that is 0, a server that was down",
            "receives the snapshot.",
            "Each command starts an operation and returns immediately; STATUS shows its progress.",
            "RAFT MEMBERS returns the members and their addresses as JSON.",
            "RAFT ADMIT and RAFT ADDRESS are for `raft-server member`, which is the easier way to",
            "add, replace, move and remove servers.",
        ],
        "FAULT" => &[
            "For teaching. Needs [teaching] faults = true in cluster.toml, and an admin.",
            "On all servers:",
            "  FAULT PARTITION 1,2 | 3  partitions the network into these groups; unlisted",
            "                           servers form one more group",
            "  FAULT CUT 1 2            cuts one link; FAULT CONNECT 1 2 restores it",
            "  FAULT ISOLATE 1          cuts all links of 1; FAULT RECONNECT 1 restores them",
            "  FAULT SLOW 20            slow motion, up to 100; FAULT SLOW 1 ends it",
            "  FAULT HEAL               ends all other faults; resumes and restarts servers",
            "On this server, or on another as in FAULT ON 2 DISK 100:",
            "  FAULT PAUSE [2000]       stalls for these milliseconds, or until FAULT RESUME [id]",
            "  FAULT CRASH [id]         loses its memory and connections, until FAULT RESTART id",
            "  FAULT CRASH FOR 2000     the same, and restarts after this many milliseconds",
            "  FAULT DISK 100           delays each disk write by this many milliseconds",
            "  FAULT DELAY 100          delays each incoming peer message likewise",
            "  FAULT DROP 20            drops this percentage of incoming peer messages",
            "FAULT HERE does not forward the fault. On server 1, FAULT HERE PARTITION 1,2 | 3",
            "drops messages from 3, while 3 still receives from 1. If the servers run on several",
            "hosts without TLS between them, send the command to each.",
            "Observe the effects with STATUS and WHY.",
        ],
        "BACKUP" => &[
            "Used by `raft-server backup`. Send LASTINDEX, then BACKUP BEGIN with the result. It",
            "waits for a snapshot that contains every write acknowledged so far, and returns its",
            "index, term and size in bytes. After 60 s it returns nothing: send it again. BACKUP",
            "READ returns at most 1048576 bytes. The connection keeps the snapshot open until the",
            "next BEGIN or until it is closed.",
        ],
        "WAITINDEX" => &[
            "To read your writes on another server: LASTINDEX there, WAITINDEX here, then GET key",
            "STALE. On a timeout the result is smaller than the index. The wait is capped at half",
            "the request deadline (CONFIG GET limits.request_deadline_ms).",
        ],
        "WAIT" | "WAITAOF" => &[
            "Every acknowledged write is on the disks of a majority, so this is never needed for",
            "safety. It waits for more servers than that until the timeout, or the request",
            "deadline if that is shorter or the timeout is 0.",
            "Example: WAIT 2 1000",
        ],
        "FUNCTION" => &[
            "FUNCTION LIST   returns an empty list",
            "FUNCTION FLUSH  has no effect",
            "Functions are left out of this server, and so are the other subcommands and FCALL.",
        ],
        "SENTINEL" => &[
            "The leader is the master. Its name is [redis] sentinel_name, by default mymaster.",
            "SENTINEL GET-MASTER-ADDR-BY-NAME name  the leader's host and port, or nothing",
            "SENTINEL MASTERS, MASTER name          describes the leader",
            "SENTINEL REPLICAS name, SLAVES name    describes the other voters",
            "SENTINEL SENTINELS name                describes all voters but this server",
            "SENTINEL CKQUORUM name                 fails unless there is a leader",
            "SENTINEL MYID                          this server's id in these descriptions",
            "SENTINEL FAILOVER name                 like RAFT TRANSFER; send it to the leader",
            "Example: SENTINEL GET-MASTER-ADDR-BY-NAME mymaster",
        ],
        "CLUSTER" => &[
            "Needs [redis] cluster_mode = true. There is one shard, and the leader is its master.",
            "CLUSTER SLOTS, SHARDS, NODES  describes the servers, in three formats",
            "CLUSTER INFO                  cluster_state is ok if there is a leader",
            "CLUSTER MYID                  this server's id in these descriptions",
            "CLUSTER KEYSLOT key           the key's hash slot, which has no effect here",
        ],
        "SUBSCRIBE" | "PSUBSCRIBE" => &[
            "There is no PUBLISH. A new leader causes +switch-master and +slave, and the lack of",
            "one +sdown. Except in RESP3, only subscriptions, PING, RESET and QUIT may follow.",
        ],
        "HELLO" => &[
            "Returns a description of the server. HELLO 1 switches back to lines.",
            "AUTH authenticates first; if that fails, nothing changes.",
            "SETNAME gives the connection a name, which CLIENT LIST shows.",
        ],
        "AUTH" => &[
            "Without a name, the user is default. A failed attempt keeps the current user, and",
            "RESET ends it. While default has no password, any is accepted for it.",
        ],
        "ACL" => &[
            "ACL SETUSER name rule...    creates or changes a user, on all servers",
            "ACL DELUSER name...         deletes users and closes their connections",
            "ACL GETUSER name, ACL LIST  shows the rules of one user, or of all",
            "ACL USERS, ACL WHOAMI       shows the names of all users, or that of this connection",
            "ACL DRYRUN name command...  says whether the user may run the command",
            "ACL CAT [category]          lists the categories, or the commands in one",
            "ACL GENPASS [bits]          returns a random password, of 256 bits by default",
            "ACL LOG [count|RESET]       shows or forgets what this server has recently denied",
            "Rules apply from left to right. A new user is off and may do nothing.",
            "  on, off                   whether the user can authenticate",
            "  >password, <password      adds or removes a password; #hash, !hash: by its SHA-256",
            "  nopass, resetpass         accepts any password, or none",
            "  +get, -client|list        allows or forbids a command or subcommand",
            "  +@read, -@dangerous       allows or forbids a category; +@all, -@all",
            "  ~app:*, %R~app:*, %W~log  gives access to keys: full, read-only or write-only",
            "  allkeys, resetkeys        gives access to all keys, or none",
            "  reset                     makes the user like a new one",
            "Example: ACL SETUSER reports on >change-me %R~sales:* +@read +@connection",
        ],
        "CLIENT" => &[
            "LIST [TYPE type] [ID id...] shows connections to this server, and INFO this one. The",
            "type is pubsub for one with a FEED or a subscription, and otherwise normal.",
            "KILL closes those that match all of its filters, and returns how many: ID id,",
            "ADDR host:port, LADDR host:port, USER name, TYPE type, MAXAGE seconds. It spares this",
            "connection, unless SKIPME NO is given. KILL host:port closes one.",
            "UNBLOCK id [TIMEOUT|ERROR] ends the wait of a client in BLPOP or the like.",
            "REPLY OFF suppresses replies until REPLY ON; REPLY SKIP suppresses the next one.",
            "Example: CLIENT SETNAME teacher, then CLIENT LIST",
        ],
        "CONFIG" => &[
            "SET changes slowlog-log-slower-than (microseconds; -1 logs nothing) or",
            "slowlog-max-len, on this server and until it restarts. It accepts and ignores the",
            "encoding thresholds of Redis. All other settings are in cluster.toml.",
            "SET maxmemory n makes this server refuse growing writes at n bytes; 0 ends that.",
            "RESETSTAT starts the counters of INFO at zero again.",
            "Example: CONFIG GET *",
        ],
        "INFO" => &[
            "The sections are server, clients, memory, persistence, stats, replication, cpu,",
            "errorstats, cluster, raft and keyspace. INFO all adds commandstats.",
        ],
        "SLOWLOG" => &[
            "SLOWLOG GET [count]  the newest entries: 10 by default, all with -1",
            "SLOWLOG LEN          the number of entries",
            "SLOWLOG RESET        removes all entries",
            "An entry has an id, the Unix time, the microseconds from arrival to reply, the",
            "arguments, and the client's address and name. CONFIG GET slowlog-* has the settings.",
        ],
        "MEMORY" => &[
            "MEMORY USAGE key [SAMPLES n]  the bytes that the key counts against the memory limit",
            "MEMORY STATS                  the memory of this server",
        ],
        _ => &[],
    }
}
