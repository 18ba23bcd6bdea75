//! The commands and subcommands of Redis 7 that this server lacks.
//!
//! ACL rules written for Redis name them, as in `-debug` or `-config|rewrite`. Such a rule is
//! stored, and has no effect until the command exists.

use super::arguments::is;

const COMMANDS: &str = "\
    bgrewriteaof bgsave blmove blmpop blpop brpop \
    brpoplpush bzmpop bzpopmax bzpopmin debug dump eval_ro evalsha_ro failover fcall fcall_ro \
    function geoadd geodist geohash geopos georadius georadius_ro georadiusbymember \
    georadiusbymember_ro geosearch geosearchstore hdel hexists hexpire hexpireat \
    hexpiretime hget hgetall hincrby hincrbyfloat hkeys hlen hmget hmset hpersist hpexpire \
    hpexpireat hpexpiretime hpttl hrandfield hscan hset hsetnx hstrlen httl hvals \
    lastsave latency lindex linsert llen lmove lmpop lolwut lpop lpos lpush lpushx lrange \
    lrem lset ltrim migrate module monitor pfadd pfcount pfdebug pfmerge pfselftest \
    psync publish pubsub replconf replicaof restore restore-asking rpop rpoplpush rpush \
    rpushx sadd save scard sdiff sdiffstore shutdown sinter sintercard sinterstore \
    sismember slaveof smembers smismember smove sort sort_ro spop spublish srandmember srem sscan \
    ssubscribe sunion sunionstore sunsubscribe sync wait waitaof xack xadd xautoclaim \
    xclaim xdel xgroup xinfo xlen xpending xrange xread xreadgroup xrevrange xsetid xtrim";

#[rustfmt::skip]
const SUBCOMMANDS: &[(&str, &str)] = &[
    ("acl", "load save"),
    ("client", "caching getredir help no-evict no-touch pause tracking trackinginfo unblock \
        unpause"),
    ("cluster", "addslots addslotsrange bumpepoch count-failure-reports countkeysinslot delslots \
        delslotsrange failover flushslots forget getkeysinslot links meet myshardid replicas \
        replicate reset saveconfig set-config-epoch setslot slaves"),
    ("command", "getkeys getkeysandflags help"),
    ("config", "help rewrite"),
    ("function", "delete dump flush help kill list load restore stats"),
    ("latency", "doctor graph help histogram history latest reset"),
    ("memory", "doctor malloc-stats purge"),
    ("module", "help list load loadex unload"),
    ("pubsub", "channels help numpat numsub shardchannels shardnumsub"),
    ("script", "debug flush help kill"),
    ("xgroup", "create createconsumer delconsumer destroy help setid"),
    ("xinfo", "consumers groups help stream"),
];

/// Whether only Redis has the command with a name such as `debug` or `config|rewrite`.
pub fn contains(name: &[u8]) -> bool {
    let is_listed = |name, list: &str| list.split(' ').any(|it| is(name, it));
    let Some(bar) = name.iter().position(|byte| *byte == b'|') else {
        return is_listed(name, COMMANDS);
    };
    let (command, subcommand) = (&name[..bar], &name[bar + 1..]);
    SUBCOMMANDS.iter().any(|(it, list)| is(command, it) && is_listed(subcommand, list))
}
