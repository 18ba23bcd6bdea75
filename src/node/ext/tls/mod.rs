//! TLS on a running server: its certificates, and the handshakes of its clients.
//!
//! The certificates are loaded at the start, and again at each SIGHUP or when the
//! [`certificate_watcher`] finds new files. A new client goes to the [`handshaker`] thread. After
//! that, TLS ends in its [socket](crate::node::client::ClientSocket). The peers' connections are
//! secured in [`transport`](crate::transport).

pub mod certificate_watcher;
pub(crate) mod eviction;
pub mod handshake;
pub mod handshaker;

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use crate::config::limits::CERTIFICATE_WARNING_DAYS;
use crate::config::naming::{configured_cluster, host, place};
use crate::config::{ServerConfig, TlsMode, times};
use crate::node::context::Node;
use crate::node::error::ServeError;
use crate::node::services::problems::Problem;
use crate::node::services::stats::scrape::{Scrape, timestamp};
use crate::node::spawner::spawn;
use crate::transport::tls::{PeerName, Settings, TlsCredentials, TlsError};

const DAY: Duration = Duration::from_secs(86_400);

/// Replacing a CA involves every client, so the warning comes early.
const CA_WARNING: Duration = DAY.saturating_mul(90);

/// Watches the files of the certificates, if the server has any.
pub fn start(credentials: Option<&Arc<TlsCredentials>>) -> Result<(), ServeError> {
    let Some(credentials) = credentials.cloned() else { return Ok(()) };
    describe("certificates loaded", &credentials);
    spawn("certificate-watcher", move || certificate_watcher::run(&credentials))
}

/// Reads and checks the server's certificates. `None` if neither port uses TLS.
pub fn credentials(config: &ServerConfig) -> Result<Option<TlsCredentials>, TlsError> {
    let is_used = [config.client_tls(), config.peer_tls()] != [TlsMode::Off; 2];
    let Some(tls) = config.tls.as_ref().filter(|_| is_used) else { return Ok(None) };
    let name = PeerName::new(configured_cluster(&config.cluster), place(config.id));
    let mut settings = Settings::new(name, &tls.ca_file, &tls.cert_file, &tls.key_file);
    settings.is_for_peers = tls.peers != TlsMode::Off;
    settings.client_certificates = tls.client_certificates;
    TlsCredentials::load(settings).map(Some).map_err(|it| advise_if_missing(it, place(config.id)))
}

fn advise_if_missing(mut error: TlsError, place: u32) -> TlsError {
    if error.file.try_exists().is_ok_and(|exists| !exists) {
        error.problem += &format!(
            "; create it with `raft-server certs`, or copy it to this host. A server without a \
             [[server]] block needs `raft-server certs --id {place} --host HOST`"
        );
    }
    error
}

/// SIGHUP.
pub fn reload(credentials: &TlsCredentials) {
    match credentials.reload() {
        Ok(()) => describe("certificates reloaded", credentials),
        Err(error) => log::error!("certificates not reloaded, the old ones stay: {error}"),
    }
}

/// Logs the certificate that is in use after `event`.
pub fn describe(event: &str, credentials: &TlsCredentials) {
    let certificate = credentials.certificate();
    let expires = times::format_seconds(certificate.not_after);
    log::info!("{event} subject=\"{}\" expires={expires}", certificate.subject);
}

pub fn problems(node: &Node, out: &mut Vec<Problem>) {
    let Some(credentials) = &node.tls else { return };
    out.extend(expiry_problem(credentials));
    out.extend(name_problem(&node.config, credentials));
    if let Some(at) = credentials.issuer_expiry().filter(|at| *at < SystemTime::now() + CA_WARNING)
    {
        let what = format!("the CA expires at {}", times::format_seconds(at));
        let advice = "replace it as the manual's security page describes";
        out.push(Problem::warning("ca-expiry", what, advice));
    }
    if let Some(error) = credentials.reload_error() {
        let what = format!("the new certificates are unusable, and a start would fail: {error}");
        out.push(Problem::warning("certificate-files", what, "correct the files"));
    }
}

/// Peers check only the place in a certificate. So a server on a new host joins with its
/// predecessor's certificate, and the clients of Sentinel would fail only once it leads.
fn name_problem(config: &ServerConfig, credentials: &TlsCredentials) -> Option<Problem> {
    let id = place(config.id);
    let host = host(&config.member().client).trim_matches(['[', ']']);
    (config.client_tls() != TlsMode::Off && credentials.lacks_name(host)).then(|| {
        let what = format!("clients reject this server's certificate, which does not name {host}");
        let command = format!("raft-server certs --renew --id {id} --host {host}");
        let advice = format!("run `{command}`, and copy the files to this host");
        Problem::warning("certificate-name", what, advice)
    })
}

/// The server's certificate expires soon, or has expired.
pub fn expiry_problem(credentials: &TlsCredentials) -> Option<Problem> {
    let command = format!("raft-server certs --renew --id {}", credentials.name().server);
    let advice = format!("renew it with `{command}`, and copy the files to this host");
    let Ok(left) = credentials.certificate().not_after.duration_since(SystemTime::now()) else {
        let what = "this server's certificate has expired";
        return Some(Problem::error("certificate-expiry", what, advice));
    };
    let days = left.as_secs().div_ceil(DAY.as_secs());
    let what = format!("this server's certificate expires within days={days}");
    (days <= CERTIFICATE_WARNING_DAYS).then(|| Problem::warning("certificate-expiry", what, advice))
}

pub fn collect_metrics(node: &Node, out: &mut Scrape) {
    let Some(tls) = &node.tls else { return };
    let help = "When this server's certificate, or the CA that has issued it, expires.";
    let expiry = out.family("certificate_expiry_timestamp_seconds", help);
    expiry.add(&[("certificate", "server")], timestamp(tls.certificate().not_after));
    if let Some(not_after) = tls.issuer_expiry() {
        expiry.add(&[("certificate", "ca")], timestamp(not_after));
    }
}
