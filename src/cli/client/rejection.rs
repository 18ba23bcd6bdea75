//! Why a server that can be reached does not serve this client, and what to do about it.

use std::io;

use rustls::CertificateError;

use super::Login;

/// How much of a server's reply a message shows.
const EXCERPT_CHARS_MAX: usize = 200;

pub(super) const NO_TLS: &str = "does not use TLS";

/// The start of a TLS alert record.
const ALERT: [u8; 2] = [21, 3];

/// What a tool connects to. The options for the cluster and for a Redis have different names, and
/// the advice in an error message must use the right ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Remote {
    #[default]
    Cluster,
    /// The Redis that `import` reads.
    Source,
    /// The Redis that `export` writes.
    Target,
}

impl Remote {
    /// The full name of an option, such as `--source-cacert` for `cacert`.
    pub(crate) fn option(self, name: &str) -> String {
        match self {
            Remote::Cluster => format!("--{name}"),
            Remote::Source => format!("--source-{name}"),
            Remote::Target => format!("--target-{name}"),
        }
    }

    pub(crate) fn client_certificate_advice(self) -> String {
        format!("see {} and {}", self.option("cert"), self.option("key"))
    }

    /// What to do about a server's certificate that was refused.
    fn certificate_advice(self, error: &CertificateError) -> String {
        use CertificateError::{BadSignature, NotValidForNameContext, UnknownIssuer};
        let is_cluster = self == Remote::Cluster;
        match error {
            UnknownIssuer | BadSignature => {
                let whose = if is_cluster { "the cluster's" } else { "its" };
                format!("; give {whose} CA with {}", self.option("cacert"))
            }
            NotValidForNameContext { presented, .. } if presented.is_empty() && !is_cluster => {
                format!("; it names no host, so use {}", self.option("any-hostname"))
            }
            NotValidForNameContext { .. } => {
                format!("; connect to one of those, or name one with {}", self.option("sni"))
            }
            _ if is_cluster => String::new(),
            _ => format!("; to connect without checking it, use {}", self.option("insecure")),
        }
    }
}

/// A server has turned this client away. Any read can find that out, so the value is carried inside
/// an [`io::Error`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    /// TLS or authentication failed, or the user lacks a right. A retry would fail too.
    #[error("{0}")]
    Denied(String),
    /// The server replied to AUTH with this error, such as LOADING. A retry may succeed.
    #[error("refused: {0}")]
    Refused(String),
}

impl Rejection {
    pub fn of(error: &io::Error) -> Option<&Rejection> {
        error.get_ref()?.downcast_ref()
    }

    pub fn is_denial(error: &io::Error) -> bool {
        matches!(Rejection::of(error), Some(Rejection::Denied(_)))
    }

    /// Recognizes an error reply that is a denial. `error` is the reply without its leading `-`.
    pub fn in_reply(error: &[u8]) -> Option<Rejection> {
        let code = error.split(|byte| *byte == b' ').next()?;
        let text = match code {
            b"NOAUTH" => {
                "needs a password (NOAUTH): use --password-file or RAFT_PASSWORD".to_owned()
            }
            b"NOPERM" => format!("denied the request: {}", excerpt(error)),
            b"ERR" if error.windows(3).any(|word| word == b"TLS") => {
                return Some(needs_tls(Remote::Cluster));
            }
            _ => return None,
        };
        Some(Rejection::Denied(text))
    }

    /// Recognizes a server that has answered a plain connection with a TLS alert.
    pub(super) fn in_first_bytes(bytes: &[u8], remote: Remote) -> Option<Rejection> {
        bytes.starts_with(&ALERT).then(|| needs_tls(remote))
    }

    pub(super) fn of_auth(error: &[u8], login: &Login) -> Rejection {
        if error.starts_with(b"WRONGPASS") {
            let Login { user, source, .. } = login;
            return Rejection::Denied(format!(
                "does not accept the user {user:?} with the password from {source} (WRONGPASS)"
            ));
        }
        Rejection::in_reply(error).unwrap_or_else(|| Rejection::Refused(excerpt(error)))
    }

    pub(super) fn of_handshake(error: &rustls::Error, remote: Remote) -> Rejection {
        use rustls::AlertDescription::HandshakeFailure;
        use rustls::Error::{AlertReceived, InvalidCertificate, InvalidMessage};
        let advice = match error {
            InvalidMessage(_) => {
                let advice = match remote {
                    Remote::Cluster => "leave out --tls and --cacert",
                    Remote::Source | Remote::Target => "use redis:// instead of rediss://",
                };
                return Rejection::Denied(format!("{NO_TLS}: {advice}, or check the port"));
            }
            InvalidCertificate(error) => remote.certificate_advice(error),
            // This is how OpenSSL refuses a client without a certificate in TLS 1.2.
            AlertReceived(HandshakeFailure) if remote != Remote::Cluster => {
                format!("; if it requires a certificate, {}", remote.client_certificate_advice())
            }
            _ => String::new(),
        };
        Rejection::of_tls(&crate::transport::tls::explain(error), &advice, remote)
    }

    /// In TLS 1.3, a client learns only after its handshake that its certificate was refused.
    pub(super) fn of_tls(why: &str, advice: &str, remote: Remote) -> Rejection {
        let mut text = format!("failed the TLS handshake: {why}{advice}");
        if why.starts_with("the other side") && why.contains("certificate") {
            text += &format!("; {}", remote.client_certificate_advice());
        }
        Rejection::Denied(text)
    }
}

impl From<Rejection> for io::Error {
    fn from(rejection: Rejection) -> io::Error {
        io::Error::other(rejection)
    }
}

fn needs_tls(remote: Remote) -> Rejection {
    let advice = match remote {
        Remote::Cluster => "give the cluster's CA with --cacert",
        Remote::Source | Remote::Target => "use rediss:// instead of redis://",
    };
    Rejection::Denied(format!("accepts only TLS: {advice}"))
}

/// The error for a reply that no raft-server sends.
pub(super) fn not_a_server(reply: &[u8]) -> io::Error {
    io::Error::other(format!("is not a raft-server: it replied {:?}", excerpt(reply)))
}

/// The start of a reply, without control characters, which a terminal would act on.
pub(super) fn excerpt(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes);
    text.chars().filter(|it| !it.is_control()).take(EXCERPT_CHARS_MAX).collect()
}
