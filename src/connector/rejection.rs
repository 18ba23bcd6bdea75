//! Why a server that can be reached does not serve this client, and what to do about it.

use std::io;

use super::Login;

/// How much of a server's reply a message shows.
const EXCERPT_CHARS_MAX: usize = 200;

/// The start of a TLS alert record.
const ALERT: [u8; 2] = [21, 3];

/// It travels inside an [`io::Error`], because any read can produce it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Rejection {
    /// TLS or authentication failed, or the user lacks a right. A retry would fail too.
    #[error("{0}")]
    Denied(String),
    /// The server replied to AUTH with this error, such as LOADING. A retry may succeed.
    #[error("refused: {0}")]
    Refused(String),
}

impl Rejection {
    /// The rejection inside `error`.
    pub fn of(error: &io::Error) -> Option<&Rejection> {
        error.get_ref()?.downcast_ref()
    }

    /// Whether `error` is a [`Rejection::Denied`].
    pub fn is_denial(error: &io::Error) -> bool {
        matches!(Rejection::of(error), Some(Rejection::Denied(_)))
    }

    /// The denial that this error reply, without its `-`, stands for.
    pub fn in_reply(error: &[u8]) -> Option<Rejection> {
        let code = error.split(|byte| *byte == b' ').next()?;
        let text = match code {
            b"NOAUTH" => {
                "needs a password (NOAUTH): use --password-file or RAFT_PASSWORD".to_owned()
            }
            b"NOPERM" => format!("denied the request: {}", excerpt(error)),
            b"ERR" if error.windows(3).any(|word| word == b"TLS") => return Some(needs_tls()),
            _ => return None,
        };
        Some(Rejection::Denied(text))
    }

    /// The denial if a server's first bytes on a plain connection are TLS.
    pub(super) fn in_first_bytes(bytes: &[u8]) -> Option<Rejection> {
        bytes.starts_with(&ALERT).then(needs_tls)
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

    pub(super) fn of_handshake(error: &rustls::Error) -> Rejection {
        use rustls::CertificateError::{BadSignature, NotValidForNameContext, UnknownIssuer};
        use rustls::Error::{InvalidCertificate, InvalidMessage};
        let advice = match error {
            InvalidMessage(_) => {
                let text = "does not use TLS: leave out --tls and --cacert, or check the port";
                return Rejection::Denied(text.to_owned());
            }
            InvalidCertificate(UnknownIssuer | BadSignature) => {
                "; give the cluster's CA with --cacert"
            }
            InvalidCertificate(NotValidForNameContext { .. }) => {
                "; connect to one of those, or name one with --sni"
            }
            _ => "",
        };
        Rejection::of_tls(&format!("{}{advice}", crate::tls::explain(error)))
    }

    /// In TLS 1.3, a client learns only after its handshake that its certificate was refused.
    pub(super) fn of_tls(why: &str) -> Rejection {
        let is_about_ours = why.starts_with("the other side") && why.contains("certificate");
        let advice = if is_about_ours { "; see --cert and --key" } else { "" };
        Rejection::Denied(format!("failed the TLS handshake: {why}{advice}"))
    }
}

impl From<Rejection> for io::Error {
    fn from(rejection: Rejection) -> io::Error {
        io::Error::other(rejection)
    }
}

fn needs_tls() -> Rejection {
    Rejection::Denied("accepts only TLS: give the cluster's CA with --cacert".to_owned())
}

/// Without control characters, which a terminal would act on.
pub(super) fn excerpt(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes);
    text.chars().filter(|it| !it.is_control()).take(EXCERPT_CHARS_MAX).collect()
}
