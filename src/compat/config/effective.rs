//! The released form of one server's configuration, and of the overrides.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::{ExtraLimits, ExtraRaft, Limits, Storage, Teaching, Timings};
use crate::config::{
    Addresses, Auth, Backup, ConfigError, ConfigOverrides, Dashboard, Log, LogFormat, Member,
    Origin, Redis, ServerConfig, Tls, TlsMode, Tuning,
};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Overrides {
    pub config: Option<PathBuf>,
    pub id: Option<u32>,
    pub data: Option<PathBuf>,
    pub client_listen: Option<String>,
    pub peer_listen: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ExtraOverrides {
    pub http_listen: Option<String>,
    pub log_format: Option<LogFormat>,
}

impl Overrides {
    pub fn from_environment(
        variables: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Overrides, ConfigError> {
        Overrides::all_from_environment(variables).map(|(overrides, _)| overrides)
    }

    pub fn all_from_environment(
        variables: impl IntoIterator<Item = (String, String)>,
    ) -> Result<(Overrides, ExtraOverrides), ConfigError> {
        let all = ConfigOverrides::from_environment(variables)?;
        let extra = ExtraOverrides { http_listen: all.http_listen, log_format: all.log_format };
        let ConfigOverrides { config, id, data, client_listen, peer_listen, .. } = all;
        Ok((Overrides { config, id, data, client_listen, peer_listen }, extra))
    }

    fn current(&self) -> ConfigOverrides {
        let Overrides { config, id, data, client_listen, peer_listen } = self.clone();
        ConfigOverrides { config, id, data, client_listen, peer_listen, ..Default::default() }
    }
}

pub fn effective(
    flags: &Overrides,
    environment: &Overrides,
    sample_allowed: bool,
) -> Result<Effective, ConfigError> {
    effective_with(flags, environment, sample_allowed, &|_, _| None)
}

pub fn effective_with(
    flags: &Overrides,
    environment: &Overrides,
    sample_allowed: bool,
    unlisted: &dyn Fn(u32, &Path) -> Option<Addresses>,
) -> Result<Effective, ConfigError> {
    ServerConfig::load(&flags.current(), &environment.current(), sample_allowed, unlisted)
        .map(Effective::of)
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Effective {
    pub file: PathBuf,
    pub cluster: String,
    pub id: u32,
    pub members: Vec<Member>,
    pub client_listen: String,
    pub peer_listen: String,
    pub http_listen: Option<String>,
    pub http_addresses: BTreeMap<u32, String>,
    pub data: PathBuf,
    pub tuning: Tuning,
    pub log: Log,
    pub redis: Redis,
    pub dashboard: Dashboard,
    pub tls: Option<Tls>,
    pub auth: Auth,
    pub backup: Backup,
    pub raft: Timings,
    pub extra_raft: ExtraRaft,
    pub limits: Limits,
    pub extra_limits: ExtraLimits,
    pub storage: Storage,
    pub teaching: Teaching,
    /// The source of everything that the fields above lack.
    loaded: ServerConfig,
}

mirror!(Effective of ServerConfig {
    file, cluster, id, members, client_listen, peer_listen, http_listen, http_addresses, data,
    tuning, log, redis, dashboard, tls, auth, backup,
});

impl Effective {
    pub fn apply(&mut self, extra: &ExtraOverrides, origin: Origin) -> Result<(), ConfigError> {
        let ExtraOverrides { http_listen, log_format } = extra.clone();
        let mut config = self.current();
        config.apply(&ConfigOverrides { http_listen, log_format, ..Default::default() }, origin)?;
        *self = Effective::of(config);
        Ok(())
    }

    pub fn set_server(&mut self, id: u32, addresses: Addresses) {
        let mut config = self.current();
        config.set_server(id, addresses);
        *self = Effective::of(config);
    }

    pub fn with_identity(&self, cluster: &str, id: u32) -> Effective {
        Effective::of(self.current().with_identity(cluster, id))
    }

    pub fn member(&self) -> &Member {
        self.members.iter().find(|it| it.id == self.id).expect("this server is among the members")
    }

    forward!(fn origin(&self, name: &str) -> Option<Origin> => loaded.origin);
    forward!(fn client_tls(&self) -> TlsMode => current().client_tls);
    forward!(fn peer_tls(&self) -> TlsMode => current().peer_tls);
    forward!(fn to_lines(&self) -> Vec<String> => current().to_lines);
    forward!(fn settings(&self) -> Vec<(String, String, String)> => current().settings);
    forward!(fn addresses(&self) -> Addresses => current().addresses);
    forward!(fn blocks(&self) -> BTreeMap<u32, Addresses> => current().blocks);
}
