//! The released form of a parsed `cluster.toml`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Deserializer};

use super::{ExtraLimits, ExtraRaft, ExtraServer, Limits, Server, Storage, Teaching, Timings};
use crate::config::{
    Addresses, Auth, Backup, Cluster, ClusterConfig, ConfigError, Dashboard, Log, Member, Redis,
    ServerSection, Tls, Tuning,
};

#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct ClusterFile {
    pub cluster: Cluster,
    pub tuning: Tuning,
    pub tls: Option<Tls>,
    pub auth: Auth,
    pub log: Log,
    pub redis: Redis,
    pub dashboard: Dashboard,
    pub backup: Backup,
    pub path: PathBuf,
    pub raft: Timings,
    pub extra_raft: ExtraRaft,
    pub limits: Limits,
    pub extra_limits: ExtraLimits,
    pub storage: Storage,
    pub teaching: Teaching,
    pub servers: Vec<Server>,
    pub extra_servers: BTreeMap<u32, ExtraServer>,
    /// The source of everything that the fields above lack.
    pub(super) loaded: ClusterConfig,
}

mirror!(ClusterFile of ClusterConfig {
    cluster, tuning, tls, auth, log, redis, dashboard, backup, path, ..servers, extra_servers
});

impl ClusterFile {
    fn with_servers(loaded: ClusterConfig) -> ClusterFile {
        let servers = loaded.servers.iter().map(Server::of).collect();
        let extra_servers = loaded.servers.iter().map(|it| (it.id, ExtraServer::of(it))).collect();
        ClusterFile { servers, extra_servers, ..ClusterFile::of(loaded) }
    }

    /// Like `current`, and also with the changes to the servers.
    pub(super) fn with_changes(&self) -> ClusterConfig {
        let section = |it: &Server| section(it, self.extra_servers.get(&it.id), &self.loaded);
        ClusterConfig { servers: self.servers.iter().map(section).collect(), ..self.current() }
    }

    pub fn load(path: &Path) -> Result<ClusterFile, ConfigError> {
        ClusterConfig::load(path).map(ClusterFile::with_servers)
    }

    pub fn parse(text: &str, path: &Path) -> Result<ClusterFile, ConfigError> {
        ClusterConfig::parse(text, path).map(ClusterFile::with_servers)
    }

    pub fn members(&self) -> Vec<Member> {
        members(&self.servers)
    }

    forward!(fn blocks(&self) -> BTreeMap<u32, Addresses> => with_changes().blocks);

    pub fn http_of(&self, id: u32) -> Option<&str> {
        self.extra_servers.get(&id)?.http.as_deref()
    }

    pub fn backup_of(&self, id: u32) -> Result<Backup, ConfigError> {
        self.with_changes().backup_of(id)
    }

    forward!(fn tls_of(&self, id: u32) -> Result<Tls, ConfigError> => with_changes().tls_of);
    forward!(fn auth_of(&self, id: u32) -> Result<Auth, ConfigError> => with_changes().auth_of);

    pub fn check_not_placeholder(&self) -> Result<(), ConfigError> {
        self.with_changes().check_not_placeholder()
    }
}

impl<'de> Deserialize<'de> for ClusterFile {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<ClusterFile, D::Error> {
        ClusterConfig::deserialize(deserializer).map(ClusterFile::with_servers)
    }
}

fn section(server: &Server, extra: Option<&ExtraServer>, loaded: &ClusterConfig) -> ServerSection {
    let mut section =
        loaded.servers.iter().find(|it| it.id == server.id).cloned().unwrap_or_default();
    server.write_to(&mut section);
    extra.cloned().unwrap_or_default().write_to(&mut section);
    section
}

pub(super) fn members(servers: &[Server]) -> Vec<Member> {
    let member =
        |it: &Server| Member { id: it.id, client: it.client.clone(), peer: it.peer.clone() };
    let mut members: Vec<Member> = servers.iter().map(member).collect();
    members.sort_by_key(|member| member.id);
    members
}
