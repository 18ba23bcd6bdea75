//! Reads certificates and keys from PEM files.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::{TlsError, explain};
use crate::limits::PEM_FILE_BYTES_MAX;

/// The certificates in a file, in order. There is at least one.
pub fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let text = text(file)?;
    match CertificateDer::pem_slice_iter(text.as_bytes()).collect::<Result<Vec<_>, _>>() {
        Ok(certificates) if !certificates.is_empty() => Ok(certificates),
        Ok(_) => Err(TlsError::new(file, "it has no certificate in PEM form (BEGIN CERTIFICATE)")),
        Err(_) => Err(TlsError::new(file, "a PEM section in it is damaged or cut off")),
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

/// The first private key in a file. The error never quotes the file.
pub fn key(file: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    let text = text(file)?;
    let problem = if text.contains("ENCRYPTED") {
        "the key is protected by a passphrase; remove that with `openssl pkey`"
    } else {
        "it has no complete private key in PEM form (BEGIN PRIVATE KEY)"
    };
    PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(|_| TlsError::new(file, problem))
}

/// The text of a PEM file, without the byte order marks and indentation that editors add.
pub fn text(file: &Path) -> Result<String, TlsError> {
    let mut bytes = Vec::new();
    File::open(file)
        .and_then(|opened| opened.take(PEM_FILE_BYTES_MAX + 1).read_to_end(&mut bytes))
        .map_err(|error| TlsError::new(file, format!("cannot read it: {error}")))?;
    if bytes.len() as u64 > PEM_FILE_BYTES_MAX {
        return Err(TlsError::new(file, format!("it is longer than {PEM_FILE_BYTES_MAX} bytes")));
    }
    // PEM is ASCII, so dropping the other bytes also decodes UTF-16.
    let ascii = bytes.into_iter().filter(|byte| (1..0x80).contains(byte)).map(char::from);
    // `cat` joins two sections on one line if the first file has no final newline.
    let text = ascii.collect::<String>().replace("----------", "-----\n-----");
    let lines = text.split(['\r', '\n']).map(str::trim).filter(|line| !line.is_empty());
    Ok(lines.flat_map(|line| [line, "\n"]).collect())
}
