//! The replies to SENTINEL.
//!
//! A server that knows no live leader may be the one that is cut off, so its reply must make the
//! client ask the next sentinel. Each subcommand needs another reply for that:
//!
//! | Subcommand | Reply | Because |
//! |---|---|---|
//! | MASTERS | the flag `s_down` | redis-py raises an error reply to the application |
//! | MASTER | an error | after `s_down`, node-redis asks the same sentinel again |
//! | GET-MASTER-ADDR-BY-NAME | null | it has no flags |
//!
//! No reply to the last works for all clients: Predis raises a null, and redis-rb raises the error
//! that Predis accepts. So the server may close the connection instead (`node/ext/sentinel`).

use super::{Instance, Topology, map, text};
use crate::protocol::types::{Reply, SentinelQuery};

/// The error for a name that is not `[redis] sentinel_name`.
pub fn unknown_master() -> Reply {
    Reply::err("No such master with that name")
}

impl Topology {
    pub(super) fn answer_sentinel(&self, query: SentinelQuery, name: Option<&[u8]>) -> Reply {
        let is_ours = name.is_none_or(|name| name == self.name.as_bytes());
        match (query, self.live_master().filter(|_| is_ours)) {
            (SentinelQuery::MasterAddress, None) => Reply::NullList,
            (SentinelQuery::MasterAddress, Some(Instance { endpoint, .. })) => {
                Reply::List(vec![text(&endpoint.host), text(endpoint.port)])
            }
            _ if !is_ours => unknown_master(),
            (SentinelQuery::Master | SentinelQuery::CheckQuorum, None) => {
                Reply::error("NOQUORUM this server is not in contact with a leader; ask another")
            }
            (SentinelQuery::Master, Some(master)) => self.describe_master(master),
            (SentinelQuery::CheckQuorum, Some(_)) => text(format_args!(
                "OK {} usable Sentinels. Quorum and failover authorization can be reached",
                1 + self.live_replicas().count()
            )),
            (SentinelQuery::Masters, _) => {
                Reply::List(self.master.iter().map(|it| self.describe_master(it)).collect())
            }
            (SentinelQuery::Replicas, None) => Reply::List(Vec::new()),
            (SentinelQuery::Replicas, Some(master)) => Reply::List(
                self.replicas.iter().map(|it| self.describe_replica(it, master)).collect(),
            ),
            (SentinelQuery::Sentinels, _) => Reply::List(
                self.other_sentinels()
                    .map(|it| map(self.fields(&it, &it.id, "sentinel")))
                    .collect(),
            ),
            (SentinelQuery::MyId, _) => text(&self.myself.id),
        }
    }

    /// The section of INFO that a Sentinel has.
    pub fn sentinel_info(&self) -> Vec<String> {
        let master = self.master.as_ref().map(|Instance { endpoint, is_up, .. }| {
            let name = &self.name;
            let status = if *is_up { "ok" } else { "sdown" };
            // Commas and equals signs separate the fields.
            let name = name.replace(',', "\\x2c").replace('=', "\\x3d");
            let address = endpoint.name();
            let replicas = self.replicas.len();
            let sentinels = 1 + self.other_sentinels().count();
            format!(
                "master0:name={name},status={status},address={address},slaves={replicas},\
                 sentinels={sentinels}"
            )
        });
        let count = format!("sentinel_masters:{}", usize::from(master.is_some()));
        let unused = ["tilt", "running_scripts", "scripts_queue_length", "simulate_failure_flags"];
        let unused = unused.map(|name| format!("sentinel_{name}:0"));
        [count].into_iter().chain(unused).chain(master).collect()
    }

    /// Each with its address of the same kind as the one that was asked.
    fn other_sentinels(&self) -> impl Iterator<Item = Instance> {
        self.instances().filter(|it| it.id != self.myself.id).filter_map(|instance| {
            let endpoint = if self.is_sentinel_port {
                instance.sentinel.as_ref()?
            } else {
                &instance.endpoint
            };
            Some(Instance { endpoint: endpoint.clone(), ..instance.clone() })
        })
    }

    fn describe_master(&self, master: &Instance) -> Reply {
        let mut fields = self.fields(master, &self.name, "master");
        fields.extend([
            ("role-reported", text("master")),
            ("config-epoch", text(self.epoch)),
            ("num-slaves", text(self.replicas.len())),
            ("num-other-sentinels", text(self.other_sentinels().count())),
            ("quorum", text(self.quorum)),
        ]);
        map(fields)
    }

    fn describe_replica(&self, replica: &Instance, master: &Instance) -> Reply {
        let mut fields = self.fields(replica, &replica.endpoint.name(), "slave");
        fields.extend([
            ("role-reported", text("slave")),
            ("master-link-status", text(if replica.is_up { "ok" } else { "err" })),
            ("master-host", text(&master.endpoint.host)),
            ("master-port", text(master.endpoint.port)),
            ("slave-priority", text(100)),
            ("slave-repl-offset", text(replica.offset)),
        ]);
        map(fields)
    }

    /// What the descriptions of masters, replicas and sentinels have in common.
    fn fields(&self, instance: &Instance, name: &str, kind: &str) -> Vec<(&'static str, Reply)> {
        let flags =
            if instance.is_up { kind.to_owned() } else { format!("s_down,{kind},disconnected") };
        vec![
            ("name", text(name)),
            ("ip", text(&instance.endpoint.host)),
            ("port", text(instance.endpoint.port)),
            ("runid", text(&instance.id)),
            ("flags", text(flags)),
            ("down-after-milliseconds", text(self.down_after_ms)),
        ]
    }
}
