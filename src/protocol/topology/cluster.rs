//! The replies to CLUSTER: a Redis Cluster with one shard, whose master has all hash slots.
//!
//! Every server has every key, so no request is ever redirected, and the keys of one request may be
//! in different slots.

use super::{Endpoint, Instance, RedisRole, Topology, map, text};
use crate::kv::reply::integer;
use crate::protocol::commands::{HASH_SLOTS, help};
use crate::protocol::types::{ClusterQuery, Reply};

const LAST_SLOT: u16 = HASH_SLOTS - 1;

impl Topology {
    pub(super) fn answer_cluster(&self, query: ClusterQuery) -> Reply {
        if !self.is_cluster_mode {
            return Reply::err("This instance has cluster support disabled");
        }
        match query {
            // An error makes a client ask another server. It would adopt an empty list.
            ClusterQuery::Slots | ClusterQuery::Shards if self.live_master().is_none() => {
                Reply::no_leader("this server is not in contact with a leader; ask another")
            }
            ClusterQuery::Slots => self.slots(),
            ClusterQuery::Shards => self.shards(),
            ClusterQuery::Nodes => {
                Reply::Lines(self.nodes().map(|it| self.node_line(it)).collect())
            }
            ClusterQuery::Info => Reply::Info(self.cluster_info()),
            ClusterQuery::MyId => text(&self.myself.id),
            ClusterQuery::KeySlot(slot) => integer(slot),
            ClusterQuery::Help => help::cluster(),
        }
    }

    fn slots(&self) -> Reply {
        let nodes =
            self.instances().filter(|it| it.is_up).map(|Instance { endpoint, id, .. }| {
                Reply::List(vec![
                    text(&endpoint.host),
                    integer(endpoint.port),
                    text(id),
                    map(vec![]),
                ])
            });
        let range = [Reply::Integer(0), integer(LAST_SLOT)].into_iter().chain(nodes);
        Reply::List(vec![Reply::List(range.collect())])
    }

    fn shards(&self) -> Reply {
        let node = |node: &Instance| {
            let Endpoint { host, port } = &node.endpoint;
            let mut fields = vec![("id", text(&node.id)), ("port", integer(*port))];
            fields.extend(self.has_tls.then(|| ("tls-port", integer(*port))));
            fields.extend([
                ("ip", text(host)),
                ("endpoint", text(host)),
                ("role", text(if self.is_master(node) { "master" } else { "replica" })),
                ("replication-offset", integer(node.offset)),
                ("health", text(if node.is_up { "online" } else { "fail" })),
            ]);
            map(fields)
        };
        Reply::List(vec![map(vec![
            ("slots", Reply::List(vec![Reply::Integer(0), integer(LAST_SLOT)])),
            ("nodes", Reply::List(self.instances().map(node).collect())),
        ])])
    }

    /// A server lists itself even if it is not a voter.
    fn nodes(&self) -> impl Iterator<Item = &Instance> {
        let is_listed = self.instances().any(|it| it.id == self.myself.id);
        self.instances().chain((!is_listed).then_some(&self.myself))
    }

    /// Id, addresses, flags, master, two times, epoch, link, slots.
    fn node_line(&self, node: &Instance) -> String {
        let Instance { id, endpoint: Endpoint { host, port }, peer_port, is_up, .. } = node;
        let myself = if *id == self.myself.id { "myself," } else { "" };
        let (failure, link) = if *is_up { ("", "connected") } else { (",fail", "disconnected") };
        let master = self.master.as_ref().filter(|master| self.is_master(master));
        let (role, master, slots) = match master {
            Some(master) if master.id == *id => ("master", "-", format!(" 0-{LAST_SLOT}")),
            Some(master) => ("slave", &*master.id, String::new()),
            None => ("slave", "-", String::new()),
        };
        format!(
            "{id} {host}:{port}@{peer_port} {myself}{role}{failure} {master} 0 0 {} {link}{slots}",
            self.epoch
        )
    }

    fn cluster_info(&self) -> Vec<String> {
        let (state, ok) = self.live_master().map_or(("fail", 0), |_| ("ok", HASH_SLOTS));
        vec![
            format!("cluster_state:{state}"),
            format!("cluster_slots_assigned:{HASH_SLOTS}"),
            format!("cluster_slots_ok:{ok}"),
            "cluster_slots_pfail:0".to_owned(),
            format!("cluster_slots_fail:{}", HASH_SLOTS - ok),
            format!("cluster_known_nodes:{}", self.nodes().count()),
            "cluster_size:1".to_owned(),
            format!("cluster_current_epoch:{}", self.epoch),
            format!("cluster_my_epoch:{}", self.epoch),
        ]
    }

    fn is_master(&self, node: &Instance) -> bool {
        if node.id == self.myself.id {
            return self.role == RedisRole::Leader;
        }
        self.master.as_ref().is_some_and(|master| master.id == node.id)
    }
}
