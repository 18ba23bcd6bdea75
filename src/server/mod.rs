//! One server without threads or I/O: a Raft core joined to its gateway.
//!
//! A [`Server`] is a plain value. Inputs such as `submit`, `step` and `tick` report what has
//! happened, and the `take_*` methods return what must be done as a result. `node` keeps one behind
//! a mutex and drives it from threads. The simulator drives several from a single loop. Both use
//! the same methods, so the simulator tests the code that serves traffic.
//!
//! | thread in `node` | takes | reports |
//! |---|---|---|
//! | client thread | | `submit` |
//! | ticker | | `tick` |
//! | peer receiver | | `step` |
//! | peer sender | `take_messages` | |
//! | log writer | `take_write`, `take_clock_offset` | `persisted` |
//! | applier | `drain_answers` | `report_executed` |
//!
//! The state machine is not part of a `Server`. The applier is sent the results of `take_tasks`
//! and runs [`execute`] outside the mutex, so a slow command does not hold up the protocol.
//!
//! # A write
//!
//! 1. `submit` passes the encoded command to the gateway, which gives it a request ID.
//! 2. On the leader, `relay` proposes it to the core, which appends it to the log [L2]. On a
//!    follower, `take_messages` forwards it to the leader, whose `step` proposes it.
//! 3. `take_write` returns the entry for the leader's disk. In parallel, `take_messages` returns
//!    an AppendEntries for each follower [L3].
//! 4. A follower's `step` checks and appends the entry [AE2]–[AE4]. Its `take_messages` returns the
//!    acknowledgement only after `persisted`.
//! 5. The entry commits once it is durable on a majority [L4]. Followers learn this from a later
//!    message [AE5].
//! 6. On every server, `take_tasks` returns the entry and [`execute`] applies it [ALL1].
//! 7. `finished` passes the outcome to the gateway. The gateway that issued the request ID returns
//!    it from `drain_answers`.
//!
//! # A read (diss. §6.4)
//!
//! 1. `submit` passes the query to the gateway. All waiting reads share one ReadIndex request.
//! 2. The request reaches the leader's core, through `relay` or in a message. The core records its
//!    commit index, or the index of its no-op if that has not committed yet. It confirms the
//!    request once a majority has acknowledged a later heartbeat, which needs no disk write.
//! 3. On the server that accepted the read, `take_tasks` returns the query after the entries up to
//!    that index. It is executed and answered like a write in steps 6 and 7.
//!
//! A leader that holds a lease (`lease.rs`, off by default) needs no heartbeat in step 2.
//!
//! # A key that expires
//!
//! The leader stamps every entry with the *log time* ([`clock`]). `SET k v EX 10` expires ten
//! seconds after the timestamp of its entry, and `finished` reports the next expiry time to the
//! server. If that time comes and no client writes, the leader appends an entry that carries only a
//! timestamp. Every state machine expires the key when it applies that entry.

mod append_queue;
pub(crate) mod apply;
pub(crate) mod blocking;
pub(crate) mod bootstrap;
pub mod clock;
mod clock_offset;
mod compat;
mod directories;
pub mod divergence;
mod downtime;
mod exclusion;
pub(crate) mod executed;
mod foreign;
mod handoff;
mod health;
mod inputs;
mod large_entry;
mod late_entries;
mod lease;
mod outputs;
mod relay;
mod replicas;
mod roster;
mod space;
mod store_stats;
pub(crate) mod task;
mod time_of_day;
mod timestamps;
mod upgrade;
mod users;

use std::collections::{BTreeMap, BTreeSet};

use self::append_queue::AppendQueue;
pub use self::apply::ApplyLimits;
use self::clock::LogClock;
pub(crate) use self::clock_offset::CLOCK_OFFSET_EXCESS_MS_MAX;
use self::clock_offset::RecordedOffset;
#[doc(hidden)]
pub use self::compat::*;
use self::directories::Directories;
use self::divergence::Divergence;
use self::downtime::Restart;
pub use self::exclusion::{Exclusion, RemovalNotice};
use self::foreign::ForeignEntries;
pub use self::handoff::{LocalHandoff, SnapshotHandoff};
use self::health::Health;
pub use self::health::Unhealthy;
use self::large_entry::LargeEntry;
use self::late_entries::Lateness;
pub(crate) use self::late_entries::may_set_deadline;
use self::lease::{LeaseWait, OwnLeases};
pub use self::outputs::Work;
use self::roster::Places;
pub use self::roster::{Admission, AdmissionError, AdmissionStep, Contact};
pub use self::store_stats::StoreStats;
use self::time_of_day::TimeOfDay;
use self::upgrade::Versions;
pub use self::users::RecoveredUsers;
use crate::gateway::message::GatewayMessage;
use crate::gateway::{self, Gateway};
use crate::kv::cluster::ClusterState;
use crate::raft::message::Message;
use crate::raft::quorum::Membership;
use crate::raft::types::{Index, ServerId, Timestamp};
use crate::raft::{self, Raft, Recovered};

/// A Raft core, its gateway and its log clock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Server {
    raft: Raft,
    gateway: Gateway,
    append_queue: AppendQueue,
    large_entry: Option<LargeEntry>,
    clock: LogClock,
    lateness: Lateness,
    time_of_day: TimeOfDay,
    recorded_offset: Option<RecordedOffset>,
    /// Present until the log changes for the first time.
    restart: Option<Restart>,
    /// Peers that have connected and not sent a message yet.
    newly_connected: BTreeSet<ServerId>,
    /// Each follower's match index at the time of its last disk usage report.
    match_at_space_report: BTreeMap<ServerId, Option<Index>>,
    /// A peer has rejoined and may know only an old timestamp. See [`clock`].
    timestamp_due: bool,
    own_leases: OwnLeases,
    lease_wait: LeaseWait,
    divergence: Divergence,
    health: Health,
    /// The applier's last report on the store.
    store: StoreStats,
    /// See [`observe_store_memory`](Self::observe_store_memory).
    store_memory_bytes: Option<u64>,
    /// The applier's last report on the cluster.
    cluster: ClusterState,
    versions: Versions,
    directories: Directories,
    places: Places,
    foreign: ForeignEntries,
    /// A member has sent a [`RemovalNotice`], and no leader has sent entries since.
    has_removal_notice: bool,
    /// See [`Exclusion::ClusterExists`].
    is_suspended: bool,
    /// Ticks until a full leader may try again to transfer leadership.
    transfer_backoff_ticks: u32,
}

/// The messages that one server sends another in one frame: the result of `take_messages`, and the
/// input of `step`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Messages {
    /// The core's messages, which are processed first.
    pub raft: Vec<Message>,
    /// The gateway's messages.
    pub gateway: Vec<GatewayMessage>,
}

impl Messages {
    /// Whether there is nothing to send.
    pub fn is_empty(&self) -> bool {
        self.raft.is_empty() && self.gateway.is_empty()
    }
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
        let mut versions = Versions::default();
        versions.observe_entries(&recovered.entries);
        let lease_wait = LeaseWait::at_start(&recovered);
        let raft = Raft::new(id, membership, raft_options, recovered, seed);
        let clock = LogClock::new(raft.last_timestamp());
        let restart = Some(Restart::new(raft.log()));
        let lateness = Lateness::new(raft.log());
        let gateway = Gateway::new(id, incarnation, gateway_options);
        let divergence = Divergence::default();
        Server {
            raft,
            gateway,
            append_queue: AppendQueue::default(),
            large_entry: None,
            clock,
            lateness,
            time_of_day: TimeOfDay::default(),
            recorded_offset: None,
            restart,
            newly_connected: BTreeSet::new(),
            match_at_space_report: BTreeMap::new(),
            timestamp_due: false,
            own_leases: OwnLeases::default(),
            lease_wait,
            divergence,
            health: Health::default(),
            store: StoreStats::default(),
            store_memory_bytes: None,
            cluster: ClusterState::default(),
            versions,
            directories: Directories::default(),
            places: Places::default(),
            foreign: ForeignEntries::new(incarnation),
            has_removal_notice: false,
            is_suspended: false,
            transfer_backoff_ticks: 0,
        }
    }

    /// The Raft core.
    pub fn raft(&self) -> &Raft {
        &self.raft
    }

    /// The number of ticks until one may have an effect, where 1 means the next tick. The caller
    /// may deliver the earlier ticks late, but must do so before any other input. Any input
    /// invalidates the result.
    pub fn ticks_until_due(&self, tick_ms: u64) -> u32 {
        if !self.gateway.is_idle() || self.raft.is_leader() && self.offset_due_ms().is_some() {
            return 1;
        }
        if self.has_roster_work() || self.wants_lease() {
            return 1;
        }
        let until_timestamp =
            if self.raft.is_leader() { self.ms_until_timestamp() } else { u64::MAX };
        let until_timestamp = u32::try_from(until_timestamp / tick_ms).unwrap_or(u32::MAX);
        self.raft.ticks_until_due().min(until_timestamp).max(1)
    }

    /// This server's estimate of the current log time.
    pub fn log_time(&self) -> Timestamp {
        self.clock.now()
    }

    /// The applier's last report on the store.
    pub fn store(&self) -> StoreStats {
        self.store
    }

    /// The gateway.
    pub fn gateway(&self) -> &Gateway {
        &self.gateway
    }
}
