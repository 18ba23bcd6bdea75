//! The commands and categories of Redis and Valkey that this server lacks.
//!
//! ACL rules written for Redis name them, as in `-debug` or `-config|rewrite`. Such a rule is
//! stored, and has no effect until the command exists. Other unknown names are refused, because a
//! typo in a rule such as `-flushall` would leave the user with that right.

use super::CommandId;
use crate::kv::commands::is;

const COMMANDS: &str = "\
    bgrewriteaof debug failover migrate pfdebug pfselftest psync \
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
    ("module", "load loadex unload"),
    ("script", "debug"),
];

/// What Redis has added up to 8.12, and Valkey up to 9.2.
const NEWER_COMMANDS: &str = "\
    acl|delrole acl|digest acl|getrole acl|roles acl|setrole arcount ardel ardelrange arget \
    argetrange argrep arinfo arinsert arlastitems arlen armget armset arnext arop arring arscan \
    arseek arset bitconvert bitrangeintarray bitroarop bless bless|clear bless|get bless|scan \
    bless|set blmovem bzmove client|capa client|import-source cluster|cancelslotmigrations \
    cluster|flushslot cluster|getslotmigrations cluster|migrateslots cluster|migration \
    cluster|slot-stats cluster|syncslots clusterscan commandlog commandlog|get commandlog|help \
    commandlog|len commandlog|reset config|info digest himport himport|discard himport|discardall \
    himport|prepare himport|set hotkeys hotkeys|get hotkeys|help hotkeys|reset hotkeys|start \
    hotkeys|stop lmovem phdel phget phgetall phmget phmset phpathcount phpathdel phpathexists \
    phpathscan phprefixes phscan phset saddex script|show sdiffcard sexpire sexpireat sexpiretime \
    spersist spexpire spexpireat spexpiretime spttl sttl sunioncard trimslots vadd vcard vdim \
    vemb vgetattr vinfo vismember vlinks vrandmember vrange vrem vsetattr vsim xcfgset \
    xidmprecord xnack zmove zmovemember";

/// The commands of the modules that come with Redis 8 begin with one of these and a dot.
const MODULE_PREFIXES: &str = "_ft bf cf cms ft json search tdigest timeseries topk ts";

const NEWER_CATEGORIES: &str =
    "array bloom cms cuckoo json pathhash ratelimit search tdigest timeseries topk";

/// Whether a rule may name this command, although this server lacks it.
pub fn is_known_command(name: &[u8]) -> bool {
    let prefix = name.iter().position(|byte| *byte == b'.').map(|dot| &name[..dot]);
    let is_of_module = prefix.is_some_and(|it| is_in(it, MODULE_PREFIXES))
        && name.iter().all(u8::is_ascii_graphic);
    is_listed(name) || is_in(name, NEWER_COMMANDS) || is_of_module
}

pub fn is_known_category(name: &[u8]) -> bool {
    is_in(name, NEWER_CATEGORIES)
}

/// Whether only Redis 7 has the command with a name such as `debug` or `config|rewrite`.
pub fn contains(name: &[u8]) -> bool {
    is_listed(name) && CommandId::named(name).is_none()
}

fn is_listed(name: &[u8]) -> bool {
    let Some(bar) = name.iter().position(|byte| *byte == b'|') else {
        return is_in(name, COMMANDS);
    };
    let command = &name[..bar];
    let subcommand = &name[bar + 1..];
    SUBCOMMANDS.iter().any(|(it, list)| is(command, it) && is_in(subcommand, list))
}

fn is_in(name: &[u8], list: &str) -> bool {
    list.split(' ').any(|it| is(name, it))
}
