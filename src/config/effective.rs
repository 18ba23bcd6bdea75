//! The settings in force. Precedence: flag, environment, `cluster.toml`, default.
//!
//! The origin of every value is recorded, because it is the first thing to check when a server
//! behaves unexpectedly. `serve --check-config` prints it.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use serde::Serialize;

use super::paths::{data_directory, expand_home};
use super::validate::check_address;
use super::{
    Addresses, Auth, Backup, ClusterConfig, ConfigError, ConfigOverrides, Dashboard, LimitsSection,
    Log, Member, PLACEHOLDER_CLUSTER, Password, RaftSection, Redis, ServerSection, StorageSection,
    TeachingSection, Tls, TlsMode, Tuning,
};
use crate::config::naming::{configured_cluster, place};

const DEFAULT_FILE: &str = "cluster.toml";

/// The complete configuration of one server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerConfig {
    /// The path of the cluster file.
    pub file: PathBuf,
    /// `[cluster] id`, or the id of a cluster that was restored with this file.
    pub cluster: String,
    /// This server's id. It is its place until the data directory has been consulted.
    pub id: u32,
    /// All known servers, including this one, sorted by place.
    pub members: Vec<Member>,
    /// The listen address for clients.
    pub client_listen: String,
    /// The listen address for peers.
    pub peer_listen: String,
    /// The listen address for HTTP; `None` turns it off.
    pub http_listen: Option<String>,
    /// The advertised HTTP addresses, by place.
    pub http_addresses: BTreeMap<u32, String>,
    /// The listen address for Sentinel clients; `None` turns that port off.
    pub sentinel_listen: Option<String>,
    /// The `sentinel` addresses of the file, by place.
    pub sentinel_addresses: BTreeMap<u32, String>,
    /// The data directory.
    pub data: PathBuf,
    /// `[raft]`.
    pub raft: RaftSection,
    /// `[limits]`.
    pub limits: LimitsSection,
    /// `[storage]`.
    pub storage: StorageSection,
    /// `[teaching]`.
    pub teaching: TeachingSection,
    /// `[tuning]`.
    pub tuning: Tuning,
    /// `[log]`.
    pub log: Log,
    /// `[redis]`.
    pub redis: Redis,
    /// `[dashboard]`.
    pub dashboard: Dashboard,
    /// `[tls]`, with this server's paths; `None` without that section.
    pub tls: Option<Tls>,
    /// `[auth]`, with this server's path.
    pub auth: Auth,
    /// `[backup]`, with this server's path.
    pub backup: Backup,
    /// The same three sections as they are in the file.
    pub(super) as_written: (Option<Tls>, Auth, Backup),
    /// Takes the place of `[auth] password_file`, in the container image.
    pub(crate) first_password: Option<Password>,
    /// What the file has in the places that [`ServerConfig::set_server`] has changed.
    pub(super) original_blocks: BTreeMap<u32, Option<Addresses>>,
    /// The origin of each value, keyed by its name in [`ServerConfig::to_lines`].
    pub(super) origins: Vec<(String, Origin)>,
}

/// Where a value comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The command line.
    Flag,
    /// An environment variable.
    Environment,
    /// `cluster.toml`.
    File,
    /// The built-in default.
    Default,
}

impl fmt::Display for Origin {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Origin::Flag => "flag",
            Origin::Environment => "environment",
            Origin::File => "file",
            Origin::Default => "default",
        })
    }
}

impl ServerConfig {
    /// Loads the file named by `flags` or `environment` and applies their other overrides to it.
    ///
    /// With `sample_allowed`, the placeholder cluster id is accepted and the server id defaults to
    /// the first in the file, so that a file can be checked on its own. If the file has no block
    /// for the server, `unlisted` is asked for its addresses, given its place and data directory.
    pub fn load(
        flags: &ConfigOverrides,
        environment: &ConfigOverrides,
        sample_allowed: bool,
        unlisted: &dyn Fn(u32, &Path) -> Option<Addresses>,
    ) -> Result<ServerConfig, ConfigError> {
        let (file, _) = choose(&flags.config, &environment.config, None, || DEFAULT_FILE.into());
        let file =
            expand_home(&file).map_err(|why| ConfigError::Override(format!("config: {why}")))?;
        let mut config = ClusterConfig::load(&file)?;
        if !sample_allowed {
            config.check_not_placeholder()?;
        }
        let first = config.servers.first().map(|server| server.id);
        let default_id = if sample_allowed { first } else { None };
        let id = flags
            .id
            .or(environment.id)
            .or(default_id)
            .ok_or_else(|| ConfigError::NoId { file: file.clone(), known: known_ids(&config) })?;
        let id = place(id);
        let is_listed = config.servers.iter().any(|server| server.id == id);
        if !is_listed
            && let Ok((data, _)) = data_of(&config, id, flags, environment)
            && let Some(Addresses { client, peer, http }) = unlisted(id, &data)
        {
            config.servers.push(ServerSection {
                id,
                client,
                peer,
                http,
                ..ServerSection::default()
            });
        }
        let mut effective = ServerConfig::assemble(&config, id, flags, environment)?;
        effective.original_blocks.extend((!is_listed).then_some((id, None)));
        effective.apply(environment, Origin::Environment)?;
        effective.apply(flags, Origin::Flag)?;
        Ok(effective)
    }
}

/// The data directory of the server in this place.
fn data_of(
    config: &ClusterConfig,
    id: u32,
    flags: &ConfigOverrides,
    environment: &ConfigOverrides,
) -> Result<(PathBuf, Origin), ConfigError> {
    let in_file = config.servers.iter().find(|it| it.id == id).and_then(|it| it.data.clone());
    let default = || format!("data/server-{id}").into();
    let (data, origin) = choose(&flags.data, &environment.data, in_file, default);
    let directory = config.path.parent().unwrap_or(Path::new(""));
    let data = match origin {
        Origin::File | Origin::Default => data_directory(directory, &data)
            .map_err(|why| config.invalid(format!("data of server {id}: {why}")))?,
        Origin::Flag | Origin::Environment => data_directory(Path::new(""), &data)
            .map_err(|why| ConfigError::Override(format!("data: {why}")))?,
    };
    Ok((data, origin))
}

/// The value with the highest precedence, and its origin.
fn choose<T: Clone>(
    flag: &Option<T>,
    environment: &Option<T>,
    file: Option<T>,
    default: impl FnOnce() -> T,
) -> (T, Origin) {
    let flag = flag.clone().map(|value| (value, Origin::Flag));
    let environment = environment.clone().map(|value| (value, Origin::Environment));
    let file = file.map(|value| (value, Origin::File));
    flag.or(environment).or(file).unwrap_or_else(|| (default(), Origin::Default))
}

fn known_ids(config: &ClusterConfig) -> String {
    let ids: Vec<String> = config.servers.iter().map(|server| server.id.to_string()).collect();
    format!("server {}", ids.join(", "))
}

impl ServerConfig {
    /// The default settings, for a server that has no file.
    pub(crate) fn by_default() -> ServerConfig {
        let text = "cluster.id = 'default'\n[[server]]\nid = 1\nclient = 'a:1'\npeer = 'a:2'";
        let file = ClusterConfig::parse(text, Path::new(""));
        let none = ConfigOverrides::default();
        let config = file.and_then(|file| ServerConfig::assemble(&file, 1, &none, &none));
        config.expect("the defaults are valid")
    }

    fn assemble(
        config: &ClusterConfig,
        id: u32,
        flags: &ConfigOverrides,
        environment: &ConfigOverrides,
    ) -> Result<ServerConfig, ConfigError> {
        let server = config.servers.iter().find(|server| server.id == id).ok_or_else(|| {
            config.invalid(format!("no [[server]] has id {id}; the file has {}", known_ids(config)))
        })?;
        let (data, data_origin) = data_of(config, id, flags, environment)?;
        let (client_listen, client_origin) = choose(
            &flags.client_listen,
            &environment.client_listen,
            server.client_listen.clone(),
            || server.client.clone(),
        );
        let (peer_listen, peer_origin) = choose(
            &flags.peer_listen,
            &environment.peer_listen,
            server.peer_listen.clone(),
            || server.peer.clone(),
        );
        for (key, address) in [("client_listen", &client_listen), ("peer_listen", &peer_listen)] {
            check_address(address).map_err(|why| ConfigError::Override(format!("{key}: {why}")))?;
        }
        let id_origin = choose(&flags.id, &environment.id, None, || id).1;
        let origin_of = |it: &Option<String>| it.as_ref().map_or(Origin::Default, |_| Origin::File);
        let sentinel_of = |server: &ServerSection| Some((server.id, server.sentinel.clone()?));
        let http_of = |server: &ServerSection| Some((server.id, server.http.clone()?));
        let mut effective = ServerConfig {
            file: config.path.clone(),
            cluster: config.cluster.id.clone(),
            id,
            members: config.members(),
            client_listen,
            peer_listen,
            http_listen: server.http_listen.clone().or(server.http.clone()),
            http_addresses: config.servers.iter().filter_map(http_of).collect(),
            sentinel_listen: server.sentinel_listen.clone().or(server.sentinel.clone()),
            sentinel_addresses: config.servers.iter().filter_map(sentinel_of).collect(),
            data,
            raft: config.raft.clone(),
            limits: config.limits.clone(),
            storage: config.storage.clone(),
            teaching: config.teaching.clone(),
            tuning: config.tuning.clone(),
            log: config.log.clone(),
            redis: config.redis.clone(),
            dashboard: config.dashboard.clone(),
            tls: config.tls.is_some().then(|| config.tls_of(id)).transpose()?,
            auth: config.auth_of(id)?,
            backup: config.backup_of(id)?,
            as_written: (config.tls.clone(), config.auth.clone(), config.backup.clone()),
            first_password: None,
            original_blocks: BTreeMap::new(),
            origins: vec![
                ("cluster.id".into(), Origin::File),
                ("id".into(), id_origin),
                ("data".into(), data_origin),
                ("client_listen".into(), client_origin),
                ("peer_listen".into(), peer_origin),
                ("http_listen".into(), origin_of(&server.http_listen)),
                ("sentinel_listen".into(), origin_of(&server.sentinel_listen)),
            ],
        };
        effective.backup.check_outside(&effective.data).map_err(|why| config.invalid(why))?;
        for (section, key, _) in effective.settings() {
            let present = config.raw.get(&section).and_then(|table| table.get(&key)).is_some();
            let origin = if present { Origin::File } else { Origin::Default };
            effective.origins.push((format!("{section}.{key}"), origin));
        }
        Ok(effective)
    }

    /// Applies the overrides of the optional listen addresses and of the log format.
    pub(crate) fn apply(
        &mut self,
        overrides: &ConfigOverrides,
        origin: Origin,
    ) -> Result<(), ConfigError> {
        for (key, given, listen) in [
            ("http_listen", &overrides.http_listen, &mut self.http_listen),
            ("sentinel_listen", &overrides.sentinel_listen, &mut self.sentinel_listen),
        ] {
            let Some(address) = given else { continue };
            check_address(address).map_err(|why| ConfigError::Override(format!("{key}: {why}")))?;
            *listen = Some(address.clone());
            self.origins.insert(0, (key.into(), origin));
        }
        if let Some(format) = overrides.log_format {
            self.log.format = format;
            self.origins.insert(0, ("log.format".into(), origin));
        }
        Ok(())
    }

    /// This server's id and advertised addresses.
    pub fn member(&self) -> &Member {
        self.members.iter().find(|member| member.id == self.id).expect("assemble found our id")
    }

    /// Whether the client port uses TLS.
    pub fn client_tls(&self) -> TlsMode {
        self.tls.as_ref().map_or(TlsMode::Off, |tls| tls.clients)
    }

    /// Whether the connections between servers use TLS.
    pub fn peer_tls(&self) -> TlsMode {
        self.tls.as_ref().map_or(TlsMode::Off, |tls| tls.peers)
    }

    /// The origin of a setting such as `raft.heartbeat_ms` or `data`.
    pub fn origin(&self, name: &str) -> Option<Origin> {
        self.origins.iter().find(|(known, _)| known == name).map(|(_, origin)| *origin)
    }

    /// The configuration as a valid `cluster.toml`, with the origin of each value in a comment.
    /// Values specific to this server come last, commented out.
    pub fn to_lines(&self) -> Vec<String> {
        let mut lines = vec![
            format!("# {}", self.file.display()),
            "[cluster]".to_owned(),
            self.line("cluster.id", "id", &format!("{:?}", configured_cluster(&self.cluster))),
        ];
        if self.cluster == PLACEHOLDER_CLUSTER {
            lines.push("# this is the sample's placeholder: serve and init refuse it".to_owned());
        }
        let mut last_section = String::new();
        for (section, key, value) in self.settings() {
            if section != last_section {
                lines.extend([String::new(), format!("[{section}]")]);
                last_section.clone_from(&section);
            }
            lines.push(self.line(&format!("{section}.{key}"), &key, &value));
        }
        for Member { id, client, peer } in &self.members {
            let id = &place(*id);
            lines.extend([String::new(), "[[server]]".to_owned(), format!("id = {id}")]);
            lines.extend([format!("client = {client:?}"), format!("peer = {peer:?}")]);
            lines.extend(self.http_addresses.get(id).map(|http| format!("http = {http:?}")));
            lines.extend(self.sentinel_addresses.get(id).map(|it| format!("sentinel = {it:?}")));
        }
        lines.extend([String::new(), "# this server".to_owned()]);
        if self.cluster != configured_cluster(&self.cluster) {
            lines.push(format!("# cluster = {:?} # data directory", self.cluster));
        }
        let data = self.data.display().to_string();
        let own = [
            ("id", self.id.to_string()),
            ("data", format!("{data:?}")),
            ("client_listen", format!("{:?}", self.client_listen)),
            ("peer_listen", format!("{:?}", self.peer_listen)),
        ];
        let optional =
            [("http_listen", &self.http_listen), ("sentinel_listen", &self.sentinel_listen)]
                .map(|(name, address)| Some((name, format!("{:?}", address.as_ref()?))));
        let own = own.into_iter().chain(optional.into_iter().flatten());
        lines.extend(own.map(|(name, value)| format!("# {}", self.line(name, name, &value))));
        lines
    }

    fn line(&self, name: &str, key: &str, value: &str) -> String {
        let origin = self.origin(name).expect("assemble records the origin of each value");
        format!("{key} = {value} # {origin}")
    }

    /// Section, key and value of every setting, grouped by section.
    pub fn settings(&self) -> Vec<(String, String, String)> {
        let mut settings = section_settings("raft", &self.raft);
        settings.extend(section_settings("limits", &self.limits));
        settings.extend(section_settings("storage", &self.storage));
        settings.extend(section_settings("teaching", &self.teaching));
        settings.extend(section_settings("tuning", &self.tuning));
        settings.extend(section_settings("log", &self.log));
        settings.extend(section_settings("redis", &self.redis));
        settings.extend(section_settings("dashboard", &self.dashboard));
        let (tls, auth, backup) = &self.as_written;
        settings.extend(section_settings("backup", backup));
        settings.extend(tls.iter().flat_map(|tls| section_settings("tls", tls)));
        settings.extend(section_settings("auth", auth));
        settings
    }
}

fn section_settings(section: &str, values: &impl Serialize) -> Vec<(String, String, String)> {
    let table = toml::Table::try_from(values).expect("every section serializes to a TOML table");
    let setting =
        |(key, value): (String, toml::Value)| (section.to_owned(), key, value.to_string());
    table.into_iter().map(setting).collect()
}
