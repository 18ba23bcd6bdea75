//! The TLS and password options of the commands that connect to servers. Their names are
//! redis-cli's.
//!
//! A flag overrides the environment, which overrides the file given with `--config`.

use std::env;
use std::ffi::OsString;
use std::io::{self, IsTerminal};
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Once};

use crate::cli::client::{Connector, Login};
use crate::config::{
    ClusterConfig, ConfigError, Password, Tls, TlsMode, is_standard_stream, read_password,
};
use crate::transport::tls;
use clap::Args;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;

use super::exit::Failure;
use super::{image, output, serve, values};

/// In order of precedence. Neither starts with `RAFT_SERVER_`, which `serve` would reject.
const PASSWORD_VARIABLES: [&str; 2] = ["RAFT_PASSWORD", REDIS_VARIABLE];

/// It may be set for some other server, so it is used only if this one needs a password.
pub const REDIS_VARIABLE: &str = "REDISCLI_AUTH";

/// Where Debian and Alpine, Red Hat, SUSE, and macOS keep the public CAs.
const SYSTEM_CA_FILES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

#[derive(Args)]
#[command(next_help_heading = "Connection")]
pub struct ConnectionArguments {
    /// Take the addresses, [tls] and [auth] from this cluster.toml, where no argument gives them
    #[arg(global = true, long, value_name = "FILE", value_parser = values::path())]
    config: Option<PathBuf>,
    /// Use TLS. Without --cacert, the system's CAs are trusted [env: SSL_CERT_FILE]
    #[arg(global = true, long)]
    tls: bool,
    /// Use TLS, and trust only the CAs in this file
    #[arg(global = true, long, value_name = "FILE", value_parser = values::path())]
    cacert: Option<PathBuf>,
    /// Use TLS, and present this client certificate
    #[arg(global = true, long, value_name = "FILE", value_parser = values::path())]
    cert: Option<PathBuf>,
    /// The private key of --cert [default: in the same file]
    #[arg(global = true, long, value_name = "FILE", requires = "cert")]
    #[arg(value_parser = values::path())]
    key: Option<PathBuf>,
    /// Use TLS, and expect this name in the servers' certificates [default: each ADDRESS's host]
    #[arg(global = true, long, visible_alias = "server-name", value_name = "HOST")]
    #[arg(value_parser = server_name)]
    sni: Option<ServerName<'static>>,
    /// The user to authenticate as [default: default]
    #[arg(global = true, long, value_name = "NAME")]
    user: Option<String>,
    /// A file with the password; - is standard input. RAFT_PASSWORD or REDISCLI_AUTH can hold the
    /// password instead
    #[arg(global = true, long, value_name = "FILE", value_parser = values::path())]
    password_file: Option<PathBuf>,
}

pub fn server_name(text: &str) -> Result<ServerName<'static>, &'static str> {
    ServerName::try_from(text.to_owned()).map_err(|_| "not a host name or an IP address")
}

/// The servers to connect to, and how.
pub struct Target {
    pub addresses: Vec<String>,
    pub connector: Connector,
    /// The file that the addresses are from, unless they were given.
    pub file: Option<ClusterConfig>,
    /// Some servers may not use TLS yet. Only `status`, which carries no data, accepts them.
    pub is_tls_optional: bool,
}

impl ConnectionArguments {
    /// The addresses to connect to, and how.
    pub fn resolve(&self, given: &[String]) -> Result<(Vec<String>, Connector), Failure> {
        let target = self.target_in(self.config.as_deref(), given)?;
        Ok((target.addresses, target.connector))
    }

    /// Like [`resolve`](Self::resolve), but without addresses it reads the file that `serve` would.
    /// `argument` is how this command takes addresses.
    pub fn target(&self, given: &[String], argument: &str) -> Result<Target, Failure> {
        if !given.is_empty() {
            return self.target_in(self.config.as_deref(), given);
        }
        let path = self.config_path()?.ok_or_else(|| {
            Failure::usage(format!(
                "there is no cluster.toml in the current directory: give {argument}, or name the \
                 file with --config or RAFT_SERVER_CONFIG"
            ))
        })?;
        self.target_in(Some(&path), given)
    }

    /// Whether an option reads standard input.
    pub fn reads_stdin(&self) -> bool {
        [&self.config, &self.password_file].into_iter().flatten().any(|it| is_standard_stream(it))
    }

    /// The file given with `--config`.
    pub fn named_file(&self) -> Option<Result<ClusterConfig, ConfigError>> {
        self.config.as_deref().map(ClusterConfig::load)
    }

    /// The file named by `--config` or the environment, or else the default file if it exists.
    pub fn config_path(&self) -> Result<Option<PathBuf>, Failure> {
        if self.config.is_some() {
            return Ok(self.config.clone());
        }
        let is_named = env::var_os("RAFT_SERVER_CONFIG").is_some_and(|name| !name.is_empty());
        Ok(Some(serve::config_path(None)?).filter(|path| is_named || path.exists()))
    }

    fn target_in(&self, config: Option<&Path>, given: &[String]) -> Result<Target, Failure> {
        check_addresses(given)?;
        let is_stdin = |file: Option<&Path>| file.is_some_and(is_standard_stream);
        if is_stdin(config) && is_stdin(self.password_file.as_deref()) {
            let text = "--config and --password-file cannot both be standard input";
            return Err(Failure::usage(text));
        }
        let file = config.map(ClusterConfig::load).transpose()?;
        let addresses = match (given, &file) {
            ([], Some(file)) => file.members().into_iter().map(|it| it.client).collect(),
            _ => given.to_vec(),
        };
        let section = file.as_ref().map(local_tls).transpose()?.flatten();
        let is_optional = section.as_ref().is_some_and(|tls| tls.clients == TlsMode::Optional);
        let connector = Connector {
            tls: self.tls_config(section)?,
            server_name: self.sni.clone(),
            login: self.login(file.as_ref())?.map(Arc::new),
            on_exposed_password: Some(warn_of_exposed_password),
            ..Connector::default()
        };
        let is_tls_optional = is_optional && !self.demands_tls();
        let file = file.filter(|_| given.is_empty());
        Ok(Target { addresses, connector, file, is_tls_optional })
    }

    fn demands_tls(&self) -> bool {
        self.tls || self.cacert.is_some() || self.cert.is_some() || self.sni.is_some()
    }

    fn tls_config(&self, section: Option<Tls>) -> Result<Option<Arc<ClientConfig>>, Failure> {
        if !self.demands_tls() && section.as_ref().is_none_or(|tls| tls.clients == TlsMode::Off) {
            return Ok(None);
        }
        let ca_file = self.cacert.clone().or(section.as_ref().map(|tls| tls.ca_file.clone()));
        let ca_file = ca_file.or_else(system_ca_file).ok_or_else(|| {
            Failure::usage("this system has no CA file: give the cluster's CA with --cacert")
        })?;
        let identity = match (&self.cert, &section) {
            (Some(cert), _) => Some((cert.as_path(), self.key.as_deref().unwrap_or(cert))),
            // A server's certificate is also valid for a client.
            (None, Some(tls)) if tls.client_certificates && tls.key_file.exists() => {
                Some((tls.cert_file.as_path(), tls.key_file.as_path()))
            }
            _ => None,
        };
        Ok(Some(tls::client_config(&ca_file, identity)?))
    }

    fn login(&self, file: Option<&ClusterConfig>) -> Result<Option<Login>, Failure> {
        let user = self.user.as_deref().unwrap_or("default");
        if let Some(path) = &self.password_file {
            return login_from_file(user, path).map(Some);
        }
        for name in PASSWORD_VARIABLES {
            if let Some(value) = env::var_os(name).filter(|value| !value.is_empty()) {
                let login = Login::new(user, Password::new(value.into_vec()), name);
                let is_on_demand = name == REDIS_VARIABLE && self.user.is_none();
                return Ok(Some(if is_on_demand { login.on_demand() } else { login }));
            }
        }
        if user != "default" {
            let text = "--user needs a password: use --password-file or RAFT_PASSWORD";
            return Err(Failure::usage(text));
        }
        let Some(file) = file else { return Ok(None) };
        let sections = file.servers.iter().map(|server| file.auth_of(server.id));
        let sections = sections.collect::<Result<Vec<_>, _>>()?;
        let paths = sections.into_iter().filter_map(|auth| auth.password_file);
        let path = paths.min_by_key(|path| !path.exists()).or_else(image::password_file);
        path.map(|path| login_from_file(user, &path)).transpose()
    }
}

fn warn_of_exposed_password(address: &str) {
    static WARNED: Once = Once::new();
    WARNED.call_once(|| {
        output::note(&format!("warning: sending the password to {address} without TLS"));
    });
}

fn login_from_file(user: &str, path: &Path) -> Result<Login, Failure> {
    if !is_standard_stream(path) {
        return Ok(Login::new(user, read_password(path)?, &path.display().to_string()));
    }
    if io::stdin().is_terminal() {
        let text = "standard input is a terminal, which would show the password: use a pipe";
        return Err(Failure::usage(text));
    }
    Ok(Login::new(user, read_password(path)?, "standard input"))
}

/// `[tls]`, for a server whose files are on this host if there is one.
fn local_tls(file: &ClusterConfig) -> Result<Option<Tls>, Failure> {
    if file.tls.is_none() {
        return Ok(None);
    }
    let sections = file.servers.iter().map(|server| file.tls_of(server.id));
    let sections = sections.collect::<Result<Vec<_>, _>>()?;
    Ok(sections.into_iter().min_by_key(|tls| (!tls.ca_file.exists(), !tls.key_file.exists())))
}

/// The file with the public CAs.
pub fn system_ca_file() -> Option<PathBuf> {
    let named = env::var_os("SSL_CERT_FILE").filter(|name| !name.is_empty()).map(PathBuf::from);
    named.or_else(|| SYSTEM_CA_FILES.iter().map(PathBuf::from).find(|file| file.exists()))
}

/// Rejects an address without a port, and one that may contain a password.
fn check_addresses(addresses: &[String]) -> Result<(), Failure> {
    if addresses.iter().any(|address| address.contains('@')) {
        let text = "an address is host:port; for a login, use --user and --password-file";
        return Err(Failure::usage(text));
    }
    match addresses.iter().find(|address| !address.contains(':')) {
        Some(address) => Err(Failure::usage(format!(
            "{address} has no port: add the server's client port, as in {address}:7001"
        ))),
        None => Ok(()),
    }
}

/// Refuses the flags with which other tools take a password. The parser's own error could quote it.
pub fn check_no_password(arguments: impl Iterator<Item = OsString>) -> Result<(), Failure> {
    let is_password_flag = |argument: &str| {
        let name = argument.split('=').next().unwrap_or_default();
        argument.starts_with("-a") || ["--password", "--pass", "--requirepass"].contains(&name)
    };
    let mut flags = arguments.skip(1).take_while(|argument| argument != "--");
    if flags.any(|argument| is_password_flag(&argument.to_string_lossy())) {
        return Err(Failure::usage(
            "no option takes a password, because other users can see a process's arguments: use \
             --password-file or RAFT_PASSWORD, and for a server [auth] password_file",
        ));
    }
    Ok(())
}
