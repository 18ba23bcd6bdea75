//! A CA's private key. `rcgen` reads only PKCS#8, but `openssl` also writes PKCS#1 and SEC1, so
//! `rustls` reads the key and signs with it.

use rcgen::{PublicKeyData, SignatureAlgorithm, SigningKey};
use rustls::SignatureScheme;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;
use rustls::sign::Signer;
use x509_parser::certificate::X509Certificate;

use super::IssueError;
use crate::transport::tls::provider;

/// The signature algorithm for each type of key, as `rustls` and as `rcgen` name it.
static ALGORITHMS: [(SignatureScheme, &SignatureAlgorithm); 4] = [
    (SignatureScheme::ECDSA_NISTP256_SHA256, &rcgen::PKCS_ECDSA_P256_SHA256),
    (SignatureScheme::ECDSA_NISTP384_SHA384, &rcgen::PKCS_ECDSA_P384_SHA384),
    (SignatureScheme::ED25519, &rcgen::PKCS_ED25519),
    (SignatureScheme::RSA_PKCS1_SHA256, &rcgen::PKCS_RSA_SHA256),
];

pub(super) struct CaKey {
    signer: Box<dyn Signer>,
    algorithm: &'static SignatureAlgorithm,
    public: Vec<u8>,
}

impl CaKey {
    /// Reads a key in PEM form, and checks that it is the key of this CA.
    pub fn new(pem: &str, certificate: &X509Certificate<'_>) -> Result<CaKey, IssueError> {
        let der = PrivateKeyDer::from_pem_slice(pem.as_bytes()).ok();
        let key = der.and_then(|der| provider().key_provider.load_private_key(der).ok());
        let key = key.ok_or(IssueError::UnsupportedKey)?;
        if key.public_key().is_none_or(|public| *public != *certificate.public_key().raw) {
            return Err(IssueError::OtherKey);
        }
        // Version 1 has no extensions. Verifiers accept it for a root.
        let is_authority = certificate.is_ca() || certificate.extensions().is_empty();
        let usage = certificate.key_usage().ok().flatten();
        if !is_authority || usage.is_some_and(|usage| !usage.value.key_cert_sign()) {
            return Err(IssueError::NotAuthority);
        }
        let mut usable = ALGORITHMS
            .iter()
            .filter_map(|(scheme, algorithm)| Some((key.choose_scheme(&[*scheme])?, *algorithm)));
        let (signer, algorithm) = usable.next().ok_or(IssueError::UnsupportedKey)?;
        let public = certificate.public_key().subject_public_key.data.to_vec();
        Ok(CaKey { signer, algorithm, public })
    }
}

impl PublicKeyData for CaKey {
    fn der_bytes(&self) -> &[u8] {
        &self.public
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        self.algorithm
    }
}

impl SigningKey for CaKey {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        self.signer.sign(message).map_err(|_| rcgen::Error::RingUnspecified)
    }
}
