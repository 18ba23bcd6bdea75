//! The commands and subcommands of Redis 7 that this server lacks.
//!
//! ACL rules written for Redis name them, as in `-debug` or `-config|rewrite`. Such a rule is
//! stored, and has no effect until the command exists.

use super::CommandId;
use crate::kv::commands::is;

const COMMANDS: &str = "\
    bgrewriteaof debug \
    failover fcall fcall_ro geoadd geodist geohash geopos georadius \
    georadius_ro georadiusbymember georadiusbymember_ro geosearch geosearchstore hexpire \
    hexpireat hexpiretime hpersist hpexpire hpexpireat hpexpiretime hpttl httl \
    migrate pfdebug pfselftest psync \
    replconf replicaof restore-asking shutdown slaveof sync";

#[rustfmt::skip]
const SUBCOMMANDS: &[(&str, &str)] = &[
    ("acl", "load save"),
    ("client", "pause unpause"),
    ("cluster", "addslots addslotsrange bumpepoch count-failure-reports countkeysinslot delslots \
        delslotsrange failover flushslots forget getkeysinslot links meet myshardid replicas \
        replicate reset saveconfig set-config-epoch setslot slaves"),
    ("command", "getkeysandflags"),
    ("config", "rewrite"),
    ("function", "delete dump kill load restore stats"),
    ("module", "load loadex unload"),
    ("script", "debug"),
];

/// Whether only Redis has the command with a name such as `debug` or `config|rewrite`.
pub fn contains(name: &[u8]) -> bool {
    is_listed(name) && CommandId::named(name).is_none()
}

/// The feature that a command belongs to, if that is left out on purpose.
pub fn left_out_feature(command: &[u8]) -> Option<&'static str> {
    let features = [
        ("geo", "geospatial indexes"),
        ("fcall", "functions"),
        ("h", "expiry times of hash fields"),
    ];
    let has_prefix = |prefix: &str| command.get(..prefix.len()).is_some_and(|it| is(it, prefix));
    let (_, feature) = features.into_iter().find(|(prefix, _)| has_prefix(prefix))?;
    (contains(command) && !command.contains(&b'|')).then_some(feature)
}

fn is_listed(name: &[u8]) -> bool {
    let is_in = |name, list: &str| list.split(' ').any(|it| is(name, it));
    let Some(bar) = name.iter().position(|byte| *byte == b'|') else {
        return is_in(name, COMMANDS);
    };
    let (command, subcommand) = (&name[..bar], &name[bar + 1..]);
    SUBCOMMANDS.iter().any(|(it, list)| is(command, it) && is_in(subcommand, list))
}
