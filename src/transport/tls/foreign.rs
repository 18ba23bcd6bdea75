//! A client's configuration for a Redis, whose certificates others have made.
//!
//! OpenSSL, which redis-cli uses, accepts more than `rustls` does by default. So a self-signed
//! certificate is valid here if it is itself among the trusted ones, the client's own certificate
//! may be X.509 version 1, and the user can turn checks off.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::sign::CertifiedKey;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};

use super::credentials::{certified_key, client_builder, finish_client};
use super::{CertificateInfo, TlsError, pem, provider};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Checks {
    IssuerAndHostname,
    Issuer,
    Nothing,
}

/// The certificates in the files of a directory. Other files, such as keys, are skipped.
pub(crate) fn certificates_in(directory: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let entries = fs::read_dir(directory)
        .map_err(|error| TlsError::new(directory, format!("cannot list it: {error}")))?;
    let files = entries.flatten().map(|entry| entry.path()).filter(|path| path.is_file());
    let found: Vec<_> = files.flat_map(|it| pem::certificates(&it).unwrap_or_default()).collect();
    if found.is_empty() {
        return Err(TlsError::new(directory, "no file in it has a certificate in PEM form"));
    }
    Ok(found)
}

/// `identity` is the files of the client's own certificate and key.
pub(crate) fn client_config(
    trusted: Vec<CertificateDer<'static>>,
    checks: Checks,
    identity: Option<(&Path, &Path)>,
) -> Result<Arc<ClientConfig>, TlsError> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(trusted.iter().cloned());
    let algorithms = provider().signature_verification_algorithms;
    let verifier = Arc::new(Verifier { trusted, roots, checks, algorithms });
    let builder = client_builder().dangerous().with_custom_certificate_verifier(verifier);
    let key = identity.map(|(cert, key)| own_key(cert, key)).transpose()?;
    Ok(finish_client(builder, key.map(|key| Arc::new(key.into()))))
}

/// If `rustls` cannot parse the certificate, only the server checks that the key belongs to it.
fn own_key(cert_file: &Path, key_file: &Path) -> Result<CertifiedKey, TlsError> {
    let chain = pem::certificates(cert_file)?;
    match provider().key_provider.load_private_key(pem::key(key_file)?) {
        Ok(key) if ParsedCertificate::try_from(&chain[0]).is_err() => {
            Ok(CertifiedKey::new(chain, key))
        }
        _ => certified_key(cert_file, key_file),
    }
}

#[derive(Debug)]
struct Verifier {
    trusted: Vec<CertificateDer<'static>>,
    /// The same certificates, as issuers.
    roots: RootCertStore,
    checks: Checks,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.checks == Checks::Nothing {
            return Ok(ServerCertVerified::assertion());
        }
        let parsed = ParsedCertificate::try_from(certificate)?;
        if self.trusted.iter().any(|trusted| trusted[..] == certificate[..]) {
            let info = CertificateInfo::parse(certificate).ok_or(CertificateError::BadEncoding)?;
            if info.not_after < UNIX_EPOCH + Duration::from_secs(now.as_secs()) {
                return Err(CertificateError::Expired.into());
            }
        } else {
            let roots = &self.roots;
            let all = self.algorithms.all;
            verify_server_cert_signed_by_trust_anchor(&parsed, roots, intermediates, now, all)?;
        }
        if self.checks == Checks::IssuerAndHostname {
            verify_server_name(&parsed, host)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    // The signature of an unchecked certificate proves nothing, and checking it would fail for a
    // certificate that `rustls` cannot parse.
    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match self.checks {
            Checks::Nothing => Ok(HandshakeSignatureValid::assertion()),
            _ => verify_tls12_signature(message, certificate, signature, &self.algorithms),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match self.checks {
            Checks::Nothing => Ok(HandshakeSignatureValid::assertion()),
            _ => verify_tls13_signature(message, certificate, signature, &self.algorithms),
        }
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
