//! Reads existing certificates, each with its own PEM text so that it can be written again.

use std::net::IpAddr;
use std::path::Path;
use std::time::SystemTime;

use crate::config::limits::CERTIFICATE_WARNING_DAYS;
use crate::config::times;
use crate::transport::tls::{CertificateInfo, TlsError, pem};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use x509_parser::extensions::GeneralName;

const BEGIN: &str = "-----BEGIN CERTIFICATE-----";
const END: &str = "-----END CERTIFICATE-----\n";

#[derive(Clone)]
pub struct Certificate {
    pub pem: String,
    pub der: CertificateDer<'static>,
    pub info: CertificateInfo,
    /// Its host names and IP addresses.
    pub hosts: Vec<String>,
    subject: Vec<u8>,
    issuer: Vec<u8>,
}

impl Certificate {
    /// The certificates in a file, in order. There is at least one.
    pub fn read_all(file: &Path) -> Result<Vec<Certificate>, TlsError> {
        pem::certificates(file)?; // for its description of a damaged file
        let text = pem::text(file)?;
        let sections = text.split_inclusive(END).filter_map(|it| Some(&it[it.rfind(BEGIN)?..]));
        let all: Option<Vec<Certificate>> = sections.map(Certificate::parse).collect();
        all.filter(|all| !all.is_empty())
            .ok_or_else(|| TlsError::new(file, "a certificate in it is malformed"))
    }

    pub fn parse(pem: &str) -> Option<Certificate> {
        let der = CertificateDer::from_pem_slice(pem.as_bytes()).ok()?;
        let (_, parsed) = x509_parser::parse_x509_certificate(&der).ok()?;
        let names = parsed.subject_alternative_name().ok()?;
        let hosts = names.iter().flat_map(|it| &it.value.general_names).filter_map(host).collect();
        let [subject, issuer] = [parsed.subject(), parsed.issuer()].map(|it| it.as_raw().to_vec());
        let info = CertificateInfo::parse(&der)?;
        Some(Certificate { pem: pem.to_owned(), info, hosts, subject, issuer, der })
    }

    /// Compares names, and does not check the signature.
    pub fn is_issued_by(&self, authority: &Certificate) -> bool {
        self.issuer == authority.subject
    }

    pub fn has_expired(&self) -> bool {
        self.info.not_after < SystemTime::now()
    }

    pub fn expires_soon(&self) -> bool {
        let left = self.info.not_after.duration_since(SystemTime::now());
        left.is_ok_and(|left| left.as_secs() / 86_400 < CERTIFICATE_WARNING_DAYS)
    }

    /// For example `expires 2031-05-04T10:00:00Z`.
    pub fn expiry(&self) -> String {
        let date = times::format_seconds(self.info.not_after);
        match self.info.not_after.duration_since(SystemTime::now()) {
            Err(_) => format!("expired {date}"),
            Ok(_) if self.expires_soon() => format!("expires SOON, {date}"),
            Ok(_) => format!("expires {date}"),
        }
    }
}

fn host(name: &GeneralName<'_>) -> Option<String> {
    match name {
        GeneralName::DNSName(name) => super::layout::parse_host(name).ok(),
        GeneralName::IPAddress(bytes) => {
            let v4 = <[u8; 4]>::try_from(*bytes).map(IpAddr::from);
            let ip = v4.or_else(|_| <[u8; 16]>::try_from(*bytes).map(IpAddr::from));
            ip.ok().map(|ip| ip.to_string())
        }
        _ => None,
    }
}
