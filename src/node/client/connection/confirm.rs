//! A [`Connection`] whose rights come from users that may not be the committed ones.
//!
//! Revisions do not cover two cases. A password change leaves the revision, so an *unconfirmed
//! login*, which was checked without a linearizable read, may have used a removed password. A grant
//! leaves it too, so *provisional* users may give a right that never commits.
//!
//! The writes of such a connection wait behind a linearizable read. The applier publishes the users
//! before it answers any read, and a connection that they contradict is closed at that moment. So
//! it gets no answer, and its writes never leave the gateway.
//!
//! Any linearizable read after a login confirms it: the connection's own, or, for a connection that
//! does not write, the authenticator's. From then on a password change does not close it.

use super::rights::Proof;
use crate::kv::database::Database;
use crate::kv::request::Query;
use crate::kv::users::User;
use crate::node::client::connection::Connection;
use crate::node::client::connection::requests::Turn;
use crate::node::client::reply_queue::{PendingReply, Purpose};
use crate::node::services::auth::{Accounts, Auth};
use crate::protocol::Protocol;
use crate::server::gateway::Slot;
use crate::server::gateway::answer::Answer;

/// What newer users say about a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    Valid,
    /// Its user is deleted, or it should not have had its rights. It is closed.
    Invalid,
    /// It has used the password file, and a slow hash must tell whether that password is stored.
    /// Until then it is *suspended*: it parses and sends nothing. Its writes in flight have
    /// revision 0, which the state machine refuses after the grace period.
    Undecided,
}

impl Connection {
    pub(super) fn standing(&self, auth: &Auth, accounts: &Accounts) -> Standing {
        let is_unconfirmed = matches!(self.access.proof, Proof::Unconfirmed { .. });
        if is_unconfirmed && !self.session.has_logged_in() && !self.replies.is_answered() {
            return Standing::Invalid; // RESET has dropped the user of the requests in flight
        }
        let Some(rights) = self.session.rights() else { return Standing::Valid };
        let provisional = self.access.accounts.as_ref().filter(|old| old.is_provisional);
        let is_contradicted = provisional.is_some_and(|old| {
            old.generation != accounts.generation
                && !accounts.users.confirms(&old.users, rights.name())
        });
        match accounts.users.get(rights.name()) {
            Some(user) if user.id() == rights.id() && !is_contradicted => {
                self.check_login(auth, user)
            }
            _ => Standing::Invalid,
        }
    }

    /// Whether an unconfirmed login would succeed as this user.
    fn check_login(&self, auth: &Auth, user: &User) -> Standing {
        let Proof::Unconfirmed { password } = self.proof() else { return Standing::Valid };
        match password.map_or(Some(false), |hash| auth.has_password(user, &hash)) {
            _ if !user.is_enabled() => Standing::Invalid,
            _ if user.accepts_any_password() => Standing::Valid,
            Some(true) => Standing::Valid,
            Some(false) => Standing::Invalid,
            None => Standing::Undecided,
        }
    }

    /// Whether the connection waits for [`Auth::compare_password_file`].
    pub fn is_suspended(&self) -> bool {
        self.access.is_suspended && !self.is_closed()
    }

    /// This server has caught up since the login. Returns whether that settles the login.
    pub fn confirm_login(&mut self) -> bool {
        if let Proof::Unconfirmed { password } = self.access.proof
            && !self.is_suspended()
        {
            self.access.proof = Proof::confirmed(password);
        }
        !self.is_suspended()
    }

    /// Whether the rights may come from users that are not the committed ones.
    pub(super) fn is_in_doubt(&self) -> bool {
        matches!(self.proof(), Proof::Unconfirmed { .. })
            || self.access.accounts.as_ref().is_some_and(|accounts| accounts.is_provisional)
    }

    /// Puts a linearizable read ahead of a write, if the connection's rights are in doubt.
    pub(super) fn confirm_rights(&mut self, turn: &mut Turn<'_>) {
        if self.is_in_doubt() && !std::mem::replace(&mut self.access.is_confirming, true) {
            let silent = PendingReply::new(Protocol::Silence, 0, None);
            let pending = PendingReply { purpose: Purpose::ConfirmingRead, ..silent };
            self.submit_query(Database::FIRST, Query::AppliedIndex, pending, turn);
        }
    }

    /// Takes the answer to that read.
    pub(super) fn complete_confirming_read(&mut self, slot: Slot, answer: Answer) {
        self.access.is_confirming = false;
        if matches!(answer, Answer::Done(_)) {
            self.confirm_login();
        }
        self.answer(slot, answer, None);
    }
}
