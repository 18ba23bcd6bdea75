//! An example of every command and subcommand, and which users may run it. The verdicts are written
//! down here, and not derived from the command table that they test. Those of the data types'
//! commands are made from their usage strings, which are independent of their rights.

/// The restricted users, and the key prefix that each of them puts in place of `$`.
pub const USERS: [(&str, &str, &str); 5] = [
    ("reader", "+@read +@connection -@admin ~*", "own:"),
    ("tenant", "+@all -@admin ~own:* &*", "own:"),
    ("trespasser", "+@all ~own:*", "other:"),
    ("read-keys", "+@all %R~*", "own:"),
    ("write-keys", "+@all %W~*", "own:"),
];

/// The only commands that work before authentication.
pub const UNAUTHENTICATED: [&str; 4] = ["AUTH", "HELLO", "QUIT", "RESET"];

/// The script that releases a lock: `<script>` in an example, with the hash `<name>`.
const SCRIPT: &str =
    "if redis.call('get',KEYS[1])==ARGV[1] then return redis.call('del',KEYS[1]) else return 0 end";

/// For each of [`USERS`], `y` if it may run the commands. An admin may run all. With `?` that
/// depends on the command.
#[rustfmt::skip]
const EXAMPLES: &[(&str, &[&str])] = &[
    (
        "yy-y-",
        &[
            "GET $a", "GET $a STALE", "GETV $a", "GETRANGE $a 0 1", "SUBSTR $a 0 1",
            "MGET own:a $b", "TTL $a", "PTTL $a", "EXPIRETIME $a", "PEXPIRETIME $a", "PREFIX $",
            "PREFIX $ CURSOR 0", "RANGE $a $z", "FEED $", "MEMORY USAGE $a", "DUMP $b",
        ],
    ),
    ("yy-yy", &["EXISTS own:a $b", "TOUCH $a", "TYPE $a", "STRLEN $a"]),
    ("y--y-", &["RANGE $a", "PREFIX own", "FEED own"]),
    (
        "-y--y",
        &[
            "SET $a 1", "SET $a 1 NX", "DEL own:a $b", "UNLINK $a", "APPEND $a 1",
            "SETRANGE $a 0 1", "MSET own:a 1 $b 2", "MSETNX own:a 1 $b 2", "SETNX $a 1",
            "SETEX $a 100 1", "PSETEX $a 100000 1", "EXPIRE $a 100", "PEXPIRE $a 100000",
            "EXPIREAT $a 4000000000", "PEXPIREAT $a 4000000000000", "PERSIST $a",
            "ONCE me 1 SET $a 1", "EXPLAIN SET $a 1", "RESTORE $b 0 payload REPLACE",
        ],
    ),
    (
        "-y---",
        &[
            "SET $a 1 GET", "SET $a 1 IFEQ 1", "SET $a 1 IFVER 1", "INCR $a", "DECR $a",
            "INCRBY $a 2", "DECRBY $a 2", "GETSET $a 1", "GETDEL $a", "GETEX $a", "INCREX $a",
            "GETEX $a PERSIST", "CAS $a 1 2", "DELEX $a IFEQ 1", "RENAME $a own:b",
            "RENAME own:a $b", "RENAMENX $a own:b", "RENAMENX own:a $b", "COPY $a own:b",
            "COPY own:a $b", "EVAL <script> 1 $a x", "EVALSHA <name> 1 $a x",
            "FCALL f 1 $a x",
            "ONCE me 1 GETDEL $a", "EXPLAIN ONCE me 1 INCR $a",
        ],
    ),
    ("-y-yy", &["WATCH own:a $b"]),
    ("-y---", &["LOCK $a v LEASE 1", "UNLOCK $a 1", "SET $a 1 LEASE 1"]),
    ("-yyyy", &["LEASE GRANT 1", "LEASE RENEW 1", "LEASE REVOKE 1", "LEASE TTL 1", "LEASE LIST"]),
    ("yy-y-", &["LEASE OF $a", "LEASE WAITERS $a"]),
    ("y--y-", &["LEASE KEYS 1"]),
    (
        "yy-y-",
        &["LCS $a own:b", "LCS own:a $b", "SORT_RO $b", "SORT_RO $b BY nosort GET #", "HGET $b f"],
    ),
    ("y--y-", &["SORT_RO own:b BY own:*", "SORT_RO own:b GET own:*->f"]),
    ("-----", &["SORT own:b BY own:* STORE own:c", "SWAPDB 0 1"]),
    ("-y-y-", &["SORT $b"]),
    (
        "yy-y-",
        &[
            "GEOPOS $g m", "GEOHASH $g m", "GEODIST $g m n", "GEORADIUS_RO $g 1 1 1 m",
            "GEOSEARCH $g FROMLONLAT 1 1 BYRADIUS 1 m", "GEORADIUSBYMEMBER_RO $g m 1 m",
        ],
    ),
    ("-y-y-", &["GEORADIUS $g 1 1 1 m", "GEORADIUSBYMEMBER $g STORE 1 m"]),
    ("-y--y", &["GEOADD $g 1 1 m", "DELIFEQ $a 1", "MSETEX 2 own:a 1 $b 2 EX 100"]),
    (
        "-y---",
        &[
            "GEORADIUS own:g 1 1 1 m STORE $h", "GEORADIUS $g 1 1 1 m STOREDIST own:h",
            "GEORADIUSBYMEMBER own:g m 1 m STORE own:h COUNT 1 STOREDIST $h",
            "GEOSEARCHSTORE $h own:g FROMMEMBER m BYBOX 1 1 m",
            "GEOSEARCHSTORE own:h $g FROMMEMBER m BYBOX 1 1 m",
        ],
    ),
    (
        "yy-y-",
        &[
            "HTTL $b FIELDS 1 f", "HPTTL $b FIELDS 1 f", "HEXPIRETIME $b FIELDS 1 f",
            "HPEXPIRETIME $b FIELDS 1 f",
        ],
    ),
    (
        "-y--y",
        &[
            "HEXPIRE $b 9 FIELDS 1 f", "HPEXPIRE $b 9 FIELDS 1 f", "HEXPIREAT $b 9 FIELDS 1 f",
            "HPEXPIREAT $b 9 FIELDS 1 f", "HPERSIST $b FIELDS 1 f", "HSETEX $b FIELDS 1 f v",
        ],
    ),
    ("-y---", &["HGETDEL $b FIELDS 1 f", "HGETEX $b FIELDS 1 f"]),
    ("yy-y-", &["PFCOUNT own:p $q"]),
    ("-y--y", &["PFADD $p 1"]),
    ("-y---", &["PFMERGE $p own:q", "PFMERGE own:p $q"]),
    ("-y--y", &["HSET $b f v", "ONCE me 1 RPUSH $b 1", "EXPLAIN SADD $b 1", "DELEX $a"]),
    (
        "-y---",
        &[
            "INCRBYFLOAT $a 1", "MOVE $a 1", "SORT own:b STORE $c", "SORT $b STORE own:c",
            "SET $a 1 IFNE 2", "DELEX $a IFNE 1", "COPY $a own:b DB 1", "COPY own:a $b DB 1",
            "ONCE me 1 LPOP $b", "LPOP $b", "ZUNIONSTORE own:b 2 own:c $d",
        ],
    ),
    (
        "yy-yy",
        &[
            "OBJECT ENCODING $a", "OBJECT VERSION $a", "OBJECT REFCOUNT $a", "OBJECT IDLETIME $b",
            "OBJECT FREQ $b", "HLEN $b",
        ],
    ),
    (
        "yy-y-",
        &[
            "XRANGE $x - +", "XREVRANGE $x + -", "XREAD STREAMS own:x $y 0 0", "XPENDING $x g",
            "XINFO STREAM $x", "XINFO GROUPS $x", "XINFO CONSUMERS $x g",
        ],
    ),
    (
        "-y--y",
        &[
            "XADD $x * f v", "XDEL $x 1", "XTRIM $x MAXLEN 0", "XSETID $x 1", "XACK $x g 1",
            "XGROUP CREATE $x g 0", "XGROUP SETID $x g 0", "XGROUP CREATECONSUMER $x g c",
            "XGROUP DELCONSUMER $x g c", "XGROUP DESTROY $x g", "XDELEX $x IDS 1 1",
            "XACKDEL $x g IDS 1 1",
        ],
    ),
    (
        "-y---",
        &[
            "XREADGROUP GROUP STREAMS own:c STREAMS $x >", "XCLAIM $x g c 0 1",
            "XAUTOCLAIM $x g c 0 0",
        ],
    ),
    ("yy-yy", &["XLEN $x"]),
    ("-y-y-", &["EVAL_RO <script> 1 $a x", "EVALSHA_RO <name> 1 $a x"]),
    ("-y-y-", &["FCALL_RO f 1 $a x"]),
    ("-yyyy", &["FUNCTION LOAD x", "FUNCTION DELETE x", "FUNCTION RESTORE x", "FUNCTION DUMP"]),
    ("-yyyy", &["FUNCTION STATS", "FUNCTION KILL"]),
    ("-yyyy", &["SCRIPT FLUSH", "SCRIPT KILL", "SCRIPT HELP"]),
    ("-yyyy", &["XGROUP HELP", "XINFO HELP"]),
    ("yyyyy", &["RANDOMKEY", "SCAN 0 TYPE hash", "COMMAND GETKEYS GET a"]),
    ("yyyyy", &["WAIT 0 0", "WAITAOF 0 0 0"]),
    ("-yyyy", &["FUNCTION FLUSH", "FUNCTION LIST", "FUNCTION HELP", "OBJECT HELP"]),
    ("-y-y-", &["EXPLAIN GET $a"]),
    ("-y---", &["SUBSCRIBE +switch-master", "PSUBSCRIBE *", "SSUBSCRIBE c"]),
    ("-y---", &["PUBLISH c m", "SPUBLISH c m"]),
    (
        "yyyyy",
        &[
            "SENTINEL MASTERS", "SENTINEL MASTER mymaster", "SENTINEL REPLICAS mymaster",
            "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster", "SENTINEL SLAVES mymaster",
            "SENTINEL SENTINELS mymaster", "SENTINEL CKQUORUM mymaster", "SENTINEL MYID",
            "SENTINEL HELP", "ASKING",
        ],
    ),
    (
        "-yyyy",
        &[
            "CLUSTER SLOTS", "CLUSTER SHARDS", "CLUSTER NODES", "CLUSTER INFO", "CLUSTER MYID",
            "CLUSTER KEYSLOT $a", "CLUSTER HELP", "UNSUBSCRIBE", "PUNSUBSCRIBE", "SUNSUBSCRIBE",
            "PUBSUB CHANNELS", "PUBSUB NUMSUB c", "PUBSUB NUMPAT", "PUBSUB SHARDCHANNELS",
            "PUBSUB SHARDNUMSUB c", "PUBSUB HELP",
        ],
    ),
    ("yyyyy", &["LOLWUT", "COMMAND HELP", "CLIENT HELP"]),
    ("-yyyy", &["MEMORY DOCTOR", "MEMORY MALLOC-STATS", "MEMORY PURGE"]),
    ("-yyyy", &["LATENCY HELP", "MODULE HELP", "CONFIG HELP"]),
    (
        "--yyy",
        &[
            "MONITOR", "SAVE", "BGSAVE", "LASTSAVE", "MODULE LIST", "LATENCY HISTOGRAM",
            "LATENCY LATEST", "LATENCY HISTORY x", "LATENCY GRAPH x", "LATENCY RESET",
            "LATENCY DOCTOR",
        ],
    ),
    ("--yyy", &["ROLE", "SENTINEL FAILOVER other"]),
    ("----y", &["FLUSHALL", "FLUSHDB", "ONCE me 1 FLUSHALL"]),
    ("---y-", &["LOG 1", "BACKUP BEGIN 0", "BACKUP READ 1 0 1", "EXPLAIN LOG 1"]),
    (
        "yyyyy",
        &[
            "SCAN 0", "KEYS *", "DBSIZE", "LASTINDEX", "WAITINDEX 0 0", "HELP", "PING", "ECHO x",
            "SELECT 0", "READONLY", "READWRITE", "CLIENT ID", "CLIENT INFO", "CLIENT GETNAME",
            "CLIENT TRACKING OFF", "CLIENT CACHING YES", "CLIENT TRACKINGINFO", "CLIENT GETREDIR",
            "CLIENT NO-TOUCH ON",
            "CLIENT SETNAME x", "CLIENT SETINFO LIB-NAME x", "CLIENT REPLY ON", "COMMAND",
            "COMMAND COUNT", "COMMAND LIST", "COMMAND INFO get", "COMMAND DOCS get", "QUIT",
            "RESET", "AUTH reader x", "HELLO 1 AUTH reader x",
        ],
    ),
    (
        "-yyyy",
        &[
            "SLOWLOG HELP", "MEMORY STATS", "MEMORY HELP",
            "MULTI", "EXEC", "DISCARD", "UNWATCH", "TIME", "STATUS", "WHY", "INFO",
            "SCRIPT LOAD <script>", "SCRIPT EXISTS <name>", "ACL WHOAMI", "ACL CAT", "ACL GENPASS",
            "ACL HELP",
        ],
    ),
    (
        "--yyy",
        &[
            "SLOWLOG GET", "SLOWLOG LEN", "SLOWLOG RESET", "CONFIG SET slowlog-max-len 9",
            "CONFIG RESETSTAT", "CLIENT KILL MAXAGE 99999", "CLIENT UNBLOCK 99999",
            "CLIENT NO-EVICT ON",
            "CONFIG GET port", "CLIENT LIST", "ACL SETUSER spare", "ACL DELUSER nobody",
            "ACL GETUSER reader", "ACL LIST", "ACL USERS", "ACL DRYRUN reader PING", "ACL LOG",
            "FAULT HEAL", "EXPLAIN RAFT SNAPSHOT", "RAFT SNAPSHOT", "RAFT ADD 9", "RAFT REMOVE 9",
            "RAFT TRANSFER 9", "RAFT STEPDOWN", "RAFT MEMBERS", "RAFT ADMIT 9",
            "RAFT ADDRESS 9 CLIENT a:1 PEER a:2", "RAFT PROMOTE 9",
        ],
    ),
];

/// A command in the line protocol.
pub struct Example {
    template: String,
    verdicts: &'static str,
    /// Its arguments other than keys may be invalid.
    pub is_derived: bool,
}

impl Example {
    pub fn all() -> impl Iterator<Item = Example> {
        let written = EXAMPLES.iter().flat_map(|(verdicts, templates)| {
            templates.iter().map(|template| Example {
                template: (*template).to_owned(),
                verdicts,
                is_derived: false,
            })
        });
        written.chain(super::commands_on_collections().flat_map(Example::derived))
    }

    /// One example for each key in the usage string, which has `$` in that key only.
    fn derived((name, usage, writes): (&str, &str, bool)) -> Vec<Example> {
        let usage = usage.replace("[key ...]", "key");
        // Every second part is inside brackets.
        let words: Vec<&str> =
            usage.split(['[', ']']).step_by(2).flat_map(str::split_whitespace).collect();
        let is_key = |at: &usize| ["key", "newkey", "destination"].contains(&words[*at]);
        let verdicts = match (writes, name) {
            (false, _) => "yy-y?",
            (true, "BITFIELD") => "-y-y-", // without options it only reads
            (true, _) => "-y--?",
        };
        let example = |foreign: usize| {
            let arguments = words.iter().enumerate().map(|(at, word)| match *word {
                _ if at == foreign => "$k",
                _ if is_key(&at) => "own:k",
                "numkeys" => "2",
                word if word.contains('|') => word.split('|').next().unwrap_or_default(),
                _ => "1",
            });
            let template = format!("{name} {}", arguments.collect::<Vec<_>>().join(" "));
            Example { template, verdicts, is_derived: true }
        };
        (0..words.len()).filter(is_key).map(example).collect()
    }

    pub fn line(&self, prefix: &str) -> String {
        let name = sha1_smol::Sha1::from(SCRIPT).digest().to_string();
        let line = self.template.replace('$', prefix);
        line.replace("<script>", &format!("\"{SCRIPT}\"")).replace("<name>", &name)
    }

    /// `user` is a position in [`USERS`].
    pub fn is_allowed_for(&self, user: usize) -> Option<bool> {
        let verdict = self.verdicts.as_bytes()[user];
        (verdict != b'?').then_some(verdict == b'y')
    }

    pub fn needs_authentication(&self) -> bool {
        !UNAUTHENTICATED.iter().any(|name| self.template.split(' ').next() == Some(name))
    }
}

/// Caches the script that the example of EVALSHA names.
pub fn load_script() -> String {
    format!("SCRIPT LOAD \"{SCRIPT}\"")
}
