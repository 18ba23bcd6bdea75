//! One server without threads or I/O: a Raft core joined to its gateway.
//!
//! A [`Server`] is a plain value. Inputs such as `submit_requests`, `receive` and `tick` report
//! what has happened, and the `take_*` methods return what must be done as a result. `node` keeps
//! one behind a mutex and drives it from threads. The simulator drives several from a single loop.
//! Both use the same methods, so the simulator tests the code that serves traffic.
//!
//! | thread in `node` | takes | reports |
//! |---|---|---|
//! | client thread | | `submit_requests` |
//! | ticker | | `tick` |
//! | peer receiver | | `receive` |
//! | peer sender | `take_outgoing` | |
//! | log writer | `take_write`, `take_clock_offset` | `persisted` |
//! | applier | `drain_answers` | `report_executed` |
//!
//! The state machine is not part of a `Server`. The applier is sent the results of
//! `take_apply_tasks` and calls `run_tasks` outside the mutex, so a slow command does not hold up
//! the protocol.
//!
//! | file | contents |
//! |---|---|
//! | `inputs`, `outputs` | the methods above, and `relay`, which joins the core and the gateway |
//! | `write`, `read` | how a write and a read get from the gateway to the core |
//! | `apply`, `executed` | how tasks run on the state machine, and their results |
//! | `invariants` | what must hold between the core, the gateway and the extensions |
//! | `clock` | the timestamps of entries |
//! | `waiters`, `pop_ledger` | pops that wait, and pops whose reply may be lost |
//! | `ext` | everything else. A call into it is marked `// ext::name`, and a reader can skip it |
//!
//! # A write
//!
//! 1. `submit_requests` passes the encoded command to the gateway, which gives it a request ID.
//! 2. On the leader, `propose_write` passes it to the core, which appends it to the log [L2]. On a
//!    follower, `take_outgoing` forwards it to the leader, whose `receive` proposes it.
//! 3. `take_write` returns the entry for the leader's disk. In parallel, `take_outgoing` returns
//!    an AppendEntries for each follower [L3].
//! 4. A follower's `receive` checks and appends the entry [AE2]–[AE4]. Its `take_outgoing` returns
//!    the acknowledgement only after `persisted`.
//! 5. The entry commits once it is durable on a majority [L4]. Followers learn this from a later
//!    message [AE5].
//! 6. On every server, `take_apply_tasks` returns the entry and `run_tasks` applies it [ALL1].
//! 7. `report_executed` passes the reply to the gateway. The gateway that issued the request ID
//!    returns it from `drain_answers`.
//!
//! # A read (diss. §6.4)
//!
//! 1. `submit_requests` passes the query to the gateway. Waiting reads share one ReadIndex request.
//! 2. The request reaches the leader's core, in `confirm_own_reads` or in a message. The core
//!    records its commit index, or the index of its no-op if that has not committed yet. It
//!    confirms the request once a majority has acknowledged a later heartbeat, without a disk
//!    write.
//! 3. On the server that accepted the read, `take_apply_tasks` returns the query after the entries
//!    up to that index. It is executed and answered like a write in steps 6 and 7.
//!
//! A leader that holds a lease (`ext/read_lease.rs`, off by default) needs no heartbeat in step 2.
//!
//! # A key that expires
//!
//! The leader stamps every entry with the *log time* ([`clock`]). `SET k v EX 10` expires ten
//! seconds after the timestamp of its entry, and the applier reports the next expiry time to the
//! server. If that time comes and no client writes, the leader appends an entry that carries only a
//! timestamp. Every state machine expires the key when it applies that entry.

pub(crate) mod apply;
pub(crate) mod bootstrap;
pub mod clock;
pub(crate) mod coverage;
pub(crate) mod executed;
mod ext;
pub mod gateway;
mod handoff;
mod inputs;
mod invariants;
mod outputs;
pub(crate) mod pop_ledger;
mod read;
#[cfg(test)]
mod tests;
pub(crate) mod waiters;
mod write;

use self::clock::LogClock;
pub(crate) use self::ext::long_journal::{LogRetention, Restart, ScaledThresholds};
pub(crate) use self::ext::time::{CLOCK_OFFSET_EXCESS_MS_MAX, may_set_deadline};
use self::gateway::Gateway;
pub use self::{
    apply::ApplyLimits,
    executed::StoreStats,
    ext::divergence,
    ext::exclusion::{Exclusion, RemovalNotice},
    ext::health::Unhealthy,
    ext::roster::{Admission, AdmissionError, AdmissionStep, Contact},
    ext::users::RecoveredUsers,
    handoff::{LocalHandoff, SnapshotHandoff},
    outputs::Work,
};
use crate::kv::cluster::ClusterState;
use crate::raft::quorum::Membership;
use crate::raft::types::{EntryId, ServerId, Term};
use crate::raft::{self, Raft, Recovered};

/// A Raft core, its gateway and its log clock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Server {
    raft: Raft,
    pub(crate) gateway: Gateway,
    clock: LogClock,
    /// The last entry of the log at the time when `clock` last observed the log.
    last_entry: EntryId,
    /// The leader and the term that the gateway and the extensions know.
    leadership: (Option<ServerId>, Term),
    /// The applier's last report on the store.
    store: StoreStats,
    /// See [`observe_store_memory`](Self::observe_store_memory).
    store_memory_bytes: Option<u64>,
    /// The applier's last report on the cluster.
    cluster: ClusterState,

    /// Something that an extension depends on has changed, or an extension has work left.
    is_upkeep_due: bool,
    time: ext::time::Time,
    read_leases: ext::read_lease::ReadLeases,
    lease_time: ext::lease_time::LeaseTime,
    versions: ext::upgrade::Versions,
    budgets: ext::budget::BudgetReports,
    restored: Option<ext::restore::Restored>,
    places: ext::roster::Places,
    space: ext::space::FullDisks,
    large_writes: ext::large_writes::LargeWrites,
    foreign: ext::foreign::ForeignEntries,
    exclusion: ext::exclusion::ExclusionState,
    health: ext::health::Health,
    elections: ext::elections::Elections,
    /// As they were at the start. The core has larger ones while memory is free.
    snapshot_options: raft::SnapshotOptions,
    journal_bytes_max: u64,
    kept_log: ext::long_journal::KeptLog,
    scaled_thresholds: ScaledThresholds,
    divergence: ext::divergence::Divergence,
    rollback: ext::rollback::Rollback,
}

impl Server {
    /// Creates a server. `incarnation` counts its starts from 1 and must never repeat, because it
    /// makes request IDs unique. `seed` seeds the core's random election timeouts.
    pub fn new(
        id: ServerId,
        membership: Membership,
        raft_options: raft::Options,
        gateway_options: gateway::Options,
        recovered: Recovered,
        incarnation: u64,
        seed: u64,
    ) -> Server {
        let mut versions = ext::upgrade::Versions::default();
        versions.observe_entries(&recovered.entries);
        let read_leases = ext::read_lease::ReadLeases::at_start(&recovered);
        let raft = Raft::new(id, membership, raft_options, recovered, seed);
        Server {
            gateway: Gateway::new(id, incarnation, gateway_options),
            snapshot_options: raft.options().snapshots.clone(),
            clock: LogClock::new(raft.last_timestamp()),
            last_entry: raft.log().last(),
            leadership: (None, raft.current_term()),
            raft,
            store: StoreStats::default(),
            store_memory_bytes: None,
            cluster: ClusterState::default(),
            is_upkeep_due: true,
            time: ext::time::Time::at_start(),
            read_leases,
            lease_time: Default::default(),
            versions,
            budgets: Default::default(),
            restored: None,
            places: Default::default(),
            space: Default::default(),
            large_writes: Default::default(),
            foreign: ext::foreign::ForeignEntries::new(id, incarnation),
            exclusion: Default::default(),
            health: Default::default(),
            elections: Default::default(),
            journal_bytes_max: u64::MAX,
            kept_log: Default::default(),
            scaled_thresholds: Default::default(),
            divergence: Default::default(),
            rollback: Default::default(),
        }
    }
}
