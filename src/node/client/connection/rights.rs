//! A [`Connection`] follows the changes to its user.
//!
//! The session checks each request against the user's rights. A right can be taken away while a
//! request is in flight, so all of a connection's requests in flight have one
//! [revision](crate::kv::users). If that is revoked, the state machine refuses the writes, and the
//! connection refuses the answers of the reads. The next request is parsed only when all of them
//! have been answered, so that a refusal still extends to the rest of its pipeline.

use std::sync::Arc;
use std::time::Instant;

use super::Close;
use super::confirm::Standing;
use crate::kv::database::Database;
use crate::kv::reply::{InvalidRequest, Reply};
use crate::kv::request::Action;
use crate::kv::users::{DEFAULT_USER, PasswordHash, Users, UsersError};
use crate::node::client::connection::Connection;
use crate::node::services::auth::{Accounts, Auth, Registration};
use crate::protocol::Session;
use crate::protocol::acl::Rights;
use crate::protocol::commands::CommandId;
use crate::server::gateway::answer::Answer;
use crate::server::gateway::{ClientId, Slot};

/// A connection's state with regard to users.
#[derive(Default)]
pub struct AccessState {
    /// Whether the connection has authenticated, its login needs no confirmation, and `revision` is
    /// current. Any event that could change one of these facts clears the flag, and `settle_access`
    /// computes it again.
    pub is_settled: bool,
    /// `None` for a connection that may do everything.
    pub(super) auth: Option<Arc<Auth>>,
    /// The users that the session's rights come from.
    pub(super) accounts: Option<Arc<Accounts>>,
    /// The revision of the requests in flight; `None` before authentication.
    pub revision: Option<u64>,
    /// Whether a change to the user has revoked `revision`.
    pub is_revoked: bool,
    /// The connection's own change to the users is in flight.
    is_changing_users: bool,
    /// This connection has turned authentication on, and is not asked for the password.
    pub(super) is_exempt: bool,
    /// How the client proved its identity in its last successful AUTH.
    pub(super) proof: Proof,
    /// A linearizable read is ahead of the writes of this unconfirmed connection.
    pub(super) is_confirming: bool,
    /// See [`Standing::Undecided`].
    pub is_suspended: bool,
    /// Present until the connection has authenticated.
    pub registration: Option<Registration>,
    /// Requests since `registration` began.
    pub(super) unauthenticated_requests: u32,
    /// Failed attempts in a row.
    pub(super) failures: u32,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Proof {
    /// The user needs no password.
    #[default]
    None,
    Password,
    /// The password was checked against users that may have been out of date.
    Unconfirmed {
        password: Option<PasswordHash>,
    },
}

impl Proof {
    /// The proof of a login that was checked against users that were up to date.
    pub(super) fn confirmed(password: Option<PasswordHash>) -> Proof {
        password.map_or(Proof::None, |_| Proof::Password)
    }
}

impl AccessState {
    /// Keeps the connection in the list of unauthenticated connections for as long as it has no
    /// rights.
    pub(super) fn register(&mut self, id: ClientId, session: &Session, now: Instant) {
        match (&self.auth, session.rights(), &self.registration) {
            (Some(auth), None, None) => {
                self.registration = Some(auth.unauthenticated.register(id, now));
                self.unauthenticated_requests = 0;
            }
            (_, Some(_), _) => self.registration = None,
            _ => {}
        }
    }
}

impl Connection {
    pub fn with_users(mut self, auth: &Arc<Auth>) -> Connection {
        self.session.set_rights(None);
        self.access.auth = Some(Arc::clone(auth));
        self.adopt_users();
        self
    }

    /// Reloads the connection's rights if the user accounts have changed. Closes the connection if
    /// its user has been deleted.
    pub fn follow_users(&mut self, now: Instant) {
        let followed = self.access.auth.as_ref().zip(self.access.accounts.as_ref());
        if followed.is_some_and(|(auth, old)| auth.directory.generation() != old.generation) {
            self.recheck_user(now);
        }
    }

    /// Like `follow_users`, but checks the connection even if the users have not changed.
    pub fn recheck_user(&mut self, now: Instant) {
        self.meter().set_time(now);
        if !self.access.is_changing_users && !self.is_closed() && !self.adopt_users() {
            self.abort();
        }
    }

    /// Reloads the session's rights from the server's current user accounts. Returns `false` if the
    /// connection must be closed.
    fn adopt_users(&mut self) -> bool {
        self.access.is_settled = false;
        let Some(auth) = &self.access.auth else { return true };
        let accounts = auth.directory.current();
        let standing = self.standing(auth, &accounts);
        self.access.is_suspended = standing == Standing::Undecided;
        self.access.is_exempt &= accounts.users.requires_authentication();

        let rights = self.rights_in(&accounts).filter(|_| standing != Standing::Invalid);
        self.session.set_rights(rights.cloned());
        self.session.set_default_rights(accounts.anonymous_rights().cloned());
        self.session.set_has_other_users(accounts.users.iter().len() > 1);
        self.access.register(self.id, &self.session, self.replies.meter.now());

        if self.access.revision.is_some_and(|it| rights.is_none() || !holds(it, &accounts.users)) {
            self.access.is_revoked = true;
            self.refuse_paused_request(revoked());
        }
        self.on_rights_changed();
        self.access.accounts = Some(accounts);
        standing != Standing::Invalid && self.session.may_keep_subscriptions()
    }

    /// The rights of the connection's user. A connection that is logged in as `default` without
    /// having given a password gets the rights of an anonymous client.
    fn rights_in<'a>(&self, accounts: &'a Accounts) -> Option<&'a Arc<Rights>> {
        let is_named = |name: &[u8]| {
            name != DEFAULT_USER || self.has_proved_password() || self.access.is_exempt
        };
        match self.session.rights() {
            Some(rights) if is_named(rights.name()) => accounts.rights(rights.name()),
            _ => accounts.anonymous_rights(),
        }
    }

    /// How the current login was proved. RESET logs the session out but leaves `access.proof`
    /// unchanged, so that field counts only while the session is logged in.
    pub(super) fn proof(&self) -> Proof {
        if self.session.has_logged_in() { self.access.proof } else { Proof::None }
    }

    fn has_proved_password(&self) -> bool {
        matches!(self.proof(), Proof::Password | Proof::Unconfirmed { password: Some(_) })
    }

    /// Whether the user's rights alone decide about admin commands. While anyone can connect as
    /// `default`, a client without a password must also be on the server's own host.
    pub fn is_identified(&self) -> bool {
        let accounts = self.access.accounts.as_ref();
        accounts.is_some_and(|accounts| accounts.users.requires_authentication())
            || self.has_proved_password()
    }

    // ---- Requests in flight. ----

    /// Switches to the user's current revision, which is possible only when no request is in
    /// flight. Returns `false` if the next request must wait for that.
    pub(super) fn adopt_revision(&mut self) -> bool {
        let revision = self.session.rights().map(|rights| rights.revision());
        if revision == self.access.revision && !self.access.is_revoked {
            return true;
        }
        self.access.register(self.id, &self.session, self.replies.meter.now()); // after RESET
        let may_move = self.replies.is_answered();
        if may_move {
            self.access.revision = revision;
            self.access.is_revoked = false;
        }
        may_move
    }

    /// Recomputes [`AccessState::is_settled`]. Call it after `adopt_revision` has succeeded.
    pub(super) fn settle_access(&mut self) {
        self.access.is_settled = self.access.revision.is_some()
            && !(self.is_unauthenticated() || self.is_suspended() || self.is_in_doubt());
    }

    /// The revision of the current command, or its refusal if it has lost a right since it was
    /// parsed.
    pub fn authorized_revision(&self) -> Result<u64, Reply> {
        let is_valid = !self.access.is_revoked && !self.is_suspended() && !self.is_closed();
        let revision = self.session.rights().map(|rights| rights.revision());
        revision.filter(|_| is_valid).ok_or_else(revoked)
    }

    /// Returns the revision for the next attempt of a blocking command. The user may have changed
    /// many times while the command waited. No request is in flight between attempts, so the
    /// connection switches to the current revision if the user still has the rights for `action`.
    pub(super) fn authorize_wait(
        &mut self,
        action: &Action,
        database: Database,
    ) -> Result<u64, Reply> {
        if matches!(action, Action::Query(_)) {
            return Ok(0); // its outcome is never shown
        }
        if self.access.is_revoked {
            let rights = self.session.rights().ok_or_else(InvalidRequest::not_authenticated)?;
            rights.check_blocking_call(action, database)?;
            self.access.revision = Some(rights.revision());
            self.access.is_revoked = false;
        }
        self.authorized_revision()
    }

    /// Withholds the result of a read if the user's rights were revoked while the read was in
    /// flight.
    pub fn check_answer(&mut self, slot: Slot, answer: Answer) -> Answer {
        match answer {
            _ if answer.is_done() && self.access.is_revoked && !self.replies.is_write(slot) => {
                // A later write may have been executed, so the pipeline must not be sent again.
                match self.replies.has_write_from(Slot(slot.0 + 1)) {
                    true => Answer::Unknown,
                    false => Answer::Done(revoked()),
                }
            }
            answer => answer,
        }
    }

    /// The error for a command whose denial depended on the server's state.
    pub(crate) fn deny(&mut self, command: CommandId) -> Reply {
        let error = self.session.deny(command);
        self.report_denial();
        error.into()
    }

    /// Passes what the session has just denied to ACL LOG.
    pub(super) fn report_denial(&mut self) {
        if let Some(denial) = self.session.take_denial()
            && let Some(auth) = &self.access.auth
        {
            auth.denials.record(denial);
        }
    }

    // ---- The connection's own ACL SETUSER or ACL DELUSER. ----

    /// Returns the revision for the change. Until its reply, the connection keeps its rights: it
    /// has nothing else in flight, and must get that reply even if it deletes its own user.
    pub fn begin_user_change(&mut self) -> Result<u64, Reply> {
        let revision = self.authorized_revision()?;
        self.access.is_changing_users = true;
        Ok(revision)
    }

    /// Call it after this connection has changed the user `default`. If that change has turned
    /// authentication on, the connection stays logged in without a password.
    pub fn exempt_from_authentication(&mut self) {
        self.access.is_exempt = true;
    }

    /// Call it when a command's reply has been queued. If the command was a change to the users,
    /// the connection's rights are now reloaded.
    pub(super) fn end_user_change(&mut self) {
        if std::mem::take(&mut self.access.is_changing_users) {
            // Reload even if the change failed, to clear `is_exempt` if no password is required.
            if !self.adopt_users() {
                self.close(Close::AfterReply);
            }
        }
    }
}

/// Whether the requests in flight of a connection that still has rights stay authorized.
fn holds(revision: u64, users: &Users) -> bool {
    users.has_revision(revision) || users.only_first_password_ended(revision)
}

fn revoked() -> Reply {
    Reply::from(UsersError::Revoked)
}
