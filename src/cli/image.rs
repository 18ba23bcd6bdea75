//! What the container image needs: a single server if no `cluster.toml` is mounted, a first
//! password from the environment, and a health check that works without other programs.
//!
//! The image contains the single server's configuration, and names it in a variable. Every command
//! falls back to that file, so the tools work in the container too.

use std::env;
use std::ffi::OsString;
use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

use super::exit::{CONFIG, FAILED, Failure, OK, failed};
use crate::config::naming::configured_cluster;
use crate::config::{ConfigOverrides, Password, ServerConfig};
use crate::storage::directory::read_identity;

/// All single servers can share an id, because their peer ports listen only on loopback.
pub const SINGLE_CLUSTER: &str = "single-container";

const NEEDS_PASSWORD: &str = "set RAFT_PASSWORD or RAFT_PASSWORD_FILE, or RAFT_NO_PASSWORD=yes to \
    let in anyone who reaches the port; for a cluster, mount /etc/raft-server/cluster.toml";

fn variable(name: &str) -> Option<OsString> {
    env::var_os(name).filter(|value| !value.is_empty())
}

fn single_config() -> Option<PathBuf> {
    variable("RAFT_SINGLE_CONFIG").map(PathBuf::from)
}

pub fn is_single(config: &Path) -> bool {
    single_config().is_some_and(|it| it == config)
}

/// Replaces the image's default path if nothing is mounted there. A path that the user has chosen
/// must exist.
pub fn or_single(config: PathBuf) -> PathBuf {
    let is_absent = config.ends_with("etc/raft-server/cluster.toml")
        && config.symlink_metadata().is_err_and(|error| error.kind() == ErrorKind::NotFound);
    single_config().filter(|_| is_absent).unwrap_or(config)
}

/// The password file that the environment names, in the image only.
pub fn password_file() -> Option<PathBuf> {
    single_config().and(variable("RAFT_PASSWORD_FILE")).map(PathBuf::from)
}

/// In the image, takes the first password from the environment, unless the configuration has one.
/// The single server needs either a password or the choice to have none.
///
/// Elsewhere, RAFT_PASSWORD is only the tools' login, and may be meant for another cluster.
pub fn protect(config: &ServerConfig) -> Result<ServerConfig, Failure> {
    let mut config = config.clone();
    config.auth.no_password |= variable("RAFT_NO_PASSWORD").is_some_and(|choice| choice == "yes");
    if single_config().is_none() || config.auth.password_file.is_some() {
        return Ok(config);
    }
    // The id, and not the path, so that an edited copy of the file needs a password too.
    let is_single = config.cluster == SINGLE_CLUSTER;
    if is_single
        && !has_single(&config.data)
        && let Ok(identity) = read_identity(&config.data)
    {
        let text = format!(
            "the volume belongs to the cluster {}: mount its /etc/raft-server/cluster.toml",
            identity.cluster_id
        );
        return Err(Failure::new(CONFIG, text));
    }
    if let Some(password) = variable("RAFT_PASSWORD") {
        let invalid = |why| Failure::new(CONFIG, format!("RAFT_PASSWORD: {why}"));
        config.first_password = Some(Password::checked(password.into_vec()).map_err(invalid)?);
    } else if let Some(path) = password_file() {
        config.auth.password_file = Some(path);
    } else if is_single && !config.auth.no_password {
        return Err(Failure::new(CONFIG, NEEDS_PASSWORD));
    }
    Ok(config)
}

fn has_single(data: &Path) -> bool {
    read_identity(data).is_ok_and(|it| configured_cluster(&it.cluster_id) == SINGLE_CLUSTER)
}

/// Asks a probe, which needs no password. The engine limits the time.
///
/// By default, a member of a cluster is unhealthy only if it hangs. Its file need not have an HTTP
/// port, and Swarm hides an unhealthy container from the peers that it needs to become ready.
pub fn check_health(environment: ConfigOverrides, needs_ready: bool) -> Result<i32, Failure> {
    let runs_single = environment.config.is_some_and(|config| is_single(&config))
        && environment.data.is_some_and(|data| has_single(&data));
    let needs_ready = needs_ready || runs_single;
    let address = environment.http_listen.unwrap_or_else(|| "127.0.0.1:7201".to_owned());
    let response = match get(&address, if needs_ready { "/readyz" } else { "/livez" }) {
        Err(_) if !needs_ready => return Ok(OK),
        response => response.map_err(failed(format!("reach {address}")))?,
    };
    match response.split(' ').nth(1) {
        Some("200") => Ok(OK),
        status if !needs_ready && status != Some("503") => Ok(OK),
        _ => Err(Failure::new(FAILED, response.lines().last().unwrap_or("no response"))),
    }
}

fn get(address: &str, path: &str) -> io::Result<String> {
    let mut socket = TcpStream::connect(address)?;
    let request = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    socket.write_all(request.as_bytes())?;
    io::read_to_string(socket.take(4096))
}
