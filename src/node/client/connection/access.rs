//! A [`Connection`] follows the changes to its user.
//!
//! The session checks each request against the user's rights. A right can be taken away while a
//! request is in flight, so all of a connection's requests in flight have one
//! [revision](crate::kv::users). If that is revoked, the state machine refuses the writes, and the
//! connection refuses the answers of the reads. The next request is parsed only when all of them
//! have been answered, so that a refusal still extends to the rest of its pipeline.

use std::sync::Arc;

use super::{Connection, Phase};
use crate::gateway::{Answer, ClientId, Slot};
use crate::kv::command::Outcome;
use crate::kv::users::{DEFAULT_USER, PasswordHash, Users, UsersError};
use crate::node::auth::{Accounts, Auth, Registration};
use crate::protocol::acl::{Rights, Secret};
use crate::protocol::{Reply, Session};

/// A connection's state with regard to users.
#[derive(Default)]
pub(super) struct Access {
    /// `None` for a connection that may do everything.
    pub(super) auth: Option<Arc<Auth>>,
    /// The generation of the users that the session's rights come from.
    pub(super) generation: u64,
    /// Authentication is on, in that generation.
    is_required: bool,
    /// The revision of the requests in flight; `None` before authentication.
    pub(super) revision: Option<u64>,
    /// That revision does not hold any more.
    is_revoked: bool,
    /// The connection's own change to the users is in flight.
    is_changing_users: bool,
    /// This connection has turned authentication on, and is not asked for the password.
    pub(super) is_exempt: bool,
    /// What the last successful AUTH has shown.
    pub(super) proof: Proof,
    /// Present until the connection has authenticated.
    pub(super) registration: Option<Registration>,
    /// Requests since `registration` began.
    pub(super) unauthenticated_requests: u32,
    /// Failed attempts in a row.
    pub(super) failures: u32,
}

/// How a connection has authenticated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Proof {
    /// The user needs no password.
    #[default]
    None,
    /// With a password.
    Password,
    /// With this password, according to users that may have been out of date. `read` is the slot of
    /// a linearizable read that will tell.
    Unconfirmed { password: Option<PasswordHash>, read: Option<Slot> },
}

impl Access {
    /// Keeps the connection listed for as long as it has no rights.
    pub(super) fn register(&mut self, id: ClientId, session: &Session) {
        match (&self.auth, session.rights(), &self.registration) {
            (Some(auth), None, None) => {
                self.registration = Some(auth.unauthenticated.register(id));
                self.unauthenticated_requests = 0;
            }
            (_, Some(_), _) => self.registration = None,
            _ => {}
        }
    }
}

impl Connection {
    /// Subjects a new connection to the server's users.
    pub fn with_users(mut self, auth: &Arc<Auth>) -> Connection {
        let accounts = auth.directory.current();
        self.session.set_rights(accounts.anonymous_rights().cloned());
        self.access.auth = Some(Arc::clone(auth));
        self.follow(&accounts);
        self
    }

    /// Adopts the users in force, if they have changed. The connection of a deleted user is closed.
    pub fn follow_users(&mut self) {
        if !self.keeps_user() {
            self.abort();
        }
    }

    /// Like `follow_users`, but returns `false` instead of closing the connection.
    fn keeps_user(&mut self) -> bool {
        let Some(auth) = &self.access.auth else { return true };
        if auth.directory.generation() == self.access.generation || self.access.is_changing_users {
            return true;
        }
        let accounts = auth.directory.current();
        self.is_closed() || self.follow(&accounts)
    }

    /// Returns `false` if the user is gone.
    fn follow(&mut self, accounts: &Accounts) -> bool {
        self.access.generation = accounts.generation;
        self.access.is_required = accounts.users.requires_authentication();
        self.access.is_exempt &= self.access.is_required;
        let old = self.session.rights().cloned();
        let is_gone = old.as_ref().is_some_and(|old| !self.is_still_valid(old, accounts));
        let is_anonymous = |old: &Rights| {
            **old.name() == *DEFAULT_USER && !self.has_proved_password() && !self.access.is_exempt
        };
        let rights = match &old {
            _ if is_gone => None,
            Some(old) if !is_anonymous(old) => accounts.rights(old.name()),
            _ => accounts.anonymous_rights(),
        };
        self.session.set_rights(rights.cloned());
        self.session.set_default_rights(accounts.anonymous_rights().cloned());
        self.session.set_has_other_users(accounts.users.iter().len() > 1);
        self.access.register(self.id, &self.session);
        let is_lost = |revision| rights.is_none() || !accounts.users.has_revision(revision);
        if self.access.revision.is_some_and(is_lost) {
            self.access.is_revoked = true;
            self.refuse_paused_request(revoked());
            self.check_feed();
        }
        !is_gone
    }

    /// Whether the user exists, and would have been let in if this server had been up to date.
    fn is_still_valid(&self, rights: &Rights, accounts: &Accounts) -> bool {
        let Some(user) = accounts.users.get(rights.name()) else { return false };
        user.id() == rights.id()
            && match self.proof() {
                Proof::None | Proof::Password => true,
                Proof::Unconfirmed { password, .. } => {
                    let known = self.access.auth.as_ref().zip(password);
                    let is_stored = known.is_some_and(|(auth, it)| auth.has_password(user, &it));
                    user.is_enabled() && (is_stored || user.accepts_any_password())
                }
            }
    }

    /// RESET ends a login without telling the connection.
    pub(super) fn proof(&self) -> Proof {
        if self.session.has_logged_in() { self.access.proof } else { Proof::None }
    }

    /// Whether the connection has authenticated with a password.
    fn has_proved_password(&self) -> bool {
        matches!(self.proof(), Proof::Password | Proof::Unconfirmed { password: Some(_), .. })
    }

    /// Whether the user's rights alone decide about admin commands. While anyone can connect as
    /// `default`, a client without a password must also be on the server's own host.
    pub fn is_identified(&self) -> bool {
        self.access.is_required || self.has_proved_password()
    }

    /// ACL DRYRUN.
    pub fn dry_run(&self, users: &Users, user: &[u8], arguments: Vec<Secret>) -> Reply {
        self.session.dry_run(users, user, arguments)
    }

    /// The name of the user, unless the connection is anonymous.
    pub fn user(&self) -> Option<&[u8]> {
        let is_named = self.session.has_logged_in() || self.access.is_exempt;
        self.session.rights().filter(|_| is_named).map(|rights| &rights.name()[..])
    }

    // ---- Requests in flight. ----

    /// Moves to the user's current revision if it can. If not, the next request must wait.
    pub(super) fn adopt_revision(&mut self) -> bool {
        let revision = self.session.rights().map(|rights| rights.revision());
        if revision == self.access.revision && !self.access.is_revoked {
            return true;
        }
        self.access.register(self.id, &self.session); // after RESET
        let may_move = self.replies.is_answered();
        if may_move {
            (self.access.revision, self.access.is_revoked) = (revision, false);
        }
        may_move
    }

    /// The revision under which the current request was authorized, or its refusal.
    pub fn authorized_revision(&self) -> Result<u64, Reply> {
        let is_valid = !self.access.is_revoked && !self.is_closed();
        self.access.revision.filter(|_| is_valid).ok_or_else(revoked)
    }

    /// Replaces the answer to a read whose right may be gone.
    pub(super) fn check_answer(&mut self, slot: Slot, answer: Answer) -> Answer {
        if matches!(self.access.proof, Proof::Unconfirmed { read: Some(read), .. } if read == slot)
        {
            self.settle_confirming_read(matches!(answer, Answer::Done(_)));
        }
        match answer {
            Answer::Done(_) if self.access.is_revoked && !self.replies.is_write(slot) => {
                // A later write may have been executed, so the pipeline must not be sent again.
                match self.replies.has_write_after(slot) {
                    true => Answer::Unknown,
                    false => Answer::Done(Outcome::from(UsersError::Revoked)),
                }
            }
            answer => answer,
        }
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

    /// The change has set `default`. If that has turned authentication on, this connection stays.
    pub fn exempt_from_authentication(&mut self) {
        self.access.is_exempt = true;
    }

    /// The reply to a command has been queued.
    pub(super) fn end_user_change(&mut self) {
        if std::mem::take(&mut self.access.is_changing_users) {
            self.access.generation = 0; // so that an exemption without a reason is dropped
            if !self.keeps_user() && self.phase == Phase::Open {
                self.phase = Phase::Draining { then_linger: true };
            }
        }
    }
}

fn revoked() -> Reply {
    Reply::from(Outcome::from(UsersError::Revoked))
}
