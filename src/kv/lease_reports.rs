//! What a server needs to know about the [leases and locks](super::store::leases) in its state.

use super::machine::StateMachine;
use super::store::leases::{LeaseId, LockName, LockOutcome, LockResult};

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
}
