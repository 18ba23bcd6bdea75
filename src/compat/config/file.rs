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
    loaded: ClusterConfig,
}

impl ClusterFile {
    pub(crate) fn of(loaded: ClusterConfig) -> ClusterFile {
        ClusterFile {
            cluster: loaded.cluster.clone(),
            tuning: loaded.tuning.clone(),
            tls: loaded.tls.clone(),
            auth: loaded.auth.clone(),
            log: loaded.log.clone(),
            redis: loaded.redis.clone(),
            dashboard: loaded.dashboard.clone(),
            backup: loaded.backup.clone(),
            path: loaded.path.clone(),
            raft: Timings::of(&loaded.raft),
            extra_raft: ExtraRaft::of(&loaded.raft),
            limits: Limits::of(&loaded.limits),
            extra_limits: ExtraLimits::of(&loaded.limits),
            storage: Storage::of(&loaded.storage),
            teaching: Teaching::of(&loaded.teaching),
            servers: loaded.servers.iter().map(Server::of).collect(),
            extra_servers: loaded.servers.iter().map(|it| (it.id, ExtraServer::of(it))).collect(),
            loaded,
        }
    }

    /// With the changes that the program has made to the fields.
    pub(crate) fn current(&self) -> ClusterConfig {
        let mut config = ClusterConfig {
            cluster: self.cluster.clone(),
            tuning: self.tuning.clone(),
            tls: self.tls.clone(),
            auth: self.auth.clone(),
            log: self.log.clone(),
            redis: self.redis.clone(),
            dashboard: self.dashboard.clone(),
            backup: self.backup.clone(),
            path: self.path.clone(),
            servers: self
                .servers
                .iter()
                .map(|it| section(it, self.extra_servers.get(&it.id), &self.loaded))
                .collect(),
            ..self.loaded.clone()
        };
        self.raft.write_to(&mut config.raft);
        self.extra_raft.write_to(&mut config.raft);
        self.limits.write_to(&mut config.limits);
        self.extra_limits.write_to(&mut config.limits);
        self.storage.write_to(&mut config.storage);
        self.teaching.write_to(&mut config.teaching);
        config
    }

    pub(super) fn raw(&self) -> toml::Table {
        self.loaded.raw.clone()
    }

    pub fn load(path: &Path) -> Result<ClusterFile, ConfigError> {
        ClusterConfig::load(path).map(ClusterFile::of)
    }

    pub fn parse(text: &str, path: &Path) -> Result<ClusterFile, ConfigError> {
        ClusterConfig::parse(text, path).map(ClusterFile::of)
    }

    pub fn members(&self) -> Vec<Member> {
        members(&self.servers)
    }

    pub fn blocks(&self) -> BTreeMap<u32, Addresses> {
        self.current().blocks()
    }

    pub fn http_of(&self, id: u32) -> Option<&str> {
        self.extra_servers.get(&id)?.http.as_deref()
    }

    pub fn backup_of(&self, id: u32) -> Result<Backup, ConfigError> {
        self.current().backup_of(id)
    }

    pub fn tls_of(&self, id: u32) -> Result<Tls, ConfigError> {
        self.current().tls_of(id)
    }

    pub fn auth_of(&self, id: u32) -> Result<Auth, ConfigError> {
        self.current().auth_of(id)
    }

    pub fn check_not_placeholder(&self) -> Result<(), ConfigError> {
        self.current().check_not_placeholder()
    }
}

impl<'de> Deserialize<'de> for ClusterFile {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<ClusterFile, D::Error> {
        ClusterConfig::deserialize(deserializer).map(ClusterFile::of)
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
