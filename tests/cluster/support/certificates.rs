//! A certificate authority for tests. It shares no code with `raft-server certs`, and it also
//! issues certificates that the servers must refuse.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, SanType,
};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// A certificate and its private key, both in PEM.
#[derive(Clone, Debug)]
pub struct Identity {
    pub certificate: String,
    pub key: String,
}

impl Identity {
    pub fn write(&self, certificate_file: &Path, key_file: &Path) {
        write_private(certificate_file, &self.certificate);
        write_private(key_file, &self.key);
    }
}

/// What a certificate says.
#[derive(Clone, Debug)]
pub struct Subject {
    pub common_name: String,
    /// Host names and IP addresses.
    pub hosts: Vec<String>,
    pub uris: Vec<String>,
    pub server_auth: bool,
    pub client_auth: bool,
    pub not_before: SystemTime,
    pub not_after: SystemTime,
}

impl Subject {
    /// A valid certificate for a client.
    pub fn client(name: &str) -> Subject {
        Subject {
            common_name: name.to_owned(),
            hosts: Vec::new(),
            uris: Vec::new(),
            server_auth: false,
            client_auth: true,
            not_before: SystemTime::now() - DAY,
            not_after: SystemTime::now() + 365 * DAY,
        }
    }

    /// A valid certificate for a server on loopback.
    pub fn server(cluster: &str, id: usize) -> Subject {
        Subject {
            hosts: vec!["localhost".to_owned(), "127.0.0.1".to_owned()],
            uris: vec![format!("raft://{cluster}/server/{id}")],
            server_auth: true,
            ..Subject::client(&format!("server {id}"))
        }
    }

    /// The same certificate, but it expired yesterday.
    pub fn expired(self) -> Subject {
        let now = SystemTime::now();
        Subject { not_before: now - 2 * DAY, not_after: now - DAY, ..self }
    }

    fn parameters(&self) -> CertificateParams {
        let date = |time: SystemTime| {
            rcgen::date_time_ymd(1970, 1, 1) + time.duration_since(UNIX_EPOCH).expect("after 1970")
        };
        let uri = |uri: &String| SanType::URI(uri.as_str().try_into().expect("an ASCII URI"));
        let mut parameters = CertificateParams::new(self.hosts.clone()).expect("valid host names");
        parameters.subject_alt_names.extend(self.uris.iter().map(uri));
        parameters.distinguished_name.push(DnType::CommonName, self.common_name.as_str());
        parameters.not_before = date(self.not_before);
        parameters.not_after = date(self.not_after);
        let usages = &mut parameters.extended_key_usages;
        usages.extend(self.server_auth.then_some(ExtendedKeyUsagePurpose::ServerAuth));
        usages.extend(self.client_auth.then_some(ExtendedKeyUsagePurpose::ClientAuth));
        parameters
    }
}

pub struct Authority {
    /// The CA's own certificate, in PEM.
    pub certificate: String,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    /// A new CA, with a name that no other one has.
    pub fn new() -> Authority {
        static NEXT: AtomicU64 = AtomicU64::new(1);
        let name = format!("test CA {}", NEXT.fetch_add(1, Ordering::Relaxed));
        let mut parameters = Subject { client_auth: false, ..Subject::client(&name) }.parameters();
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        let key = KeyPair::generate().expect("generate a key");
        let certificate = parameters.self_signed(&key).expect("sign the CA's certificate").pem();
        Authority { certificate, issuer: Issuer::new(parameters, key) }
    }

    pub fn issue(&self, subject: &Subject) -> Identity {
        let key = KeyPair::generate().expect("generate a key");
        let certificate = subject.parameters().signed_by(&key, &self.issuer).expect("sign");
        Identity { certificate: certificate.pem(), key: key.serialize_pem() }
    }
}

/// Replaces a file atomically. Only its owner can read it.
pub fn write_private(file: &Path, text: &str) {
    let directory = file.parent().expect("a file in a directory");
    fs::create_dir_all(directory).expect("a writable directory");
    let temporary = tempfile::NamedTempFile::new_in(directory).expect("a writable directory");
    fs::write(&temporary, text).expect("a writable file");
    fs::set_permissions(&temporary, fs::Permissions::from_mode(0o600)).expect("our own file");
    temporary.persist(file).expect("rename the file");
}
