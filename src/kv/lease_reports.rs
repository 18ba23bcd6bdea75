//! What a server needs to know about the [leases and locks](super::store::leases) in its state,
//! and what a change of the users means for them.

use super::machine::StateMachine;
use super::request::{Action, Call};
use super::rights::Permissions;
use super::store::leases::{LeaseId, LockName, LockOutcome, LockResult};
use super::users::Users;

impl StateMachine {
    /// Whether any entry has granted a lease.
    #[inline]
    pub(crate) fn uses_leases(&self) -> bool {
        self.databases.leases.is_used()
    }

    /// The log time at which the leader should advance lease time, if there is any lease.
    pub(crate) fn next_lease_tick_ms(&self) -> Option<u64> {
        self.databases.leases.next_tick_ms()
    }

    /// How many leases have run out since the state was created, or loaded from a snapshot.
    pub(crate) fn lease_expirations(&self) -> u64 {
        self.databases.leases.expirations()
    }

    /// The requests for locks that the last entry has decided.
    pub(crate) fn lock_results(&self) -> impl Iterator<Item = LockResult> {
        self.databases.leases.results(self.visible_index())
    }

    /// What has become of an earlier request, for a server that has skipped entries. `None` if the
    /// lease still waits.
    pub(crate) fn lock_result(&self, lock: &LockName, lease: LeaseId) -> Option<LockResult> {
        let leases = &self.databases.leases;
        let outcome = match self.databases.token_of(lock, lease) {
            _ if leases.place(lock, lease).is_some() => return None,
            Some(token) => LockOutcome::Granted { token },
            None if leases.get(lease).is_some() => LockOutcome::TimedOut,
            None => LockOutcome::LeaseEnded,
        };
        Some(LockResult { index: self.visible_index(), lock: lock.clone(), lease, outcome })
    }

    /// A handover writes a key for its waiter, so a waiter must keep the right to that lock.
    pub(super) fn recheck_lock_waiters(&mut self, before: &Users) {
        for (name, user) in before.iter().filter(|(name, user)| self.users.get(name) != Some(*user))
        {
            let rights = self.users.get(name).map(|user| Permissions::of(user));
            let is_allowed = |lock: &LockName| rights.as_ref().is_some_and(|it| may_lock(it, lock));
            self.databases.leases.leave_forbidden_queues(user.id(), is_allowed);
        }
    }
}

fn may_lock(rights: &Permissions, lock: &LockName) -> bool {
    let words = vec![lock.key.clone(), "value".into(), "LEASE".into(), "1".into()];
    let call = Call::new(b"LOCK", words, 0).expect("the call is in the table");
    rights.check(call.spec(), &Action::Call(call), lock.database).is_ok()
}
