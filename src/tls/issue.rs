//! A small certificate authority, for `raft-server certs`. Its keys are ECDSA P-256.

use std::ops::Range;
use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, Error, ExtendedKeyUsagePurpose,
    IsCa, Issuer, KeyPair, KeyUsagePurpose, SanType,
};

use super::PeerName;

/// A certificate is valid from this long before it is issued, for hosts whose clocks are behind.
const CLOCK_SKEW: Duration = Duration::from_secs(3600);

/// When a certificate is valid.
pub type Validity = Range<SystemTime>;

/// From now on, for this many days.
pub fn days(days: u16) -> Validity {
    let now = SystemTime::now();
    now - CLOCK_SKEW..now + Duration::from_secs(u64::from(days) * 86_400)
}

/// A certificate and its private key, in PEM form.
#[derive(Clone)]
#[non_exhaustive]
pub struct Issued {
    /// The certificate.
    pub certificate: String,
    /// The private key.
    pub key: String,
}

/// A CA, with its private key.
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    own: Issued,
}

impl Authority {
    /// Creates a CA.
    pub fn new(cluster: &str, validity: Validity) -> Result<Authority, Error> {
        // The old and the new CA of a rotation must differ in name.
        let name = format!("{cluster:.40} CA {:08x}", fastrand::u32(..));
        let mut params = parameters(&name, &[], validity)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = KeyPair::generate()?;
        let own = Issued { certificate: params.self_signed(&key)?.pem(), key: key.serialize_pem() };
        Ok(Authority { issuer: Issuer::new(params, key), own })
    }

    /// An existing CA, from its certificate and its key in PKCS#8 form.
    pub fn from_pem(certificate: &str, key: &str) -> Result<Authority, Error> {
        let issuer = Issuer::from_ca_cert_pem(certificate, KeyPair::from_pem(key)?)?;
        let own = Issued { certificate: certificate.to_owned(), key: key.to_owned() };
        Ok(Authority { issuer, own })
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
    ) -> Result<Issued, Error> {
        use ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
        let subject = format!("{:.40} server {}", name.cluster, name.server);
        let mut params = parameters(&subject, hosts, validity)?;
        params.subject_alt_names.push(SanType::URI(name.to_string().try_into()?));
        params.extended_key_usages = vec![ServerAuth, ClientAuth];
        self.sign(&params)
    }

    /// Issues a client's certificate. It has no [`PeerName`], so it cannot speak for a server.
    pub fn issue_client(&self, name: &str, validity: Validity) -> Result<Issued, Error> {
        let mut params = parameters(name, &[], validity)?;
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        self.sign(&params)
    }

    fn sign(&self, params: &CertificateParams) -> Result<Issued, Error> {
        let key = KeyPair::generate()?;
        let certificate = params.signed_by(&key, &self.issuer)?.pem();
        Ok(Issued { certificate, key: key.serialize_pem() })
    }
}

fn parameters(name: &str, hosts: &[String], valid: Validity) -> Result<CertificateParams, Error> {
    let mut params = CertificateParams::new(hosts)?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    (params.not_before, params.not_after) = (valid.start.into(), valid.end.into());
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.use_authority_key_identifier_extension = true;
    Ok(params)
}
