//! The user of a session: AUTH, and the places where the user's rights are checked.
//!
//! The session does not know any password. It passes an attempt to its caller, which verifies it
//! and returns the user's [`Rights`]. The caller also replaces the rights when the user changes.

use std::sync::Arc;

use super::admit::Envelope;
use super::{Session, Step};
use crate::config::limits::{UNAUTHENTICATED_ARGUMENTS_MAX, UNAUTHENTICATED_REQUEST_BYTES_MAX};
use crate::kv::bytes::Bytes;
use crate::kv::commands::Flag;
use crate::kv::users::{DEFAULT_USER, Users};
use crate::protocol::acl::{Checker, Denial, Forbidden, Rights};
use crate::protocol::commands::ReplyMode;
use crate::protocol::commands::permission::CommandId;
use crate::protocol::commands::{self, Context, Credentials, Hello, Invocation};
use crate::protocol::types::{ClientRequest, InvalidRequest, Limits, Reply, Secret};
use crate::protocol::wire::{Framing, Protocol};

/// Who a session's requests come from.
#[derive(Clone, Debug, Default)]
pub(super) struct Login {
    /// `None` until the connection has authenticated.
    pub(super) rights: Option<Arc<Rights>>,
    /// The rights of `default`, if it needs no password.
    default_rights: Option<Arc<Rights>>,
    /// The caller provides rights. Otherwise `default` is the only user, and may do everything.
    is_managed: bool,
    /// The cluster has a user besides `default`.
    has_other_users: bool,
    has_logged_in: bool,
    /// There is a password, or a user besides `default`.
    pub(super) has_users: bool,
    /// The rights do not allow every command and key.
    pub(super) is_restricted: bool,
    attempt: Option<Box<LoginAttempt>>,
    denial: Option<Box<Denial>>,
}

/// An AUTH or HELLO that the caller is verifying.
#[derive(Clone, Debug)]
struct LoginAttempt {
    user: Bytes,
    /// What else to change if it succeeds.
    hello: Option<Hello>,
    framing: Framing,
    is_silent: bool,
}

impl Login {
    pub(super) fn new() -> Login {
        Login { rights: Some(Rights::initial()), ..Login::default() }
    }

    /// Whether `default` needs no password.
    fn is_open(&self) -> bool {
        !self.is_managed || self.default_rights.is_some()
    }

    /// Computes the two flags that every request reads.
    fn update(&mut self) {
        self.has_users = !self.is_open() || self.has_other_users || self.has_logged_in;
        self.is_restricted = self.restrictions().is_some();
    }

    /// Whether an AUTH with these credentials succeeds and changes nothing.
    pub(super) fn is_unchanged_by(&self, credentials: &Credentials) -> bool {
        self.is_open() && !self.has_logged_in && credentials.user.as_deref() == Some(DEFAULT_USER)
    }

    /// The rights to check against, unless they allow everything.
    fn restrictions(&self) -> Option<&Rights> {
        self.rights.as_deref().filter(|rights| !rights.is_unrestricted())
    }
}

impl Session {
    /// Sets the user of the connection, or updates its rights. With `None` the connection must
    /// authenticate, and until then its requests are limited to a few KiB. A new session has all
    /// rights.
    pub fn set_rights(&mut self, rights: Option<Arc<Rights>>) {
        match rights {
            Some(_) => self.parser.set_limits(self.limits.clone(), None),
            None => {
                self.parser.set_limits(unauthenticated(&self.limits), Some("not authenticated"))
            }
        }
        self.login.rights = rights;
        self.login.is_managed = true;
        self.login.update();
        self.is_ordinary = false;
    }

    /// Sets the rights to which RESET returns: those of `default` if it needs no password.
    pub fn set_default_rights(&mut self, rights: Option<Arc<Rights>>) {
        self.login.default_rights = rights;
        self.login.is_managed = true;
        self.login.update();
    }

    /// Sets whether the cluster has a user besides `default`. This affects only error replies.
    pub fn set_has_other_users(&mut self, has_other_users: bool) {
        self.login.has_other_users = has_other_users;
        self.login.update();
    }

    /// The current user's rights, or `None` if the connection must authenticate.
    pub fn rights(&self) -> Option<&Arc<Rights>> {
        self.login.rights.as_ref()
    }

    /// Whether the current user comes from a successful `complete_login`.
    pub fn has_logged_in(&self) -> bool {
        self.login.has_logged_in
    }

    /// Records the result of the last AUTH: the user's rights, or `None`
    /// if the attempt failed, which changes nothing. Call it before calling `next` again. Returns
    /// the reply and its protocol, which a successful HELLO may have changed.
    pub fn complete_login(&mut self, rights: Option<Arc<Rights>>) -> (Reply, Protocol) {
        let Some(attempt) = self.login.attempt.take() else {
            return (InvalidRequest::Password.into(), Protocol::FALLBACK);
        };
        let LoginAttempt { user, hello, framing, is_silent } = *attempt;
        let reply = if rights.is_some() {
            self.set_rights(rights);
            self.login.has_logged_in = true;
            self.login.update();
            hello.map_or(Reply::Ok, |hello| self.hello(hello, framing))
        } else {
            self.record_denial(None, &user, framing);
            InvalidRequest::Password.into()
        };
        (reply, if is_silent { Protocol::Silence } else { self.protocol(framing) })
    }

    /// The last denial or failed authentication, for ACL LOG. Call it after each request.
    pub fn take_denial(&mut self) -> Option<Denial> {
        self.login.denial.take().map(|denial| *denial)
    }

    /// ACL DRYRUN: whether `user` may run the command in `arguments`, and if not, why.
    pub(crate) fn acl_dry_run(&self, users: &Users, user: &[u8], arguments: Vec<Secret>) -> Reply {
        let Some(rights) = users.get(user).map(|it| Rights::of(user, it)) else {
            return Reply::err(format!("User '{}' not found", String::from_utf8_lossy(user)));
        };
        let arguments: Vec<Bytes> = arguments.iter().map(|it| it.as_bytes().into()).collect();
        if arguments.is_empty() {
            return Reply::err("ACL DRYRUN takes a user and a command");
        }
        let checker = Checker::new(&rights, self.queued_database(), false);
        let context = Context { guard: Some(&checker), has_users: true, ..self.context() };
        let parsed = commands::parse(&arguments, &context);
        match checker.into_forbidden() {
            Some(forbidden) => Reply::Value(forbidden.explain(user).into()),
            None => parsed.map_or_else(Reply::from, |_| Reply::Ok),
        }
    }

    /// Whether a request with this command gets NOAUTH, whatever follows.
    pub(super) fn needs_authentication(&self, command: Option<CommandId>) -> bool {
        self.login.rights.is_none() && !command.is_some_and(|it| it.has(Flag::IsAlwaysAllowed))
    }

    /// Parses a command of a restricted user, and checks it against that user's rights.
    pub(super) fn parse_within_rights(
        &mut self,
        envelope: Envelope,
        words: &[Bytes],
    ) -> Result<(CommandId, Invocation), InvalidRequest> {
        let rights = self.login.restrictions().expect("the user is restricted");
        let checker = Checker::new(rights, self.queued_database(), self.transaction.is_open());
        let context = Context { guard: Some(&checker), ..self.context() };
        let parsed = commands::parse_found(envelope.command, words, &context);
        let Some(forbidden) = checker.into_forbidden() else { return parsed };
        if !self.transaction.is_open()
            && let Some(parsed) = commands::set_without_right(words)
        {
            return Ok(parsed);
        }
        let user = rights.name().clone();
        self.record_denial(Some(&forbidden), &user, envelope.framing);
        let error = forbidden.error(&user);
        // The client takes any reply to EXEC for the end of the transaction.
        if envelope.has(Flag::ExecutesTransaction) && self.transaction.discard().is_ok() {
            return Err(InvalidRequest::discarded_because(&error));
        }
        Err(error)
    }

    /// Records that the user may not run `command`, and returns the error.
    pub(crate) fn deny(&mut self, command: CommandId) -> InvalidRequest {
        let Some(rights) = self.rights() else { return InvalidRequest::not_authenticated() };
        let forbidden = Forbidden::Command(command);
        let user = rights.name().clone();
        self.record_denial(Some(&forbidden), &user, self.framing);
        forbidden.error(&user)
    }

    /// Discards the open transaction if the current rights do not allow all of it.
    pub(super) fn check_transaction(&mut self, framing: Framing) -> Result<(), InvalidRequest> {
        let rights = self.login.restrictions().filter(|_| self.transaction.is_open());
        let Some(rights) = rights else { return Ok(()) };
        let watched = self.transaction.watched_keys();
        let queued = self.transaction.queued();
        let Err(forbidden) = rights.check_transaction(watched, queued) else { return Ok(()) };
        let user = rights.name().clone();
        self.record_denial(Some(&forbidden), &user, framing);
        self.transaction.discard()?;
        Err(forbidden.error_at_exec())
    }

    /// AUTH, or HELLO with AUTH. As in Redis, any password is right for a `default` that has none.
    pub(super) fn authenticate(
        &mut self,
        credentials: Credentials,
        hello: Option<Hello>,
        framing: Framing,
    ) -> Result<Step, InvalidRequest> {
        if !self.login.is_managed || self.login.is_open() && credentials.is_for_default() {
            credentials.check_without_users()?;
            self.log_out();
            return Ok(Step::Reply(hello.map_or(Reply::Ok, |hello| self.hello(hello, framing))));
        }
        let Credentials { user, password } = credentials;
        let user = user.unwrap_or_else(|| DEFAULT_USER.into());
        let is_silent = self.reply_mode != ReplyMode::On;
        let attempt = LoginAttempt { user: user.clone(), hello, framing, is_silent };
        self.login.attempt = Some(Box::new(attempt));
        Ok(Step::Execute(ClientRequest::Authenticate { user, password }))
    }

    /// Returns to the user of a new connection.
    pub(super) fn log_out(&mut self) {
        if self.login.is_managed {
            self.set_rights(self.login.default_rights.clone());
        }
        self.login.has_logged_in = false;
        self.login.update();
    }

    pub(super) fn record_denial(
        &mut self,
        forbidden: Option<&Forbidden>,
        user: &[u8],
        framing: Framing,
    ) {
        let client = self.client_info(framing);
        let denial = Denial::new(forbidden, user, self.transaction.is_open(), &client);
        self.login.denial = Some(Box::new(denial));
    }
}

/// The limits before authentication. An array that exceeds them is dropped as it arrives.
fn unauthenticated(limits: &Limits) -> Limits {
    let bytes = UNAUTHENTICATED_REQUEST_BYTES_MAX;
    Limits {
        line_bytes: bytes.min(limits.line_bytes),
        value_bytes: bytes,
        request_bytes: bytes,
        arguments: UNAUTHENTICATED_ARGUMENTS_MAX,
        ..limits.clone()
    }
}
