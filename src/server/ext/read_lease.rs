//! Lease reads: a leader that knows that it has no successor answers without a round trip.
//!
//! A lease is a log entry, as in LeaseGuard (Davis, Demirbas and Deng, 2025):
//!
//! - The leader appends [`Control::TakeLease`]. Once that is committed, and until [`LEASE_MS`]
//!   after it was *appended*, the leader's commit index is a read index.
//! - A server that receives such an entry does not campaign for [`LEASE_WAIT_MS`].
//!
//! Every later leader had the committed entry when it campaigned (Leader Completeness), so it has
//! waited, and it began to wait after the lease began. No clocks are compared. The one assumption
//! is that no monotonic clock runs more than a tenth faster than the leader's.
//!
//! The lease in diss. §6.4.1 instead rests on voters that ignore candidates for an election
//! timeout. Fast failover, a transfer and a restart all cut that time short, and servers may have
//! different timeouts. Here:
//!
//! | event | why the lease holds |
//! |---|---|
//! | a connection closes | the follower's timer is short, but its candidacy waits |
//! | leadership is transferred | the leader first gives the lease up, with [`Control::EndLease`] |
//! | a server restarts | if its log or snapshot has a lease, it waits as if that were new |
//! | a follower is sent a snapshot | it would not see the entry, so a snapshot ends the lease |
//! | the leader is paused | the clock runs on, and is read after each request has arrived |
//! | settings differ | every server waits, whether or not it would take a lease itself |

use super::upgrade::control_of;
use crate::config::limits::{LEASE_IDLE_MS, LEASE_MS, LEASE_RENEWAL_MS, LEASE_WAIT_MS};
use crate::kv::cluster::Control;
use crate::raft::message::Message;
use crate::raft::types::{Entry, EntryId};
use crate::raft::{Raft, Recovered};
use crate::server::Server;
use crate::server::coverage::{self, Branch};

/// A lease that this server has appended as leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ReadLease {
    entry: EntryId,
    appended_at_ms: u64,
}

/// The leases of this server, and its wait for those of others. Times are monotonic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::server) struct ReadLeases {
    /// This server takes leases while it leads.
    pub(in crate::server) is_enabled: bool,
    last_read_at_ms: Option<u64>,
    /// The newest lease, and the one before it, which is in use until the newest commits.
    newest: [Option<ReadLease>; 2],
    /// The number of ReadIndex requests that a lease has confirmed.
    confirmed: u64,

    /// This server may still have to wait for a lease: the wait has not ended, or the clock has not
    /// been read since the start.
    pub(in crate::server) may_postpone_candidacy: bool,
    /// The last entry that the wait accounts for. Earlier ones are ignored, because a delayed
    /// `EndLease` must not end the wait for a later lease.
    wait_covers: EntryId,
    /// The server does not campaign before this time.
    wait_until_ms: u64,
    /// Whether the recovered log has a lease. It is `None` once the clock has been read.
    has_recovered_lease: Option<bool>,
}

impl ReadLeases {
    pub(in crate::server) fn at_start(recovered: &Recovered) -> ReadLeases {
        let is_lease = |entry: &Entry| control_of(&entry.payload) == Some(Control::TakeLease);
        ReadLeases {
            may_postpone_candidacy: true,
            wait_covers: recovered.entries.last().map_or(recovered.snapshot.last, |entry| entry.id),
            has_recovered_lease: Some(recovered.entries.iter().any(is_lease)),
            ..ReadLeases::default()
        }
    }

    /// Whether a ReadIndex request that arrives now may use the commit index, without heartbeats.
    pub(in crate::server) fn confirm(&mut self, raft: &Raft, now_ms: u64) -> bool {
        self.last_read_at_ms = Some(now_ms);
        let is_held = self.held_at(raft, now_ms).is_some();
        self.confirmed += u64::from(is_held);
        is_held
    }

    fn held_at(&self, raft: &Raft, now_ms: u64) -> Option<&ReadLease> {
        self.newest.iter().flatten().find(|lease| {
            lease.is_current(raft)
                && lease.entry.index <= raft.commit_index()
                && now_ms.saturating_sub(lease.appended_at_ms) < LEASE_MS
        })
    }

    /// A lease costs a write, so it is renewed only while there are reads. A sole voter needs none.
    pub(super) fn is_wanted(&self, raft: &Raft, now_ms: u64) -> bool {
        self.last_read_at_ms.is_some_and(|at| now_ms - at < LEASE_IDLE_MS)
            && raft.is_leader()
            && has_other_voters(raft)
    }

    fn is_renewal_due(&self, raft: &Raft, now_ms: u64) -> bool {
        let is_too_soon = self.newest[0].is_some_and(|lease| {
            let is_pending = lease.entry.index > raft.commit_index();
            let is_recent = now_ms - lease.appended_at_ms < LEASE_RENEWAL_MS;
            lease.is_current(raft) && (is_pending || is_recent)
        });
        self.is_wanted(raft, now_ms) && !is_too_soon
    }
}

impl ReadLease {
    /// Once this server's snapshot covers the entry, a follower could get it without seeing it.
    fn is_current(&self, raft: &Raft) -> bool {
        raft.is_leader()
            && self.entry.term == raft.current_term()
            && self.entry.index > raft.snapshots().newest().last.index
    }
}

fn has_other_voters(raft: &Raft) -> bool {
    raft.membership().peers_of(raft.id()).next().is_some()
}

/// The leader.
impl Server {
    /// Makes this server take leases while it leads, from cluster version 6 on. The caller must
    /// then call `set_time` after a request or message has arrived, and before it passes it in.
    pub fn enable_lease_reads(&mut self) {
        self.read_leases.is_enabled = true;
    }

    /// How many batches of reads a lease has confirmed.
    pub fn lease_confirmations(&self) -> u64 {
        self.read_leases.confirmed
    }

    /// The entry of the lease that this server would hold if its clock read `now_ms`.
    pub(crate) fn read_lease_at(&self, now_ms: u64) -> Option<EntryId> {
        self.read_leases.held_at(&self.raft, now_ms).map(|lease| lease.entry)
    }

    /// Servers that are short of space keep what is left for deletions.
    pub(in crate::server) fn renew_read_lease_if_due(&mut self) {
        let now_ms = self.clock.monotonic_ms();
        if self.read_leases.is_renewal_due(&self.raft, now_ms)
            && self.gateway.all_have_space()
            && let Ok(entry) = self.propose_control(&Control::TakeLease)
        {
            let lease = ReadLease { entry, appended_at_ms: now_ms };
            self.read_leases.newest = [Some(lease), self.read_leases.newest[0]];
            self.relay();
        }
    }

    /// Runs before a transfer. The successor gets the whole log before it is told to campaign, so
    /// it sees that the lease has ended. If the entry cannot be appended, the successor waits.
    pub(in crate::server) fn end_read_lease(&mut self) {
        let term = self.raft.current_term();
        if self.read_leases.newest[0].is_some_and(|lease| lease.entry.term == term)
            && self.gateway.all_have_space()
            && self.propose_control(&Control::EndLease).is_ok()
        {
            coverage::reached(Branch::LeaseEnded);
            self.read_leases.newest = [None; 2];
            self.relay();
        }
    }
}

/// The other servers.
impl Server {
    /// Looks for leases, also in entries that the core will reject. An entry supersedes those with
    /// lower ids, which are older leases of the same leader, or ones that it has waited for.
    pub(in crate::server) fn observe_read_leases_in(&mut self, message: &Message) {
        let Message::AppendEntries(request) = message else { return };
        for entry in &request.entries {
            let wait_ms = match control_of(&entry.payload) {
                Some(Control::TakeLease) => LEASE_WAIT_MS,
                Some(Control::EndLease) => 0,
                _ => continue,
            };
            if entry.id > self.read_leases.wait_covers {
                self.read_leases.wait_covers = entry.id;
                self.read_leases.wait_until_ms = self.clock.monotonic_ms() + wait_ms;
                self.postpone_candidacy_during_read_lease();
            } else {
                coverage::reached(Branch::LeaseEntryOutdated);
            }
        }
    }

    /// Runs whenever the clock or the wait has changed.
    pub(in crate::server) fn postpone_candidacy_during_read_lease(&mut self) {
        let now_ms = self.clock.monotonic_ms();
        // A sole voter has led since its last peer was removed, so no other server has a lease.
        if let Some(is_in_log) = self.read_leases.has_recovered_lease.take()
            && (is_in_log || self.cluster.has_had_lease)
            && has_other_voters(&self.raft)
        {
            coverage::reached(Branch::LeaseRecovered);
            self.read_leases.wait_until_ms = now_ms + LEASE_WAIT_MS;
        }
        self.read_leases.may_postpone_candidacy = now_ms < self.read_leases.wait_until_ms;
        self.raft.postpone_candidacy(self.read_leases.may_postpone_candidacy);
    }
}
