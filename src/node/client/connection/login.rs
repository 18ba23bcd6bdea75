//! AUTH on a [`Connection`], and what a connection may cost before it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::Close;
use super::rights::Proof;
use crate::config::limits::{
    CONNECTION_FAILURES_MAX, UNAUTHENTICATED_REPLY_BYTES_MAX, UNAUTHENTICATED_REQUESTS_MAX,
};
use crate::kv::reply::Reply;
use crate::kv::users::PasswordHash;
use crate::node::client::connection::blocked::Blocked;
use crate::node::client::connection::{Connection, Phase};
use crate::protocol::acl::Rights;

/// How long after its deadline a connection may take to read why it is closed.
const CLOSE_GRACE: Duration = Duration::from_secs(1);

/// The result of an attempt to authenticate.
#[derive(Clone, Debug)]
pub enum LoginVerdict {
    /// The connection becomes this user.
    Accepted {
        rights: Arc<Rights>,
        /// The hash that matched; `None` if the user needs no password.
        password: Option<PasswordHash>,
        /// A linearizable read came before the check.
        is_confirmed: bool,
    },
    Wrong {
        is_known_user: bool,
    },
    /// The attempt gets this reply instead.
    Refused(Reply),
    /// The attempt gets this reply, and the connection is closed.
    Closed(Reply),
}

impl Connection {
    /// Takes the result of the last
    /// [`Authenticate`](crate::node::client::connection::DriverAction::Authenticate).
    pub fn complete_authentication(&mut self, verdict: LoginVerdict, now: Instant) {
        let Some(Blocked::Authentication(slot)) = self.blocked.take() else {
            unreachable!("an attempt is completed once, after it was handed out");
        };
        if self.is_closed() {
            return;
        }
        self.meter().set_time(now);
        let mut must_close = matches!(verdict, LoginVerdict::Closed(_));
        let is_harmless = self.access.accounts.as_ref().is_some_and(|it| it.has_no_secrets());
        self.access.failures += u32::from(!is_harmless);
        let reply = match verdict {
            LoginVerdict::Accepted { rights, password, is_confirmed } => {
                let (reply, protocol) = self.session.complete_login(Some(rights));
                self.replies.set_protocol(slot, protocol);
                self.access.proof = match is_confirmed {
                    true => Proof::confirmed(password),
                    false => Proof::Unconfirmed { password },
                };
                self.access.failures = 0;
                self.access.is_exempt = false;
                reply
            }
            LoginVerdict::Wrong { is_known_user } => {
                let (reply, _) = self.session.complete_login(None);
                if let (Some(auth), Some(denial)) = (&self.access.auth, self.session.take_denial())
                {
                    auth.denials.record(if is_known_user { denial } else { denial.without_user() });
                }
                reply
            }
            LoginVerdict::Refused(reply) | LoginVerdict::Closed(reply) => reply,
        };
        self.reply(slot, reply);
        self.recheck_user(now); // the user may have changed since the verdict
        must_close |= self.access.failures >= CONNECTION_FAILURES_MAX;
        must_close |= self.access.registration.as_ref().is_some_and(|it| it.deadline() <= now);
        if must_close {
            self.close(Close::AfterReply);
        }
    }

    pub fn has_failed_attempt(&self) -> bool {
        self.access.failures > 0
    }

    /// Whether a password is being checked.
    pub fn is_logging_in(&self) -> bool {
        matches!(self.blocked, Some(Blocked::Authentication(_)))
    }

    // ---- Before authentication. ----

    /// Whether the connection has yet to authenticate.
    pub fn is_unauthenticated(&self) -> bool {
        self.access.registration.is_some()
    }

    /// Whether an unauthenticated connection must read its replies before it is served further.
    pub(super) fn has_too_many_unread_replies(&self) -> bool {
        self.is_unauthenticated() && self.replies.unsent_bytes() >= UNAUTHENTICATED_REPLY_BYTES_MAX
    }

    /// Counts a request. Closes the connection after too many without authentication.
    pub(super) fn count_unauthenticated_request(&mut self) {
        if self.is_unauthenticated() {
            self.access.unauthenticated_requests += 1;
            if self.access.unauthenticated_requests >= UNAUTHENTICATED_REQUESTS_MAX {
                self.close(Close::InvalidInput(
                    "too many requests before authentication".to_owned(),
                ));
                self.session.discard_input();
            }
        }
    }

    /// Begins to close a connection that has not authenticated in time. An attempt that is being
    /// checked may finish. Returns whether the caller must abort the connection instead.
    pub fn time_out_authentication(&mut self, now: Instant) -> bool {
        let Some(registration) = &self.access.registration else { return false };
        let Some(overdue) = now.checked_duration_since(registration.deadline()) else {
            return false;
        };
        if self.is_logging_in() {
            return false;
        }
        if self.phase != Phase::Open {
            return overdue >= CLOSE_GRACE;
        }
        self.close(Close::LoginTimeout(registration.timeout()));
        false
    }
}
