//! ROLE, SENTINEL and CLUSTER.

use crc::{CRC_16_XMODEM, Crc};

use super::server::{admin, introspect};
use super::{Context, Invocation, Parsed, Server, help};
use crate::kv::commands::{Arguments, CommandRow, commands};
use crate::protocol::types::{
    AdminCommand, ClusterQuery, Introspection, SentinelQuery, TopologyQuery,
};

pub(super) const COMMANDS: &[CommandRow<Server>] = commands! {
    since V1 in Server;
    "SENTINEL" "MASTERS|MASTER name|GET-MASTER-ADDR-BY-NAME name|REPLICAS name|SENTINELS name|HELP",
        at_least(1), Server(sentinel),
        [Slow] [Keyless] + OnSentinelPort,
        "tells a Redis client in Sentinel mode which server to use",
        // A Redis Sentinel has users of its own, and these are in `@admin` there. Here the users of
        // applications send them.
        "MASTERS" exactly(0) [Slow Connection],
        "MASTER" exactly(1) [Slow Connection],
        "GET-MASTER-ADDR-BY-NAME" exactly(1) [Slow Connection],
        "REPLICAS" exactly(1) [Slow Connection],
        "SLAVES" exactly(1) [Slow Connection],
        "SENTINELS" exactly(1) [Slow Connection],
        "CKQUORUM" exactly(1) [Slow Connection],
        "MYID" exactly(0) [Slow Connection],
        "HELP" exactly(0) [Slow Connection],
        "FAILOVER" exactly(1) [Admin Slow Dangerous],
        help: &[
            "The leader is the master. Its name is [redis] sentinel_name, by default mymaster.",
            "SENTINEL GET-MASTER-ADDR-BY-NAME name  the leader's host and port, or nothing",
            "SENTINEL MASTERS, MASTER name          describes the leader",
            "SENTINEL REPLICAS name, SLAVES name    describes the other voters",
            "SENTINEL SENTINELS name                describes all voters but this server",
            "SENTINEL CKQUORUM name                 fails unless there is a leader",
            "SENTINEL MYID                          this server's id in these descriptions",
            "SENTINEL FAILOVER name                 makes another server the leader",
            "Example: SENTINEL GET-MASTER-ADDR-BY-NAME mymaster",
        ];
    "CLUSTER" "SLOTS|SHARDS|NODES|INFO|MYID|KEYSLOT key|HELP", at_least(1), Server(cluster),
        [Slow] [Keyless],
        "describes the servers as a Redis Cluster, if cluster.toml says so",
        "SLOTS" exactly(0) [Slow],
        "SHARDS" exactly(0) [Slow],
        "NODES" exactly(0) [Slow],
        "INFO" exactly(0) [Slow],
        "MYID" exactly(0) [Slow],
        "KEYSLOT" exactly(1) [Slow],
        "HELP" exactly(0) [Slow],
        help: &[
            "Needs [redis] cluster_mode = true. There is one shard, and the leader is its master.",
            "CLUSTER SLOTS, SHARDS, NODES  describes the servers, in three formats",
            "CLUSTER INFO                  cluster_state is ok if there is a leader",
            "CLUSTER MYID                  this server's id in these descriptions",
            "CLUSTER KEYSLOT key           the key's hash slot, which has no effect here",
        ];
    "ROLE" "", exactly(0), Server(|_, _| introspect(Introspection::Topology(TopologyQuery::Role))),
        [Admin Fast Dangerous] [Keyless] + OnSentinelPort,
        "returns master on the leader and slave on any other server, with details";
};

/// The number of hash slots in a Redis Cluster.
pub const HASH_SLOTS: u16 = 16_384;

/// SENTINEL subcommand [name]
fn sentinel(_: &Context<'_>, mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    let query = match arguments.subcommand()? {
        "MASTERS" => SentinelQuery::Masters,
        "MASTER" => SentinelQuery::Master,
        "GET-MASTER-ADDR-BY-NAME" => SentinelQuery::MasterAddress,
        "REPLICAS" | "SLAVES" => SentinelQuery::Replicas,
        "SENTINELS" => SentinelQuery::Sentinels,
        "CKQUORUM" => SentinelQuery::CheckQuorum,
        "MYID" => SentinelQuery::MyId,
        "FAILOVER" => return admin(AdminCommand::Failover { name: arguments.word()?.clone() }),
        _ => return Ok(Invocation::Reply(help::subcommands(arguments.spec))),
    };
    let name = arguments.optional().cloned();
    introspect(Introspection::Topology(TopologyQuery::Sentinel { query, name }))
}

/// CLUSTER subcommand [key]
fn cluster(context: &Context<'_>, mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    let query = match arguments.subcommand()? {
        "SLOTS" => ClusterQuery::Slots,
        "SHARDS" => ClusterQuery::Shards,
        "NODES" => ClusterQuery::Nodes,
        "INFO" => ClusterQuery::Info,
        "MYID" => ClusterQuery::MyId,
        "KEYSLOT" => ClusterQuery::KeySlot(hash_slot(&arguments.key(context.parse_limits())?)),
        _ => ClusterQuery::Help,
    };
    introspect(Introspection::Topology(TopologyQuery::Cluster(query)))
}

/// The CRC-16/XMODEM of the key, or of its hash tag: the first text in braces, unless it is empty.
pub(crate) fn hash_slot(key: &[u8]) -> u16 {
    static CRC: Crc<u16> = Crc::<u16>::new(&CRC_16_XMODEM);
    let tag = key.iter().position(|byte| *byte == b'{').and_then(|open| {
        let rest = &key[open + 1..];
        Some(&rest[..rest.iter().position(|byte| *byte == b'}')?])
    });
    CRC.checksum(tag.filter(|tag| !tag.is_empty()).unwrap_or(key)) % HASH_SLOTS
}
