//! The sections `[tls]` and `[auth]`.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::validate::within;
use super::{ClusterConfig, ConfigError, is_standard_stream, paths};
use crate::config::limits;
use crate::config::naming::place;

/// Enough for a person to look up the password and type it. Waiting connections keep nobody out,
/// because the oldest gives its place to a new connection.
const AUTH_TIMEOUT_MS: u64 = 60_000;

/// `[tls]`. The section turns TLS on, even if it is empty.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Tls {
    /// The CAs that peers' and clients' certificates must come from.
    pub ca_file: PathBuf,
    /// The server's certificate, followed by any intermediate CAs. `{id}` stands for its id.
    pub cert_file: PathBuf,
    /// Its private key.
    pub key_file: PathBuf,
    /// TLS on the client port.
    pub clients: TlsMode,
    /// Mutual TLS between servers.
    pub peers: TlsMode,
    /// Whether clients must present a certificate.
    pub client_certificates: bool,
    /// The time for a whole handshake, in milliseconds.
    pub handshake_ms: u64,
}

/// Whether a port uses TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TlsMode {
    /// Plain text only.
    Off,
    /// Both, while a running cluster moves to TLS.
    Optional,
    /// TLS only.
    Required,
}

/// `[auth]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Auth {
    /// The file with the first password of the user `default`.
    pub password_file: Option<PathBuf>,
    /// Lets a server without a password listen beyond loopback.
    pub no_password: bool,
    /// The time within which a new connection must authenticate, in milliseconds.
    pub timeout_ms: u64,
}

impl Default for Tls {
    fn default() -> Tls {
        Tls {
            ca_file: "tls/ca.pem".into(),
            cert_file: "tls/server-{id}.pem".into(),
            key_file: "tls/server-{id}.key".into(),
            clients: TlsMode::Required,
            peers: TlsMode::Required,
            client_certificates: false,
            handshake_ms: limits::TLS_HANDSHAKE_MS,
        }
    }
}

impl Default for Auth {
    fn default() -> Auth {
        Auth { password_file: None, no_password: false, timeout_ms: AUTH_TIMEOUT_MS }
    }
}

impl ClusterConfig {
    /// `[tls]`, or its defaults, with the paths that this server uses.
    pub fn tls_of(&self, id: u32) -> Result<Tls, ConfigError> {
        let tls = self.tls.clone().unwrap_or_default();
        Ok(Tls {
            ca_file: self.path_of(id, "[tls] ca_file", &tls.ca_file)?,
            cert_file: self.path_of(id, "[tls] cert_file", &tls.cert_file)?,
            key_file: self.path_of(id, "[tls] key_file", &tls.key_file)?,
            ..tls
        })
    }

    /// `[auth]`, with the path that this server uses.
    pub fn auth_of(&self, id: u32) -> Result<Auth, ConfigError> {
        let file = self.auth.password_file.as_ref();
        let file = file.map(|file| self.path_of(id, "[auth] password_file", file)).transpose()?;
        Ok(Auth { password_file: file, ..self.auth })
    }

    pub(super) fn path_of(&self, id: u32, key: &str, path: &Path) -> Result<PathBuf, ConfigError> {
        if is_standard_stream(path) || path.as_os_str().is_empty() {
            return Err(self.invalid(format!("{key} must name a file")));
        }
        let path = PathBuf::from(path.to_string_lossy().replace("{id}", &place(id).to_string()));
        let directory = self.path.parent().unwrap_or(Path::new(""));
        paths::resolve(directory, &path, std::env::home_dir())
            .map_err(|why| self.invalid(format!("{key}: {why}")))
    }

    pub(super) fn check_security(&self) -> Result<(), String> {
        let tls = self.tls.clone().unwrap_or_default();
        within("[tls] handshake_ms", tls.handshake_ms, 1..=600_000)?;
        within("[auth] timeout_ms", self.auth.timeout_ms, 1..=600_000)?;
        if tls.client_certificates && tls.clients != TlsMode::Required {
            let text = "[tls] client_certificates needs clients = \"required\": a client that uses \
                        plain text presents no certificate";
            return Err(text.to_owned());
        }
        Ok(())
    }
}
