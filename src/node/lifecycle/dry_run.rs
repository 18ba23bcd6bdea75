//! `serve --check-config`: the steps of a start, in their order, without their effects.
//!
//! It writes nothing and listens nowhere, so it can run beside the server that is to be restarted.
//! An error is the one that `serve` would fail with. The exception is the backup directory, which
//! a server only logs errors about, since a missing mount must not take it down.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::path::Path;

use super::inputs::{self, Inputs};
use super::{host_names, listen, options};
use crate::config::{ConfigError, Origin, ServerConfig, small_file};
use crate::kv::StateMachine;
use crate::kv::users::Users;
use crate::node::error::ServeError;
use crate::node::ext::membership::bootstrap::WhenEmpty;
use crate::node::ext::{rollback, tls};
use crate::node::services::memory;
use crate::raft::types::Payload;
use crate::storage::directory::{self, JOURNAL, Occupancy, SNAPSHOTS};
use crate::storage::disk::RealDisk;
use crate::storage::journal::recovery;
use crate::storage::{snapshot, state_file};
use crate::transport::listener::BindError;
use crate::transport::tls::CertificateInfo;

/// A running server may remove a snapshot or a segment while it is being read.
const READ_ATTEMPTS: usize = 3;

/// What a successful check has found.
pub(crate) struct Findings {
    /// The server's own, if it uses TLS.
    pub certificate: Option<CertificateInfo>,
    pub warnings: Vec<String>,
}

/// Checks what a start with these settings would read and bind.
pub(crate) fn check(config: &ServerConfig, when_empty: WhenEmpty) -> Result<Findings, ServeError> {
    let Inputs { tls, password, mut warnings, .. } = Inputs::load(config, when_empty)?;
    let expiry = tls.as_deref().and_then(tls::expiry_problem);
    warnings.extend(expiry.map(|problem| problem.to_string()));
    let excess = memory::available::plan(config).warning();
    warnings.extend(excess.map(|(what, advice)| format!("{what}; {advice}")));
    let is_for_this_host = is_for_this_host(config, when_empty);
    let mut ports = Vec::new();
    if is_for_this_host {
        warnings.extend(check_host(config, when_empty, &mut ports)?);
    } else {
        warnings.push(format!(
            "{} does not exist, so this may not be the server's host: its addresses and \
             directories were not checked. Add --bootstrap or --join to check a first start here",
            config.data.display()
        ));
    }
    let stored_users = || (0..READ_ATTEMPTS).find_map(|_| stored_users(config)).unwrap_or_default();
    if password.is_none()
        && let Err(refusal) = listen::refuse_if_open(config, &ports)
        && !stored_users().requires_authentication()
    {
        return Err(refusal);
    }
    if let Some(Err(error)) = password {
        if !stored_users().was_ever_protected() {
            return Err(inputs::unusable_password(error));
        }
        warnings.push(format!(
            "[auth] password_file is ignored while this server has its data, but it cannot rejoin \
             with an empty disk: {error}"
        ));
    }
    if let Some(path) = &config.backup.directory {
        match directory::check_writable(path) {
            Err(error) if is_for_this_host || error.kind() == ErrorKind::NotADirectory => {
                return Err(unusable_backup_directory(path, &error));
            }
            _ => {}
        }
    }
    Ok(Findings { certificate: tls.map(|tls| tls.certificate()), warnings })
}

/// An operator may check the certificates of all servers on the host that has issued them.
fn is_for_this_host(config: &ServerConfig, when_empty: WhenEmpty) -> bool {
    let is_given = |key| matches!(config.origin(key), Some(Origin::Flag | Origin::Environment));
    when_empty != WhenEmpty::Refuse
        || !config.data.symlink_metadata().is_err_and(|it| it.kind() == ErrorKind::NotFound)
        || ["client_listen", "peer_listen", "http_listen", "sentinel_listen"]
            .into_iter()
            .any(is_given)
}

/// Checks the data directory and the listen addresses, and returns the warnings.
fn check_host(
    config: &ServerConfig,
    when_empty: WhenEmpty,
    ports: &mut Vec<(&'static str, SocketAddr)>,
) -> Result<Vec<String>, ServeError> {
    let occupancy = directory::check(&config.data, &options::expected(config))?;
    rollback::check_may_start(&config.data)?;
    let mut warnings = directory::warnings(&config.data);
    if occupancy == Occupancy::Empty && when_empty == WhenEmpty::Refuse {
        let data = config.data.display();
        warnings.push(format!("{data} has no data: `serve` needs --bootstrap, --join or `init`"));
    }
    if occupancy == Occupancy::Empty
        && let Some(outer) = directory::enclosing(&config.data)
    {
        let outer = outer.display();
        warnings.push(format!("{outer} has a server's data: no cluster can be founded inside it"));
    }
    if when_empty == WhenEmpty::Join
        && directory::read_identity(&config.data).is_err()
        && !host_names::are_configured(config)
    {
        warnings.push("the addresses were not checked: the cluster will provide them".to_owned());
        return Ok(warnings);
    }
    let is_own =
        |error: &BindError| occupancy == Occupancy::Running && matches!(error, BindError::InUse(_));
    warnings.extend(listen::check(config, ports, is_own)?);
    Ok(warnings)
}

/// The users that recovery would find. `None` if the data cannot be read. This loads the whole
/// snapshot, so it is only for a server without a usable password.
fn stored_users(config: &ServerConfig) -> Option<Users> {
    let identity = directory::read_identity(&config.data).ok()?;
    let open = |part| RealDisk::open(&config.data.join(part)).ok();
    let found = snapshot::discover(&open(SNAPSHOTS)?, &identity.cluster_id).ok()?;
    let state = found.newest.as_ref().map_or(Ok(StateMachine::default()), state_file::load).ok()?;
    let options = identity.journal_options(0);
    let (log, report) = recovery::inspect(&open(JOURNAL)?, &options, found.id(), &mut |_| {});
    let commands = log.entries.iter().filter_map(|entry| match &entry.payload {
        Payload::Command(command) => Some((entry.id.index.0, entry.timestamp.0, &command.0[..])),
        _ => None,
    });
    Some(state.users_after(commands)).filter(|users| users.was_ever_protected() || report.is_ok())
}

fn unusable_backup_directory(path: &Path, error: &io::Error) -> ServeError {
    let problem = format!("no backup can be written there: {}", small_file::explain(path, error));
    let error = ConfigError::Invalid { file: path.to_owned(), problem };
    ServeError::other("[backup] directory", error)
}
