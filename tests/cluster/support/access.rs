//! What a client needs to be served: TLS, a certificate, a password.
//!
//! A cluster records here what each of its servers requires. So a test that connects to an address
//! runs unchanged whether the server is open or secure.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};

use super::certificates::Identity;

/// The default is plain text without AUTH.
#[derive(Clone, Debug, Default)]
pub struct Access {
    /// The CAs to trust, read for each connection. `None` is plain text.
    pub ca_file: Option<PathBuf>,
    /// The client certificate.
    pub identity: Option<Identity>,
    /// The user and the password to send with AUTH.
    pub login: Option<(String, String)>,
}

impl Access {
    /// What the server at this client address required when it last started.
    pub fn of(address: &str) -> Access {
        recorded().get(address).cloned().unwrap_or_default()
    }

    pub(super) fn record(self, address: &str) {
        recorded().insert(address.to_owned(), self);
    }

    pub(super) fn forget(address: &str) {
        recorded().remove(address);
    }

    pub fn as_user(&self, user: &str, password: &str) -> Access {
        Access { login: Some((user.to_owned(), password.to_owned())), ..self.clone() }
    }

    pub fn unauthenticated(self) -> Access {
        Access { login: None, ..self }
    }

    pub fn without_tls(self) -> Access {
        Access { ca_file: None, ..self }
    }

    pub fn with_identity(self, identity: Option<Identity>) -> Access {
        Access { identity, ..self }
    }

    /// Returns `None` for plain text.
    pub fn tls_config(&self) -> Option<Arc<ClientConfig>> {
        let authorities = fs::read_to_string(self.ca_file.as_ref()?).expect("read the CA file");
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates(&authorities));
        let builder =
            ClientConfig::builder_with_provider(raft_server::internals::transport::tls::provider());
        let builder = builder.with_safe_default_protocol_versions().expect("ring supports them");
        let builder = builder.with_root_certificates(roots);
        let Some(Identity { certificate, key }) = &self.identity else {
            return Some(Arc::new(builder.with_no_client_auth()));
        };
        let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).expect("a key in PEM");
        let config = builder.with_client_auth_cert(certificates(certificate), key);
        Some(Arc::new(config.expect("the certificate's key")))
    }
}

/// Gives `status`, `backup` or `bench` the CA and the login for the address among its arguments.
pub fn authorize(command: &mut Command) -> &mut Command {
    let access = command.get_args().find_map(|it| recorded().get(it.to_str()?).cloned());
    let Access { ca_file, login, .. } = access.unwrap_or_default();
    if let Some(ca_file) = ca_file {
        command.arg("--cacert").arg(ca_file);
    }
    if let Some((user, password)) = login {
        command.args(["--user", &user]).env("RAFT_PASSWORD", password);
    }
    command
}

fn certificates(pem: &str) -> Vec<CertificateDer<'static>> {
    CertificateDer::pem_slice_iter(pem.as_bytes()).map(|it| it.expect("valid PEM")).collect()
}

fn recorded() -> MutexGuard<'static, BTreeMap<String, Access>> {
    static BY_ADDRESS: Mutex<BTreeMap<String, Access>> = Mutex::new(BTreeMap::new());
    BY_ADDRESS.lock().unwrap_or_else(PoisonError::into_inner)
}
