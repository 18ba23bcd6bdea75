//! `raft-server init` and `raft-server serve`, and the arguments that select a server.

use std::env;
use std::path::{Path, PathBuf};

use crate::config::times;
use crate::config::{
    self, Addresses, ClusterConfig, ConfigOverrides, LogFormat, Origin, ServerConfig,
};
use crate::node::{self, WhenEmpty};
use crate::storage::directory;
use clap::Args;

use super::exit::{self, Failure, OK, failure, serve_exit_code};
use super::{files, host, image, output};

#[derive(Args)]
#[command(after_help = exit::TABLE)]
pub struct ServeArguments {
    /// If the data directory is empty: found the cluster once ALL servers are empty, or else rejoin
    /// it under a new id. If it is damaged: rejoin, and set its files aside. The same command
    /// works on every host, at every start. Without --id, the host name decides: the server with
    /// that peer host, or else raft-0 is 1, and so on
    #[arg(long)]
    bootstrap: bool,
    /// If the data directory is empty: wait for `member add` or `member replace`, and join. Never
    /// founds a cluster, and never replaces a server by itself
    #[arg(long, conflicts_with = "bootstrap")]
    join: bool,
    #[command(flatten)]
    server: ServerArguments,
    /// Check the settings, certificates, password, directories and addresses that a start would
    /// use, print each setting with its source, and exit. Without a server id, only the file
    #[arg(long)]
    check_config: bool,
}

/// A flag overrides the environment variable of the same name, which overrides the file.
#[derive(Args, Clone)]
pub struct ServerArguments {
    #[command(flatten)]
    flags: ConfigOverrides,
}

impl ServerArguments {
    /// Merges flags, environment and file. `sample_allowed` accepts the placeholder cluster id.
    pub fn effective(self, sample_allowed: bool) -> Result<ServerConfig, Failure> {
        self.effective_or(sample_allowed, None)
    }

    /// Like `effective`. A server that neither the file nor its data directory knows gets
    /// `addresses`.
    pub fn effective_or(
        self,
        sample_allowed: bool,
        addresses: Option<Addresses>,
    ) -> Result<ServerConfig, Failure> {
        if self.reads_stdin()? {
            output::require_reader();
        }
        let unlisted =
            |place, data: &Path| node::cached_addresses(place, data).or(addresses.clone());
        let mut environment = environment()?;
        if self.is_single()? {
            environment.id.get_or_insert(1);
        }
        Ok(ServerConfig::load(&self.flags, &environment, sample_allowed, &unlisted)?)
    }

    /// Takes the place from the host's name, unless a flag or the environment gives it.
    pub fn on_this_host(mut self) -> Result<ServerArguments, Failure> {
        if self.flags.id.or(environment()?.id).is_none() && !self.is_single()? {
            if self.reads_stdin()? {
                output::require_reader();
            }
            self.flags.id =
                Some(host::place(&ClusterConfig::load(&config_path(self.flags.config.clone())?)?)?);
        }
        Ok(self)
    }

    fn is_single(&self) -> Result<bool, Failure> {
        let file = self.flags.config.clone().or(environment()?.config);
        Ok(file.is_some_and(|file| image::is_single(&file)))
    }

    /// Whether the configuration comes from standard input.
    pub fn reads_stdin(&self) -> Result<bool, Failure> {
        let file = self.flags.config.clone().or(environment()?.config);
        Ok(file.is_some_and(|file| config::is_standard_stream(&file)))
    }
}

/// The configuration file of a command that concerns all servers.
pub fn config_path(flag: Option<PathBuf>) -> Result<PathBuf, Failure> {
    let path = flag.or(environment()?.config).unwrap_or_else(|| "cluster.toml".into());
    config::expand_home(&path).map_err(Failure::usage)
}

pub fn environment() -> Result<ConfigOverrides, Failure> {
    let variables = env::vars_os().map(|(name, value)| {
        (name.to_string_lossy().into_owned(), value.to_string_lossy().into_owned())
    });
    let overrides = ConfigOverrides::from_environment(variables)?;
    Ok(ConfigOverrides { config: overrides.config.map(image::or_single), ..overrides })
}

pub fn run(arguments: ServeArguments) -> Result<i32, Failure> {
    let ServeArguments { bootstrap, join, server, check_config: only_check } = arguments;
    let when_empty = match (bootstrap, join) {
        (true, _) => WhenEmpty::Bootstrap,
        (_, true) => WhenEmpty::Join,
        _ => WhenEmpty::Refuse,
    };
    let server = if when_empty == WhenEmpty::Refuse { server } else { server.on_this_host()? };
    if node::services::memory::available::is_limit_unsafe() {
        let text = "a binary with a file capability (setcap) or a setuid or setgid bit cannot keep \
                    within ulimit -d or ulimit -v: limit its memory with a cgroup instead, or \
                    grant the capability with systemd's AmbientCapabilities=";
        return Err(Failure::new(exit::CONFIG, text));
    }
    node::allow_crash_fault();
    // The sample can be checked, but not as the configuration of a first start.
    let sample_allowed = only_check && when_empty == WhenEmpty::Refuse;
    let config = if join { joining(server)? } else { server.effective(sample_allowed)? };
    if only_check { check_config(&config, when_empty) } else { serve(&config, when_empty) }
}

/// Prints the settings in force, if a start with them would succeed.
fn check_config(config: &ServerConfig, when_empty: WhenEmpty) -> Result<i32, Failure> {
    // It reports the mistakes in RUST_LOG. Nothing else is logged, because no thread writes.
    let _logger = crate::node::logging::logger::install();
    let config = &node::peers::addresses::adopt(&image::protect(config)?);
    let mut lines = config.to_lines();
    if config.origin("id") != Some(Origin::Default) {
        let findings = node::lifecycle::dry_run::check(config, when_empty).map_err(failure)?;
        findings.warnings.iter().for_each(|warning| output::warn(warning));
        let expiry = findings.certificate.map(|it| times::format_seconds(it.not_after));
        lines.extend(expiry.map(|expiry| format!("# its certificate is valid until {expiry}")));
    } else if config.tls.is_some()
        || config.auth.password_file.is_some()
        || config.backup.directory.is_some()
    {
        output::warn(
            "the files and directories in the settings were not checked: add --id or --bootstrap",
        );
    }
    super::print(&lines)
}

/// The settings for `--join`. An empty server needs no block in the file, because the leader tells
/// it its addresses.
fn joining(server: ServerArguments) -> Result<ServerConfig, Failure> {
    let unknown = Addresses::new("unknown.invalid:1".into(), "unknown.invalid:2".into(), None);
    let config = server.clone().effective_or(false, Some(unknown.clone()))?;
    let is_initialized = directory::read_identity(&config.data).is_ok();
    if is_initialized && config.addresses() == unknown {
        server.effective(false)
    } else {
        Ok(config)
    }
}

/// Runs a server until it is stopped or fails.
pub fn serve(config: &ServerConfig, when_empty: WhenEmpty) -> Result<i32, Failure> {
    #[cfg(feature = "lab")]
    super::lab::refuse_to_serve()?;
    if config.log.format == LogFormat::Json {
        crate::node::logging::logger::use_json(); // also for the errors before its logger starts
    }
    let config = &image::protect(config)?;
    if when_empty != WhenEmpty::Refuse {
        files::create_parents(&config.data)?;
    }
    node::run_server(config, when_empty).map_err(|error| {
        // The server has already logged the error, unless logging is off.
        let is_logged = log::log_enabled!(target: "crate::node", log::Level::Error);
        let message = if is_logged { String::new() } else { error.to_string() };
        Failure::new(serve_exit_code(&error), message)
    })?;
    Ok(OK)
}

/// Creates the data directory. A server that joins a running cluster starts with an empty
/// membership, and learns the real one from the log.
pub fn init(config: &ServerConfig, join: bool) -> Result<i32, Failure> {
    if !join {
        node::NestedDirectory::check(&config.data).map_err(failure)?;
    }
    files::create_parents(&config.data)?;
    let mut expected = node::lifecycle::options::expected(config);
    if join {
        expected.membership.clear();
    }
    directory::init(&config.data, &expected).map_err(failure)?;
    files::print_warnings(&config.data);
    output::confirm(&format!(
        "initialized server {} of cluster {} in {}",
        config.id,
        config.cluster,
        config.data.display()
    ));
    Ok(OK)
}
