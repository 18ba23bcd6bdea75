//! Reads certificates and keys from PEM files. No error quotes a file, which may hold a key.

use std::path::Path;

use rustls::RootCertStore;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::{TlsError, explain};
use crate::config::limits::PEM_FILE_BYTES_MAX;
use crate::config::{small_file, text};

const DAMAGED: &str = "a PEM section in it is damaged, cut off, or without its line breaks";

const HOW_TO_CONVERT: &str = "PEM is UTF-8 text with a line that starts with -----BEGIN; convert \
    DER with `openssl x509 -inform der` or `openssl pkey -inform der`, and PKCS#12 with `openssl \
    pkcs12 -nodes`";

/// The certificates in a file, in order. There is at least one.
pub fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let text = text(file)?;
    match CertificateDer::pem_slice_iter(text.as_bytes()).collect::<Result<Vec<_>, _>>() {
        Ok(certificates) if !certificates.is_empty() => Ok(certificates),
        Ok(_) => Err(lacks(file, "certificate")),
        Err(_) => Err(TlsError::new(file, passphrase(&text).unwrap_or(DAMAGED))),
    }
}

/// The certificates in a file, as CAs to trust.
pub fn authorities(file: &Path) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates(file)? {
        roots.add(certificate).map_err(|error| TlsError::new(file, explain(&error)))?;
    }
    Ok(roots)
}

/// The first private key in a file.
pub fn key(file: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    let text = text(file)?;
    PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(|error| {
        match (passphrase(&text), error) {
            (Some(problem), _) => TlsError::new(file, problem),
            (None, pem::Error::NoItemsFound) => lacks(file, "private key"),
            (None, _) => TlsError::new(file, DAMAGED),
        }
    })
}

fn passphrase(text: &str) -> Option<&'static str> {
    let is_encrypted = text.contains("BEGIN ENCRYPTED") || text.contains(",ENCRYPTED");
    is_encrypted.then_some("the key is protected by a passphrase; remove that with `openssl pkey`")
}

fn lacks(file: &Path, wanted: &str) -> TlsError {
    TlsError::new(file, format!("it has no {wanted} in PEM form. {HOW_TO_CONVERT}"))
}

/// The text of a file, with each BEGIN at the start of a line. The parser would skip any other
/// section in silence, and so drop a CA or a part of a chain.
pub fn text(file: &Path) -> Result<String, TlsError> {
    let bytes = small_file::read(file, PEM_FILE_BYTES_MAX + 1)
        .map_err(|cause| TlsError::new(file, format!("cannot read it: {cause}")))?;
    if bytes.len() as u64 > PEM_FILE_BYTES_MAX {
        return Err(TlsError::new(file, format!("it is longer than {PEM_FILE_BYTES_MAX} bytes")));
    }
    let text = text::decode(&bytes);
    if text.is_empty() {
        return Err(TlsError::new(file, "it is empty"));
    }
    if text.contains('\0') {
        let problem = format!("it is binary, or in another encoding. {HOW_TO_CONVERT}");
        return Err(TlsError::new(file, problem));
    }
    // `cat` keeps each file's byte order mark, and adds no newline between two files.
    let text = text.replace('\u{feff}', "").replace("----------", "-----\n-----");
    Ok(text.lines().flat_map(|line| [line.trim(), "\n"]).collect())
}
