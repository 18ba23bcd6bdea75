//! Converts a binary file of certificates or keys to PEM, so that only one form needs reading.
//!
//! PEM is DER in Base64, under a label that says what it is. A binary file has no label, so the
//! label is inferred from the structure.

use base64::prelude::{BASE64_STANDARD, Engine};
use rustls::pki_types::PrivateKeyDer;
use x509_parser::prelude::{FromDer, SubjectPublicKeyInfo, X509CertificationRequest};
use x509_parser::{asn1_rs, parse_x509_certificate};

const SEQUENCE: u8 = 0x30;
const INTEGER: u8 = 0x02;
const OBJECT_ID: u8 = 0x06;

/// 1.2.840.113549.1, below which the PKCS standards have their numbers.
const PKCS: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01";

const JAVA_KEYSTORE: &[u8] = b"\xfe\xed\xfe\xed";

/// Whether a file that is not PEM should be converted by [`to_pem`]. The first byte is not enough,
/// because text can begin like DER.
pub(super) fn is_binary(bytes: &[u8]) -> bool {
    bytes.starts_with(JAVA_KEYSTORE) || bytes.first() == Some(&SEQUENCE) && !bytes.is_ascii()
}

/// One section for each of the objects in the file.
pub(super) fn to_pem(mut bytes: &[u8]) -> Result<String, &'static str> {
    if bytes.starts_with(JAVA_KEYSTORE) {
        return Err("it is a Java keystore; export its certificate and key in PEM form");
    }
    let mut text = String::new();
    while !bytes.is_empty() {
        let (rest, object) =
            asn1_rs::Any::from_der(bytes).map_err(|_| "its DER is damaged or cut off")?;
        let der = &bytes[..bytes.len() - rest.len()];
        let label = label(der, object.data).ok_or("it is binary, but no certificate or key")?;
        text += &format!("-----BEGIN {label}-----\n");
        // 48 bytes make a line of 64 characters.
        text.extend(der.chunks(48).map(|line| BASE64_STANDARD.encode(line) + "\n"));
        text += &format!("-----END {label}-----\n");
        bytes = rest.trim_ascii_start();
    }
    Ok(text)
}

/// `fields` is `der` without its outermost tag and length.
fn label(der: &[u8], fields: &[u8]) -> Option<&'static str> {
    let standard = |field: &[u8]| match field {
        [OBJECT_ID, _, id @ ..] => id.strip_prefix(PKCS)?.first().copied(),
        _ => None,
    };
    let first = asn1_rs::Any::from_der(fields).ok()?.1.data;
    Some(match PrivateKeyDer::try_from(der) {
        _ if parse_x509_certificate(der).is_ok() => "CERTIFICATE",
        _ if fields.starts_with(&[INTEGER, 1, 3]) => "PKCS12",
        _ if standard(fields) == Some(7) => "BINARY PKCS7",
        // It begins with the scheme of its encryption.
        _ if matches!(standard(first), Some(5 | 12)) => "ENCRYPTED PRIVATE KEY",
        Ok(PrivateKeyDer::Pkcs1(_)) => "RSA PRIVATE KEY",
        Ok(PrivateKeyDer::Sec1(_)) => "EC PRIVATE KEY",
        Ok(_) => "PRIVATE KEY",
        Err(_) if X509CertificationRequest::from_der(der).is_ok() => "CERTIFICATE REQUEST",
        Err(_) if SubjectPublicKeyInfo::from_der(der).is_ok() => "PUBLIC KEY",
        Err(_) => return None,
    })
}
