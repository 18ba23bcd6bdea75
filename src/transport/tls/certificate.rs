//! The names and dates in a certificate. Reading them does not verify it.

use std::fmt;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rustls::CommonState;
use rustls::pki_types::CertificateDer;
use x509_parser::extensions::GeneralName;
use x509_parser::time::ASN1Time;

use crate::config::naming::is_name;

/// Which server of which cluster a certificate belongs to. It is written as a URI among the subject
/// alternative names: `raft://CLUSTER/server/ID`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerName {
    /// `[cluster] id`.
    pub cluster: String,
    /// The server id.
    pub server: u32,
}

impl PeerName {
    /// The name of this server in this cluster.
    pub fn new(cluster: &str, server: u32) -> PeerName {
        PeerName { cluster: cluster.to_owned(), server }
    }

    /// Accepts only what `Display` writes, so that a server has exactly one name.
    pub(super) fn parse(uri: &str) -> Option<PeerName> {
        let (cluster, server) = uri.strip_prefix("raft://")?.split_once("/server/")?;
        let name = PeerName::new(cluster, server.parse().ok()?);
        (is_name(cluster, "._-") && name.to_string() == uri).then_some(name)
    }
}

impl fmt::Display for PeerName {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "raft://{}/server/{}", self.cluster, self.server)
    }
}

/// What a certificate says about itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateInfo {
    /// The subject, escaped for a log line.
    pub subject: String,
    /// The server that it names. `None` if it names none, or several.
    pub peer: Option<PeerName>,
    /// The start of its validity.
    pub not_before: SystemTime,
    /// The end of its validity.
    pub not_after: SystemTime,
}

impl CertificateInfo {
    /// Reads a DER-encoded certificate.
    pub fn parse(der: &[u8]) -> Option<CertificateInfo> {
        let (_, certificate) = x509_parser::parse_x509_certificate(der).ok()?;
        let names = certificate.subject_alternative_name().ok()?;
        let mut peers =
            names.iter().flat_map(|it| &it.value.general_names).filter_map(|name| match name {
                GeneralName::URI(uri) => PeerName::parse(uri),
                _ => None,
            });
        Some(CertificateInfo {
            subject: certificate.subject().to_string().escape_debug().take(256).collect(),
            peer: peers.next().filter(|_| peers.next().is_none()),
            not_before: system_time(certificate.validity().not_before),
            not_after: system_time(certificate.validity().not_after),
        })
    }
}

/// The earliest expiry among the CAs above a certificate. `chain` starts with that certificate. If
/// several trusted CAs have the issuer's name, the one that expires last counts.
pub(super) fn issuer_expiry(
    chain: &[CertificateDer<'_>],
    authorities: &[CertificateDer<'_>],
) -> Option<SystemTime> {
    let [chain, authorities] = [chain, authorities].map(|all| {
        let parsed = all.iter().filter_map(|der| x509_parser::parse_x509_certificate(der).ok());
        parsed.map(|(_, certificate)| certificate).collect::<Vec<_>>()
    });
    let issuer = chain.last()?.issuer().as_raw();
    let roots = authorities.iter().filter(|it| it.subject().as_raw() == issuer);
    let root = roots.max_by_key(|it| it.validity().not_after);
    chain[1..].iter().chain(root).map(|it| system_time(it.validity().not_after)).min()
}

fn system_time(time: ASN1Time) -> SystemTime {
    UNIX_EPOCH + Duration::from_secs(u64::try_from(time.timestamp()).unwrap_or(0))
}

/// The server that the other side of a connection has proved to be. `None` during the handshake.
pub fn peer_name(connection: &CommonState) -> Option<PeerName> {
    let certificates = connection.peer_certificates().filter(|_| !connection.is_handshaking())?;
    CertificateInfo::parse(certificates.first()?)?.peer
}
