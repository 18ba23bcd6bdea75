//! The user of a request below `/api/`.
//!
//! A page sends its password several times a second. The authenticator would make a linearizable
//! read each time, which adds heartbeats to the picture, and is slow just when the cluster is split
//! or paused. So a password that it has verified before is looked up in its cache, and compared
//! with the users in force on this server. Any other password goes to the authenticator.

use std::sync::Arc;
use std::thread;
use std::time::Instant;

use super::Call;
use crate::locks::Mutex;
use crate::node::client::socket::ClientHost;
use crate::node::context::Node;
use crate::node::ext::http::Response;
use crate::node::ext::http::access::{Credentials, no_credentials};
use crate::node::services::auth::passwords::Digest;
use crate::node::services::auth::{Accounts, LoginThrottle, Lookup};
use crate::protocol::acl::Rights;

/// Checks the credentials of requests.
#[derive(Default)]
pub struct Logins {
    /// Counts the passwords that were not in the cache. A host that sends many must wait even with
    /// the right password. Otherwise a fast reply would show a guesser that it was right.
    throttle: Mutex<LoginThrottle>,
}

impl Logins {
    /// The rights of the request's user. Without credentials, those of an anonymous client.
    pub fn identify(&self, node: &Node, call: Call<'_>) -> Result<Arc<Rights>, Response> {
        let accounts = node.auth.directory.current();
        let Some(credentials) = Credentials::of(call.request) else {
            return accounts.anonymous_rights().cloned().ok_or_else(no_credentials);
        };
        let known = look_up(node, &accounts, &credentials);
        let host = ClientHost::of(call.caller.address.ip());
        let now = Instant::now();
        let mut throttle = self.throttle.lock();
        throttle.expire(now);
        let Some(rights) = known else {
            throttle.count_failure(host, now);
            drop(throttle);
            return credentials.check(node, call.caller);
        };
        let delay = throttle.success_delay(host, now);
        drop(throttle);
        thread::sleep(delay);
        Ok(rights)
    }
}

/// The user's rights, if the password is known to be right.
fn look_up(node: &Node, accounts: &Accounts, credentials: &Credentials) -> Option<Arc<Rights>> {
    let password = Digest::of(&credentials.password);
    let user = accounts.users.get(&credentials.user).filter(|user| user.is_enabled())?;
    let is_right = user.accepts_any_password()
        || matches!(node.auth.cache.look_up(&password, user.passwords()), Lookup::Right(_));
    accounts.rights(&credentials.user).filter(|_| is_right).cloned()
}
