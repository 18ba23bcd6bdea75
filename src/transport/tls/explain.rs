//! TLS errors in plain words.

use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use rustls::pki_types::UnixTime;
use rustls::{AlertDescription, CertificateError, Error, InvalidMessage, OtherError};

use crate::config::times;

/// Why a file of certificates or keys cannot be used. The message is one line.
#[derive(Debug, thiserror::Error)]
#[error("{}: {problem}", file.display())]
pub struct TlsError {
    /// The file.
    pub file: PathBuf,
    /// What is wrong with it.
    pub problem: String,
}

impl TlsError {
    /// A problem with this file.
    pub fn new(file: &Path, problem: impl Into<String>) -> TlsError {
        TlsError { file: file.to_owned(), problem: problem.into() }
    }
}

/// Why a handshake or a connection has failed. "The certificate" is the one that was checked here.
pub fn explain(error: &Error) -> String {
    match error {
        Error::InvalidCertificate(error) => format!("the certificate {}", certificate(error)),
        Error::NoCertificatesPresented => "no certificate was presented".to_owned(),
        Error::AlertReceived(description) => alert(*description),
        Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
            "the other side sent plain text, not TLS".to_owned()
        }
        Error::PeerIncompatible(why) => {
            format!("no TLS version or algorithm in common ({why:?}); TLS 1.2 or 1.3 is needed")
        }
        other => other.to_string(),
    }
}

fn certificate(error: &CertificateError) -> String {
    use CertificateError as Bad;
    match error {
        Bad::ExpiredContext { not_after, .. } => format!("expired at {}", date(*not_after)),
        Bad::Expired => "has expired".to_owned(),
        Bad::NotValidYetContext { time, not_before } => {
            format!("is not valid before {}, and it is {} here", date(*not_before), date(*time))
        }
        Bad::UnknownIssuer | Bad::BadSignature => {
            "is from an unknown issuer: no trusted CA has signed it".to_owned()
        }
        Bad::NotValidForNameContext { expected, presented } => {
            let presented: String = presented.join(", ").chars().take(256).collect();
            let presented = presented.replace('"', "");
            format!("is not for the host {}, but for {presented:?}", expected.to_str())
        }
        Bad::InvalidPurposeContext { required, .. } => {
            format!("lacks the extended key usage for {required}")
        }
        Bad::BadEncoding => "is malformed".to_owned(),
        Bad::Other(OtherError(why)) => match why.to_string().as_str() {
            "CaUsedAsEndEntity" => "is a CA's (CA:TRUE); use one that a CA has signed".to_owned(),
            "UnsupportedCertVersion" => "is not X.509 version 3: it has no extensions".to_owned(),
            why if why.contains(' ') => why.to_owned(),
            name => format!("is not acceptable: {name}"),
        },
        other => format!("is not acceptable: {other}"),
    }
}

fn alert(description: AlertDescription) -> String {
    use AlertDescription as Alert;
    let why = match description {
        Alert::CertificateRequired => return "the other side requires a certificate".to_owned(),
        Alert::CertificateExpired => "it has expired, or is not valid yet",
        Alert::UnknownCA | Alert::DecryptError => "it is from an unknown issuer there",
        Alert::BadCertificate | Alert::CertificateUnknown | Alert::AccessDenied => {
            "it has the wrong name, or is not trusted there"
        }
        Alert::UnsupportedCertificate => "it has the wrong extended key usage",
        other => return format!("the other side ended TLS with the alert {other:?}"),
    };
    format!("the other side refused our certificate: {why}")
}

fn date(time: UnixTime) -> String {
    times::format_seconds(UNIX_EPOCH + Duration::from_secs(time.as_secs()))
}
