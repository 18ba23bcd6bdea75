//! Reads certificates and keys from files.
//!
//! A file is first brought into plain PEM form, whether it is DER or has been through an editor.
//! If it then lacks what is wanted, the error says what it holds instead. No error quotes a file.

use std::path::Path;

use rustls::RootCertStore;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::{TlsError, der, explain};
use crate::config::limits::PEM_FILE_BYTES_MAX;
use crate::config::small_file;

const BEGIN: &str = "-----BEGIN ";
const END: &str = "-----END ";
const DASHES: &str = "-----";

const DAMAGED: &str = "a PEM section in it is damaged or cut off";

/// A text by which a file's contents can be recognized, and their description. The first match
/// counts.
const CONTENTS: [(&str, &str); 12] = [
    ("BEGIN PKCS12", "a PKCS#12 bundle (.p12, .pfx); convert that with `openssl pkcs12 -nodes`"),
    ("BEGIN PKCS7", "a PKCS#7 bundle (.p7b); convert that with `openssl pkcs7 -print_certs`"),
    ("BINARY PKCS7", "a PKCS#7 bundle; convert that with `openssl pkcs7 -print_certs -inform der`"),
    ("BEGIN TRUSTED CERTIFICATE", "OpenSSL's trust settings; remove them with `openssl x509`"),
    ("CERTIFICATE REQUEST-----", "a certificate request, which a CA has yet to sign"),
    ("BEGIN OPENSSH", "an SSH key"),
    ("BEGIN DSA", "a DSA key, which is not supported"),
    ("PRIVATE KEY-----", "a private key"),
    ("BEGIN CERTIFICATE-----", "a certificate"),
    ("PUBLIC KEY-----", "a public key"),
    ("BEGIN X509 CRL", "a revocation list"),
    // The Base64 form of the dashes and BEGIN, as `kubectl get secret` shows it.
    ("LS0tLS1CRUdJTi", "PEM that is encoded once more; decode that with `base64 -d`"),
];

/// The certificates in a file, in order. There is at least one.
pub fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let text = text(file)?;
    let wanted = "certificate in PEM form (BEGIN CERTIFICATE)";
    match CertificateDer::pem_slice_iter(text.as_bytes()).collect::<Result<Vec<_>, _>>() {
        Ok(certificates) if !certificates.is_empty() => Ok(certificates),
        Ok(_) => Err(TlsError::new(file, lacks(&text, wanted))),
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

/// The first private key in a file. The error never quotes the file.
pub fn key(file: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    let text = text(file)?;
    let wanted = "private key in PEM form (BEGIN PRIVATE KEY)";
    PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(|error| {
        match (passphrase(&text), error) {
            (Some(problem), _) => TlsError::new(file, problem),
            (None, pem::Error::NoItemsFound) => TlsError::new(file, lacks(&text, wanted)),
            (None, _) => TlsError::new(file, DAMAGED),
        }
    })
}

fn passphrase(text: &str) -> Option<&'static str> {
    let is_encrypted = text.contains("BEGIN ENCRYPTED") || text.contains(",ENCRYPTED");
    is_encrypted.then_some("the key is protected by a passphrase; remove that with `openssl pkey`")
}

fn lacks(text: &str, wanted: &str) -> String {
    match CONTENTS.iter().find(|(mark, _)| text.contains(mark)) {
        _ if text.is_empty() => "it is empty".to_owned(),
        _ if text.contains("BEGIN ") && !text.lines().any(|line| line.starts_with(BEGIN)) => {
            format!("it has no {wanted}: its BEGIN line must start with five plain dashes")
        }
        Some((_, contents)) => format!("it has no {wanted}, but {contents}"),
        None => format!("it has no {wanted} or in DER form"),
    }
}

/// A file in PEM form, without the byte order marks and indentation that editors add.
pub fn text(file: &Path) -> Result<String, TlsError> {
    let bytes = small_file::read(file, PEM_FILE_BYTES_MAX + 1)
        .map_err(|cause| TlsError::new(file, format!("cannot read it: {cause}")))?;
    if bytes.len() as u64 > PEM_FILE_BYTES_MAX {
        return Err(TlsError::new(file, format!("it is longer than {PEM_FILE_BYTES_MAX} bytes")));
    }
    // PEM is ASCII, so dropping the other bytes also decodes UTF-16.
    let ascii = bytes.iter().filter(|byte| (1..0x80).contains(*byte));
    let text: String = ascii.map(|byte| char::from(*byte)).collect();
    if !text.contains(BEGIN) && der::is_binary(&bytes) {
        return der::to_pem(&bytes).map_err(|problem| TlsError::new(file, problem));
    }
    // `cat` joins two sections on one line if the first file has no final newline.
    let text = text.replace("----------", "-----\n-----");
    let lines = text.split(['\r', '\n']).map(str::trim).filter(|line| !line.is_empty());
    Ok(lines.map(|line| unfold(line).unwrap_or_else(|| format!("{line}\n"))).collect())
}

/// Restores sections whose line breaks have become spaces or `\n`, as in a variable or in JSON.
fn unfold(line: &str) -> Option<String> {
    let line = line.trim_matches(['"', '\'']);
    if !line.starts_with(BEGIN) || !line.contains(END) {
        return None;
    }
    let line = line.replace("\\r", " ").replace("\\n", " ");
    // Every second piece is between two runs of dashes.
    let pieces = line.split(DASHES).enumerate().map(|(number, piece)| match number % 2 {
        1 => format!("{DASHES}{piece}{DASHES}\n"),
        _ => piece.split_whitespace().flat_map(|word| [word, "\n"]).collect(),
    });
    Some(pieces.collect())
}
