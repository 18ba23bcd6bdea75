//! A server's certificate, key and trusted CAs, as configurations for `rustls`.
//!
//! A connection keeps the configuration that it started with, so a reload affects only new ones.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use rustls::client::verify_server_name;
use rustls::client::{Resumption, WantsClientCert};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, ParsedCertificate, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, ConfigBuilder, Error, ServerConfig, WantsVerifier};

use super::certificate::issuer_expiry;
use super::renewal::Versions;
use super::verify::PeerVerifier;
use super::{CertificateInfo, PeerName, TlsError, explain, pem};
use crate::config::times;
use crate::locks::Mutex;

/// Where a server's credentials are, and what they are used for.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The server that they must belong to.
    pub name: PeerName,
    /// The trusted CAs.
    pub ca_file: PathBuf,
    /// The server's certificate, followed by any intermediate CAs.
    pub cert_file: PathBuf,
    /// Its private key.
    pub key_file: PathBuf,
    /// Whether peers will see the certificate. If not, it needs no [`PeerName`].
    pub is_for_peers: bool,
    /// Whether clients must present a certificate.
    pub client_certificates: bool,
}

impl Settings {
    /// For peers, and for clients without certificates.
    pub fn new(name: PeerName, ca_file: &Path, cert_file: &Path, key_file: &Path) -> Settings {
        let [ca_file, cert_file, key_file] = [ca_file, cert_file, key_file].map(Path::to_owned);
        Settings {
            name,
            ca_file,
            cert_file,
            key_file,
            is_for_peers: true,
            client_certificates: false,
        }
    }
}

/// The TLS configurations of one server.
#[derive(Debug)]
pub struct TlsCredentials {
    settings: Settings,
    loaded: Mutex<Arc<Loaded>>,
    pub(super) reload_error: Mutex<Option<String>>,
}

#[derive(Debug)]
struct Loaded {
    /// Taken before the files were read, so that a change during the read causes another reload.
    versions: Versions,
    certificate: CertificateInfo,
    der: CertificateDer<'static>,
    key: Arc<SingleCertAndKey>,
    verifier: PeerVerifier,
    issuer_expiry: Option<SystemTime>,
    for_clients: Arc<ServerConfig>,
    for_http: Arc<ServerConfig>,
    for_accepting_peers: Arc<ServerConfig>,
}

impl TlsCredentials {
    /// Reads the files. Refuses a certificate that has expired, or that the peers would refuse.
    pub fn load(settings: Settings) -> Result<TlsCredentials, TlsError> {
        let loaded = Mutex::new(Arc::new(Loaded::read(&settings)?));
        Ok(TlsCredentials { settings, loaded, reload_error: Mutex::default() })
    }

    /// Reads the files again. After an error the old credentials stay in use.
    pub fn reload(&self) -> Result<(), TlsError> {
        let loaded = Loaded::read(&self.settings);
        *self.reload_error.lock() = loaded.as_ref().err().map(TlsError::to_string);
        *self.loaded.lock() = Arc::new(loaded?);
        Ok(())
    }

    /// Why the files, as they were last seen, cannot be used.
    pub(crate) fn reload_error(&self) -> Option<String> {
        self.reload_error.lock().clone()
    }

    pub(super) fn settings(&self) -> &Settings {
        &self.settings
    }

    pub(super) fn loaded_versions(&self) -> Versions {
        self.loaded.lock().versions
    }

    pub(crate) fn name(&self) -> &PeerName {
        &self.settings.name
    }

    /// The server's own certificate.
    pub fn certificate(&self) -> CertificateInfo {
        self.loaded.lock().certificate.clone()
    }

    /// Whether a client that connects to `host` rejects the certificate for its names.
    pub(crate) fn lacks_name(&self, host: &str) -> bool {
        let (loaded, Ok(name)) = (self.loaded.lock(), host.try_into()) else { return false };
        ParsedCertificate::try_from(&loaded.der)
            .and_then(|it| verify_server_name(&it, &name))
            .is_err()
    }

    /// When the CA that has issued it expires, if that CA is among the trusted ones.
    pub(crate) fn issuer_expiry(&self) -> Option<SystemTime> {
        self.loaded.lock().issuer_expiry
    }

    /// For a connection on the HTTP port. A probe has no client certificate, so the handshake
    /// admits a client that presents none, and the caller must check whether it has.
    pub(crate) fn for_http(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.loaded.lock().for_http)
    }

    /// For a connection on the client port.
    pub fn for_clients(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.loaded.lock().for_clients)
    }

    /// For a connection on the peer port. It admits any server of the cluster, so the caller must
    /// compare the id that the peer claims with its [`peer_name`](super::peer_name).
    pub fn for_accepting_peers(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.loaded.lock().for_accepting_peers)
    }

    /// For a connection to this server. The host name given to `rustls` is ignored.
    pub fn for_dialling(&self, server: u32) -> Arc<ClientConfig> {
        let loaded = Arc::clone(&self.loaded.lock());
        let verifier = Arc::new(PeerVerifier { server: Some(server), ..loaded.verifier.clone() });
        let builder = client_builder().dangerous().with_custom_certificate_verifier(verifier);
        finish_client(builder, Some(loaded.key.clone()))
    }
}

impl Loaded {
    fn read(settings: &Settings) -> Result<Loaded, TlsError> {
        let Settings { name, ca_file, cert_file, key_file, .. } = settings;
        let versions = Versions::of(settings);
        let key = certified_key(cert_file, key_file)?;
        let certificate = CertificateInfo::parse(&key.cert[0])
            .ok_or_else(|| TlsError::new(cert_file, "the certificate is malformed"))?;
        let roots = Arc::new(pem::authorities(ca_file)?);
        let chains = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider());
        let [client_chains, optional_chains] = [chains.clone(), chains.allow_unauthenticated()]
            .map(|it| it.build().map_err(|error| TlsError::new(ca_file, error.to_string())));
        let client_chains = client_chains?;
        let verifier = PeerVerifier {
            roots,
            client_chains: Arc::clone(&client_chains),
            algorithms: provider().signature_verification_algorithms,
            cluster: name.cluster.clone(),
            server: None,
        };
        if settings.is_for_peers {
            check_as_peers_do(&key, &verifier, name.server)
                .map_err(|error| TlsError::new(cert_file, explain(&error)))?;
        } else if certificate.not_after < SystemTime::now() {
            let date = times::format_seconds(certificate.not_after);
            return Err(TlsError::new(cert_file, format!("the certificate expired at {date}")));
        }
        let issuer_expiry = issuer_expiry(&key.cert, &pem::certificates(ca_file)?);
        let der = key.cert[0].clone();
        let key = Arc::new(SingleCertAndKey::from(key));
        let [clients, http_clients] = match settings.client_certificates {
            true => [client_chains, optional_chains?],
            false => [(); 2].map(|()| WebPkiClientVerifier::no_client_auth()),
        };
        Ok(Loaded {
            versions,
            issuer_expiry,
            for_http: server_config(&key, http_clients),
            for_clients: server_config(&key, clients),
            for_accepting_peers: server_config(&key, Arc::new(verifier.clone())),
            certificate,
            der,
            key,
            verifier,
        })
    }
}

fn check_as_peers_do(key: &CertifiedKey, verifier: &PeerVerifier, own: u32) -> Result<(), Error> {
    let verifier = PeerVerifier { server: Some(own), ..verifier.clone() };
    let certificate = &key.cert[0];
    let intermediates = &key.cert[1..];
    let now = UnixTime::now();
    verifier.verify_client_cert(certificate, intermediates, now)?;
    verifier.check_acceptor(certificate, intermediates, now)
}

pub(super) fn certified_key(cert_file: &Path, key_file: &Path) -> Result<CertifiedKey, TlsError> {
    let chain = pem::certificates(cert_file)?;
    let key = pem::key(key_file)?;
    let pair = |chain: &[_]| CertifiedKey::from_der(chain.to_vec(), key.clone_key(), &provider());
    pair(&chain).map_err(|error| match error {
        Error::InconsistentKeys(_) if chain.chunks(1).any(|one| pair(one).is_ok()) => {
            let text = "its certificates are out of order: the key's own must come before any CA's";
            TlsError::new(cert_file, text)
        }
        Error::InconsistentKeys(_) => {
            TlsError::new(key_file, format!("it is not the key of {}", cert_file.display()))
        }
        Error::InvalidCertificate(_) => TlsError::new(cert_file, explain(&error)),
        _ => TlsError::new(
            key_file,
            "unsupported key; use ECDSA P-256 or P-384, Ed25519, or RSA of 2048 to 4096 bits",
        ),
    })
}

/// The configuration of a client that trusts the CAs in `ca_file` and checks the server's host
/// name. `identity` is the files of its own certificate and key.
pub fn client_config(
    ca_file: &Path,
    identity: Option<(&Path, &Path)>,
) -> Result<Arc<ClientConfig>, TlsError> {
    let builder = client_builder().with_root_certificates(pem::authorities(ca_file)?);
    let key = identity.map(|(cert, key)| certified_key(cert, key)).transpose()?;
    Ok(finish_client(builder, key.map(|key| Arc::new(key.into()))))
}

/// The cryptography behind every configuration.
// `rustls` deprecates it for its lack of a post-quantum key exchange, which the manual states.
#[allow(deprecated)]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

pub(super) fn client_builder() -> ConfigBuilder<ClientConfig, WantsVerifier> {
    let builder = ClientConfig::builder_with_provider(provider());
    builder.with_safe_default_protocol_versions().expect("ring supports TLS 1.2 and 1.3")
}

pub(super) fn finish_client(
    builder: ConfigBuilder<ClientConfig, WantsClientCert>,
    key: Option<Arc<SingleCertAndKey>>,
) -> Arc<ClientConfig> {
    let mut config = match key {
        Some(key) => builder.with_client_cert_resolver(key),
        None => builder.with_no_client_auth(),
    };
    config.resumption = Resumption::disabled();
    Arc::new(config)
}

fn server_config(
    key: &Arc<SingleCertAndKey>,
    verifier: Arc<dyn ClientCertVerifier>,
) -> Arc<ServerConfig> {
    let mut config = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .expect("ring supports TLS 1.2 and 1.3")
        .with_client_cert_verifier(verifier)
        .with_cert_resolver(key.clone());
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Arc::new(config)
}
