//! ROLE, SENTINEL and CLUSTER.

use crate::protocol::types::{
    AdminCommand, Arity, ClusterQuery, Introspection, InvalidRequest, SentinelQuery, TopologyQuery,
    excerpt,
};

use super::arguments::{Arguments, is};
use super::server::{admin, introspect};
use super::{Invocation, help};

/// The number of hash slots in a Redis Cluster.
pub const HASH_SLOTS: u16 = 16_384;

/// ROLE
pub fn role(_: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    introspect(Introspection::Topology(TopologyQuery::Role))
}

/// SENTINEL subcommand [name]
pub fn sentinel(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let subcommands = [
        ("SENTINEL MASTERS", 0, Some(SentinelQuery::Masters)),
        ("SENTINEL MASTER", 1, Some(SentinelQuery::Master)),
        ("SENTINEL GET-MASTER-ADDR-BY-NAME", 1, Some(SentinelQuery::MasterAddress)),
        ("SENTINEL REPLICAS", 1, Some(SentinelQuery::Replicas)),
        ("SENTINEL SLAVES", 1, Some(SentinelQuery::Replicas)),
        ("SENTINEL SENTINELS", 1, Some(SentinelQuery::Sentinels)),
        ("SENTINEL CKQUORUM", 1, Some(SentinelQuery::CheckQuorum)),
        ("SENTINEL MYID", 0, Some(SentinelQuery::MyId)),
        ("SENTINEL FAILOVER", 1, None),
        ("SENTINEL HELP", 0, None),
    ];
    match (take_subcommand(&mut arguments, &subcommands)?, arguments.next()) {
        (Some(query), name) => {
            introspect(Introspection::Topology(TopologyQuery::Sentinel { query, name }))
        }
        (None, Some(name)) => admin(AdminCommand::Failover { name }),
        (None, None) => Ok(Invocation::Reply(help::subcommands("SENTINEL"))),
    }
}

/// CLUSTER subcommand [key]
pub fn cluster(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let subcommands = [
        ("CLUSTER SLOTS", 0, Some(ClusterQuery::Slots)),
        ("CLUSTER SHARDS", 0, Some(ClusterQuery::Shards)),
        ("CLUSTER NODES", 0, Some(ClusterQuery::Nodes)),
        ("CLUSTER INFO", 0, Some(ClusterQuery::Info)),
        ("CLUSTER MYID", 0, Some(ClusterQuery::MyId)),
        ("CLUSTER HELP", 0, Some(ClusterQuery::Help)),
        ("CLUSTER KEYSLOT", 1, None),
    ];
    let query = match take_subcommand(&mut arguments, &subcommands)? {
        Some(query) => query,
        None => ClusterQuery::KeySlot(hash_slot(&arguments.key()?)),
    };
    introspect(Introspection::Topology(TopologyQuery::Cluster(query)))
}

/// Consumes the subcommand. Each row has a full name, a number of arguments, and the result.
fn take_subcommand<T: Copy>(
    arguments: &mut Arguments<'_>,
    rows: &[(&'static str, usize, T)],
) -> Result<T, InvalidRequest> {
    let (command, word, got) = (arguments.command, arguments.word(), arguments.count());
    match rows.iter().find(|(name, ..)| is(&word, &name[command.len() + 1..])) {
        Some(&(_, count, result)) if count == got => Ok(result),
        Some(&(command, count, _)) => {
            Err(InvalidRequest::Arity { command, arity: Arity::exactly(count), got })
        }
        None => Err(InvalidRequest::UnknownSubcommand { command, word: excerpt(&word) }),
    }
}

/// The CRC-16/XMODEM of the key, or of its hash tag: the first text in braces, unless it is empty.
fn hash_slot(key: &[u8]) -> u16 {
    const POLYNOMIAL: u16 = 0x1021;
    let tag = key.iter().position(|byte| *byte == b'{').and_then(|open| {
        let rest = &key[open + 1..];
        Some(&rest[..rest.iter().position(|byte| *byte == b'}')?])
    });
    let shift = |crc: u16, _| if crc & 0x8000 == 0 { crc << 1 } else { (crc << 1) ^ POLYNOMIAL };
    let add = |crc: u16, byte: &u8| (0..8).fold(crc ^ (u16::from(*byte) << 8), shift);
    tag.filter(|tag| !tag.is_empty()).unwrap_or(key).iter().fold(0, add) % HASH_SLOTS
}
