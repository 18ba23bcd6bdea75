//! A small certificate authority, for `raft-server certs`. Its keys are ECDSA P-256.

mod ca_key;

use std::ops::Range;
use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose, SanType, SigningKey,
};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use x509_parser::extensions::ParsedExtension;

use super::PeerName;
use ca_key::CaKey;

/// A certificate is valid from this long before it is issued, for hosts whose clocks are behind
/// or in the wrong time zone.
const CLOCK_SKEW: Duration = Duration::from_secs(86_400);

/// When a certificate is valid.
pub type Validity = Range<SystemTime>;

/// From now on, for this many days.
pub fn days(days: u16) -> Validity {
    let now = SystemTime::now();
    now - CLOCK_SKEW..now + Duration::from_secs(u64::from(days) * 86_400)
}

/// A certificate and its private key, in PEM form.
#[derive(Clone)]
pub struct Issued {
    /// The certificate.
    pub certificate: String,
    /// The private key.
    pub key: String,
}

/// Why a CA cannot be used, or a certificate cannot be made.
#[derive(Debug, thiserror::Error)]
pub enum IssueError {
    /// The CA's key cannot be read.
    #[error("unsupported key; use ECDSA P-256 or P-384, Ed25519, or RSA of 2048 to 4096 bits")]
    UnsupportedKey,
    /// The key belongs to another certificate.
    #[error("it is not the key of this CA")]
    OtherKey,
    /// The certificate may not sign others.
    #[error(
        "its certificate is not a CA's: it needs CA:TRUE, and keyCertSign if it has key usages"
    )]
    NotAuthority,
    /// A name cannot be encoded, or the system has no random numbers.
    #[error("{0}")]
    Other(#[from] rcgen::Error),
}

/// A CA, with its private key.
pub struct Authority {
    issuer: Issuer<'static, CaKey>,
    /// The subject of its certificate, in DER.
    name: Vec<u8>,
    own: Issued,
}

impl Authority {
    /// Creates a CA.
    pub fn new(cluster: &str, validity: Validity) -> Result<Authority, IssueError> {
        // The old and the new CA of a rotation must differ in name.
        let name = format!("{cluster:.40} CA {:08x}", fastrand::u32(..));
        let mut params = parameters(&name, &[], validity)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = KeyPair::generate()?;
        Authority::from_pem(&params.self_signed(&key)?.pem(), &key.serialize_pem())
    }

    /// An existing CA. Its key may be RSA, ECDSA or Ed25519, in any form that `openssl` writes.
    pub fn from_pem(certificate: &str, key: &str) -> Result<Authority, IssueError> {
        let der = CertificateDer::from_pem_slice(certificate.as_bytes());
        let der = der.map_err(|_| rcgen::Error::CouldNotParseCertificate)?;
        let (_, parsed) = x509_parser::parse_x509_certificate(&der)
            .map_err(|_| rcgen::Error::CouldNotParseCertificate)?;
        let mut params = CertificateParams::default();
        for extension in parsed.extensions() {
            if let ParsedExtension::SubjectKeyIdentifier(id) = extension.parsed_extension() {
                params.key_identifier_method = KeyIdMethod::PreSpecified(id.0.to_vec());
            }
        }
        let issuer = Issuer::new(params, CaKey::new(key, &parsed)?);
        let own = Issued { certificate: certificate.to_owned(), key: key.to_owned() };
        Ok(Authority { issuer, name: parsed.subject().as_raw().to_vec(), own })
    }

    /// The CA's own certificate and key.
    pub fn own(&self) -> &Issued {
        &self.own
    }

    /// Issues a server's certificate. `hosts` are the names and IP addresses that clients use.
    pub fn issue_server(
        &self,
        name: &PeerName,
        hosts: &[String],
        validity: Validity,
    ) -> Result<Issued, IssueError> {
        use ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
        let subject = format!("{:.40} server {}", name.cluster, name.server);
        let mut params = parameters(&subject, hosts, validity)?;
        params.subject_alt_names.push(SanType::URI(name.to_string().try_into()?));
        params.extended_key_usages = vec![ServerAuth, ClientAuth];
        self.sign(&params)
    }

    /// Issues a client's certificate. It has no [`PeerName`], so it cannot speak for a server.
    pub fn issue_client(&self, name: &str, validity: Validity) -> Result<Issued, IssueError> {
        let mut params = parameters(name, &[], validity)?;
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        self.sign(&params)
    }

    fn sign(&self, params: &CertificateParams) -> Result<Issued, IssueError> {
        let key = KeyPair::generate()?;
        let der = self.with_own_name(params.signed_by(&key, &self.issuer)?.der())?;
        let lines = pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF);
        let certificate = pem::encode_config(&pem::Pem::new("CERTIFICATE", der), lines);
        Ok(Issued { certificate, key: key.serialize_pem() })
    }

    /// Sets a certificate's issuer, and signs it again. Verifiers compare that name byte by byte,
    /// and `rcgen` cannot write one that repeats an attribute, such as `DC=example, DC=com`.
    fn with_own_name(&self, certificate: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        // The positions are those of RFC 5280, section 4.1.
        let mut parts = split_sequence(certificate);
        let mut signed_fields = split_sequence(&parts[0]);
        signed_fields[3].clone_from(&self.name);
        parts[0] = join_sequence(&signed_fields);
        let signature = self.issuer.key().sign(&parts[0])?;
        parts[2] =
            yasna::construct_der(|it| it.write_bitvec_bytes(&signature, 8 * signature.len()));
        Ok(join_sequence(&parts))
    }
}

fn split_sequence(der: &[u8]) -> Vec<Vec<u8>> {
    let parts = yasna::parse_der(der, |reader| reader.collect_sequence_of(|it| it.read_der()));
    parts.expect("a new certificate is well formed")
}

fn join_sequence(parts: &[Vec<u8>]) -> Vec<u8> {
    yasna::construct_der(|writer| {
        writer.write_sequence(|writer| parts.iter().for_each(|it| writer.next().write_der(it)))
    })
}

fn parameters(
    name: &str,
    hosts: &[String],
    valid: Validity,
) -> Result<CertificateParams, IssueError> {
    let mut params = CertificateParams::new(hosts)?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params.not_before = valid.start.into();
    params.not_after = valid.end.into();
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.use_authority_key_identifier_extension = true;
    Ok(params)
}
