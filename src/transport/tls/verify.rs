//! Decides whether a certificate may speak for a peer.
//!
//! `rustls` checks the chain and the dates. That alone would admit every holder of a certificate
//! from the same CA, such as a client, so the certificate must also have the right [`PeerName`].

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, RootCertStore,
    SignatureScheme,
};

use super::{CertificateInfo, PeerName};

/// Checks the certificate of a peer that has connected, or of one that was dialled.
#[derive(Clone, Debug)]
pub(super) struct PeerVerifier {
    pub roots: Arc<RootCertStore>,
    /// Checks the chain of a connecting side against `roots`.
    pub client_chains: Arc<dyn ClientCertVerifier>,
    pub algorithms: WebPkiSupportedAlgorithms,
    pub cluster: String,
    /// The server that is expected, or `None` for any of the cluster.
    pub server: Option<u32>,
}

/// Each message continues the words "the certificate".
#[derive(Debug, thiserror::Error)]
enum WrongName {
    #[error("of \"{subject}\" is not a server's: it needs one URI name raft://{cluster}/server/ID")]
    NoServer { subject: String, cluster: String },
    #[error("names cluster {}, not cluster {expected}", found.cluster)]
    Cluster { found: PeerName, expected: String },
    #[error("names server {found}, not server {expected}")]
    Server { found: u32, expected: u32 },
}

impl PeerVerifier {
    fn check_name(&self, certificate: &CertificateDer<'_>) -> Result<(), Error> {
        let info = CertificateInfo::parse(certificate).ok_or(CertificateError::BadEncoding)?;
        let cluster = self.cluster.clone();
        let wrong = match (info.peer, self.server) {
            (None, _) => WrongName::NoServer { subject: info.subject, cluster },
            (Some(found), _) if found.cluster != cluster => {
                WrongName::Cluster { found, expected: cluster }
            }
            (Some(found), Some(expected)) if found.server != expected => {
                WrongName::Server { found: found.server, expected }
            }
            (Some(_), _) => return Ok(()),
        };
        Err(CertificateError::Other(OtherError(Arc::new(wrong))).into())
    }

    /// Checks the certificate of the accepting side.
    pub fn check_acceptor(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        let parsed = ParsedCertificate::try_from(certificate)?;
        let algorithms = self.algorithms.all;
        let roots = &self.roots;
        verify_server_cert_signed_by_trust_anchor(&parsed, roots, intermediates, now, algorithms)?;
        self.check_name(certificate)
    }
}

/// The methods that the verifiers of clients and of servers share. They check that the other side
/// holds the certificate's key.
macro_rules! verify_signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls12_signature(message, certificate, signature, &self.algorithms)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls13_signature(message, certificate, signature, &self.algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.algorithms.supported_schemes()
        }
    };
}

impl ServerCertVerifier for PeerVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _host: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.check_acceptor(certificate, intermediates, now)?;
        Ok(ServerCertVerified::assertion())
    }

    verify_signatures!();
}

impl ClientCertVerifier for PeerVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.client_chains.verify_client_cert(certificate, intermediates, now)?;
        self.check_name(certificate)?;
        Ok(ClientCertVerified::assertion())
    }

    verify_signatures!();
}
