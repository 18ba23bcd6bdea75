//! Who may read the status and the metrics: whoever could send STATUS or INFO to the client port.

use std::net::SocketAddr;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};

use super::{Request, Response};
use crate::config::{Effective, TlsMode};
use crate::kv::users::DEFAULT_USER;
use crate::limits::HTTP_LOGIN_MS_MAX;
use crate::node::client::LoginVerdict;
use crate::node::context::Node;

/// What the connection shows about a client.
#[derive(Clone, Copy)]
pub struct Caller {
    pub address: SocketAddr,
    pub is_encrypted: bool,
    /// It has presented a certificate from a trusted CA.
    pub has_certificate: bool,
}

/// What the client port demands of a connection.
#[derive(Clone, Copy)]
pub struct Policy {
    needs_tls: bool,
    needs_certificate: bool,
}

impl Policy {
    pub fn of(config: &Effective) -> Policy {
        let needs_certificate = config.tls.as_ref().is_some_and(|tls| tls.client_certificates);
        Policy { needs_tls: config.client_tls() == TlsMode::Required, needs_certificate }
    }

    pub(super) fn check(self, caller: Caller) -> Result<(), Response> {
        if self.needs_tls && !caller.is_encrypted {
            return Err(Response::text(403, "this path needs TLS: use https://"));
        }
        if self.needs_certificate && !caller.has_certificate {
            return Err(Response::text(403, "this path needs a client certificate"));
        }
        Ok(())
    }
}

/// Checks the request's user and password, and that user's rights. Nothing is remembered between
/// requests, so a change of the users is in force at once.
pub(super) fn check_user(node: &Node, request: &Request, caller: Caller) -> Result<(), Response> {
    let accounts = node.auth.directory.current();
    if accounts.anonymous_rights().is_some_and(|rights| rights.may_monitor()) {
        return Ok(());
    }
    let credentials = request.field("Authorization").and_then(decode_basic);
    let Some((user, password)) = credentials.as_deref().and_then(split_credentials) else {
        return Err(unauthorized("this path needs a user and a password (HTTP Basic)"));
    };
    let timeout = Duration::from_millis(HTTP_LOGIN_MS_MAX);
    match node.clients.own_logins().check(&node.auth, caller.address, (user, password), timeout) {
        Some(LoginVerdict::Accepted { rights, .. }) if rights.may_monitor() => Ok(()),
        Some(LoginVerdict::Accepted { .. }) => {
            Err(Response::text(403, "this user may run neither STATUS nor INFO"))
        }
        Some(LoginVerdict::Wrong { .. }) => {
            Err(unauthorized("the password is wrong, or the user is off or does not exist"))
        }
        _ => Err(Response::text(503, "too many passwords are waiting to be checked; try again")),
    }
}

fn decode_basic(field: &str) -> Option<Vec<u8>> {
    let (scheme, encoded) = field.split_once(' ')?;
    BASE64_STANDARD.decode(encoded.trim()).ok().filter(|_| scheme.eq_ignore_ascii_case("Basic"))
}

/// An empty name stands for `default`, as in a `redis://:password@host` URL.
fn split_credentials(credentials: &[u8]) -> Option<(&[u8], &[u8])> {
    let colon = credentials.iter().position(|byte| *byte == b':')?;
    let user = if colon == 0 { DEFAULT_USER } else { &credentials[..colon] };
    Some((user, &credentials[colon + 1..]))
}

fn unauthorized(text: &str) -> Response {
    let challenge = "Basic realm=\"raft-server\", charset=\"UTF-8\"";
    Response::text(401, text).with_field("WWW-Authenticate", challenge)
}
