//! Who may read the status and the metrics: whoever could send STATUS or INFO to the client port.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};

use super::{Request, Response};
use crate::config::{ServerConfig, TlsMode};
use crate::kv::users::DEFAULT_USER;
use crate::node::client::LoginVerdict;
use crate::node::context::Node;
use crate::protocol::acl::Rights;

/// How long a request waits for its password to be checked.
const HTTP_LOGIN_MS_MAX: u64 = 10_000;

/// What the connection shows about a client.
#[derive(Clone, Copy)]
pub struct Caller {
    pub address: SocketAddr,
    /// The connection comes from this host.
    pub is_local: bool,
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
    pub fn of(config: &ServerConfig) -> Policy {
        let needs_certificate = config.tls.as_ref().is_some_and(|tls| tls.client_certificates);
        Policy { needs_tls: config.client_tls() == TlsMode::Required, needs_certificate }
    }

    pub fn lacks_tls(self, caller: Caller) -> bool {
        self.needs_tls && !caller.is_encrypted
    }

    pub fn check(self, caller: Caller) -> Result<(), Response> {
        if self.lacks_tls(caller) {
            return Err(Response::text(403, "this path needs TLS: use https://"));
        }
        if self.needs_certificate && !caller.has_certificate {
            return Err(Response::text(403, "this path needs a client certificate"));
        }
        Ok(())
    }
}

/// The user and the password of HTTP Basic.
pub struct Credentials {
    pub user: Vec<u8>,
    pub password: Vec<u8>,
}

impl Credentials {
    /// An empty name stands for `default`, as in a `redis://:password@host` URL.
    pub fn of(request: &Request) -> Option<Credentials> {
        let (scheme, encoded) = request.field("Authorization")?.split_once(' ')?;
        let is_basic = scheme.eq_ignore_ascii_case("Basic");
        let decoded = BASE64_STANDARD.decode(encoded.trim()).ok().filter(|_| is_basic)?;
        let colon = decoded.iter().position(|byte| *byte == b':')?;
        let user = if colon == 0 { DEFAULT_USER } else { &decoded[..colon] };
        Some(Credentials { user: user.to_vec(), password: decoded[colon + 1..].to_vec() })
    }

    /// Has them checked like those of an AUTH, and returns the user's rights.
    pub fn check(&self, node: &Node, caller: Caller) -> Result<Arc<Rights>, Response> {
        let timeout = Duration::from_millis(HTTP_LOGIN_MS_MAX);
        match node.auth.check_login(caller.address, &self.user, &self.password, timeout) {
            Some(LoginVerdict::Accepted { rights, .. }) => Ok(rights),
            Some(LoginVerdict::Wrong { .. }) => {
                Err(unauthorized("the password is wrong, or the user is off or does not exist"))
            }
            _ => {
                Err(Response::text(503, "too many passwords are waiting to be checked; try again"))
            }
        }
    }
}

/// Checks the request's user and password, and that user's rights. Nothing is remembered between
/// requests, so a change of the users is in force at once.
pub(super) fn check_user(node: &Node, request: &Request, caller: Caller) -> Result<(), Response> {
    let accounts = node.auth.directory.current();
    if accounts.anonymous_rights().is_some_and(|rights| rights.may_monitor()) {
        return Ok(());
    }
    let credentials = Credentials::of(request).ok_or_else(no_credentials)?;
    check_may_monitor(&*credentials.check(node, caller)?)
}

pub fn check_may_monitor(rights: &Rights) -> Result<(), Response> {
    match rights.may_monitor() {
        true => Ok(()),
        false => Err(Response::text(403, "this user may run neither STATUS nor INFO")),
    }
}

pub fn no_credentials() -> Response {
    unauthorized("this path needs a user and a password (HTTP Basic)")
}

fn unauthorized(text: &str) -> Response {
    let challenge = "Basic realm=\"raft-server\", charset=\"UTF-8\"";
    Response::text(401, text).with_field("WWW-Authenticate", challenge)
}
