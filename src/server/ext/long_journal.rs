//! A journal that is longer than the log in memory.
//!
//! A snapshot rewrites the whole store. If one were due after a fixed amount of log, the cost of a
//! write would grow with the store. So a snapshot is due when the log is as large as the last
//! snapshot (the dissertation, §5.1.2). Most of that log is only on disk, because the core drops
//! fully replicated entries from memory.
//!
//! A restart must not bring those entries back into memory. The driver therefore stores
//! [`Server::last_compacted`] now and then. At the next start, [`Restart`] applies the entries up
//! to that one as they are read: they are committed, and no other server needs them. An outdated
//! value leaves more entries in memory, up to [`Restart::limit_memory`].

use std::collections::VecDeque;

use crate::kv::StateMachine;
use crate::raft::Recovered;
use crate::raft::quorum::Membership;
use crate::raft::types::{Entry, EntryId, Index, Payload, SnapshotId};
use crate::server::Server;
use crate::server::apply::{self, Observer, Task};
use crate::server::executed::Executed;

/// Which thresholds of the core's options give way to the size of the last snapshot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ScaledThresholds {
    pub(crate) bytes: bool,
    pub(crate) entries: bool,
}

/// How much of the log the driver has memory for. The core's options are the floor.
#[derive(Clone, Copy, Default)]
pub(crate) struct LogRetention {
    pub(crate) tail_bytes: u64,
    /// For a follower that has been sent a snapshot.
    pub(crate) catch_up_bytes: u64,
    /// For any member that lags or is down.
    pub(crate) lag_bytes: u64,
}

/// The indexes after which the log stays in memory, even if a snapshot covers it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::server) struct KeptLog {
    pub(super) for_archive: Option<Index>,
    for_members: Option<Index>,
}

impl KeptLog {
    pub(super) fn earliest(self) -> Option<Index> {
        self.for_archive.into_iter().chain(self.for_members).min()
    }
}

impl Server {
    pub(crate) fn scale_thresholds(&mut self, scaled: ScaledThresholds) {
        self.scaled_thresholds = scaled;
        self.set_log_retention(LogRetention::default());
    }

    /// It also sets the thresholds for the next snapshot, so call it at each tick.
    pub(crate) fn set_log_retention(&mut self, retention: LogRetention) {
        let LogRetention { tail_bytes, catch_up_bytes, lag_bytes } = retention;
        // Beyond this, a snapshot is less to send.
        let lag_bytes = lag_bytes.min(self.store().snapshot_bytes());
        self.kept_log.for_members = self.lagging_index(lag_bytes);
        self.raft.keep_log_after(self.kept_log.earliest());

        let mut options = self.snapshot_options.clone();
        options.catch_up_bytes_max = options.catch_up_bytes_max.max(catch_up_bytes);
        options.tail_bytes = options.tail_bytes.max(tail_bytes);
        options.fully_replicated_tail_bytes = options.fully_replicated_tail_bytes.max(tail_bytes);

        // Only a snapshot frees the entries that an absent voter lacks. So the unscaled thresholds
        // still limit the log in memory, unless memory is spare.
        let log = self.raft.log();
        let before_tail = log.index_before(log.last_index(), options.fully_replicated_tail_bytes);
        let is_short = log.bytes_between(log.base().index, before_tail) < options.log_bytes_max
            && before_tail.0 - log.base().index.0 < options.log_entries_max;
        // A second snapshot must not start only because the first has yet to free its entries.
        let is_shrinking = self.raft.snapshots().is_being_written() || self.raft.is_compacting();
        let fits_in_memory = is_short
            || log.bytes_between(log.base().index, before_tail) < lag_bytes
            || lag_bytes > options.log_bytes_max && is_shrinking;
        if fits_in_memory && self.scaled_thresholds.bytes {
            // The store may have shrunk since its last snapshot.
            let bytes = self.raft.snapshots().newest_bytes().min(2 * self.store_memory_bytes());
            options.log_bytes_max = options.log_bytes_max.max(bytes.min(self.journal_bytes_max));
        }
        if fits_in_memory && self.scaled_thresholds.entries {
            options.log_entries_max = u64::MAX;
        }
        self.raft.set_log_retention(options);
    }

    /// The last entry of the slowest member that lacks less than `bytes_max`. A follower keeps the
    /// log too, because it may be the leader when that member returns.
    fn lagging_index(&self, bytes_max: u64) -> Option<Index> {
        let log = self.raft.log();
        let is_within_reach = |index: &Index| {
            // A new member can hear of a fully replicated index beyond its own log.
            (log.base().index..=log.last_index()).contains(index)
                && log.bytes_between(*index, log.last_index()) < bytes_max
        };
        // "Fully replicated" leaves out a read replica that is down.
        let of_replicas = self
            .raft
            .read_replicas()
            .filter_map(|it| self.raft.progress(it))
            .map(|it| it.match_index);
        of_replicas.chain([self.raft.snapshots().fully_replicated]).filter(is_within_reach).min()
    }

    /// Whether a server cannot catch up until the snapshot that is being written here is complete.
    pub(crate) fn is_snapshot_awaited(&self) -> bool {
        let raft = &self.raft;
        let waits = |peer| {
            let next = raft.progress(peer).map(|progress| progress.match_index.next());
            !raft.is_silent(peer) && next.is_some_and(|it| raft.is_beyond_log_and_snapshot(it))
        };
        raft.snapshots().incoming().is_some() || raft.peers().any(waits)
    }

    /// Keeps the scaled threshold within what the disk can hold.
    pub(crate) fn limit_journal(&mut self, bytes_max: u64) {
        self.journal_bytes_max = bytes_max;
    }

    /// The applied entries that a restart would read into memory again.
    pub(crate) fn reloaded_log_bytes(&self) -> u64 {
        let log = self.raft.log();
        let in_memory = log.bytes_between(log.base().index, self.raft.last_applied());
        in_memory.min(self.raft.bytes_after_snapshot())
    }

    /// The last entry that is in neither memory nor a snapshot. As with the commit index, it may
    /// be stored only once the current term is durable.
    pub(crate) fn last_compacted(&self) -> Option<EntryId> {
        let base = self.raft.log().base();
        let snapshot = self.raft.snapshots().newest().last;
        let is_safe = snapshot.index < base.index && base.index <= self.last_durable_commit().index;
        is_safe.then_some(base)
    }
}

/// Divides the entries after the newest snapshot between the state machine and the log in memory.
#[derive(Debug, Default)]
pub(crate) struct Restart {
    snapshot: SnapshotId,
    /// The entries up to this index are applied as they are read.
    pub(crate) compacted: Index,
    applied_bytes: u64,
    kept: VecDeque<Entry>,
    kept_bytes: u64,
    /// The arguments of `limit_memory`.
    limit: (u64, Index),
    /// `recovered.snapshot` and `membership` advance with each applied entry.
    recovered: Recovered,
    membership: Membership,
}

impl Restart {
    /// `recovered` has no entries yet, and `membership` is the one at its snapshot. `compacted` is
    /// an earlier result of `last_compacted` that the journal holds.
    pub(crate) fn new(
        recovered: Recovered,
        membership: Membership,
        compacted: Option<EntryId>,
    ) -> Restart {
        let snapshot = recovered.snapshot;
        let compacted = compacted.unwrap_or_default().index;
        let limit = (u64::MAX, Index::ZERO);
        Restart { snapshot, compacted, limit, recovered, membership, ..Restart::default() }
    }

    /// Also applies entries up to `committed` while more than `bytes_max` would be kept. This is a
    /// last resort, because a follower that lacks them must wait for a new snapshot.
    pub(crate) fn limit_memory(self, bytes_max: u64, committed: Index) -> Restart {
        Restart { limit: (bytes_max, committed), ..self }
    }

    /// Takes the journal's next entry.
    pub(crate) fn push(
        &mut self,
        entry: Entry,
        machine: &mut StateMachine,
        mut observer: impl Observer,
    ) {
        self.kept_bytes += entry.bytes() as u64;
        self.kept.push_back(entry);
        let (bytes_max, committed) = self.limit;
        while let Some(entry) = self.kept.pop_front_if(|Entry { id, .. }| {
            id.index <= self.compacted || self.kept_bytes > bytes_max && id.index <= committed
        }) {
            self.apply(entry, machine, &mut observer);
        }
    }

    fn apply(&mut self, entry: Entry, machine: &mut StateMachine, observer: &mut impl Observer) {
        self.kept_bytes -= entry.bytes() as u64;
        self.recovered.snapshot = SnapshotId { last: entry.id, timestamp: entry.timestamp };
        self.applied_bytes += entry.bytes() as u64;
        if let Payload::Membership(members) = &entry.payload {
            self.membership = members.clone();
        }
        let task = Task::Apply(entry.into());
        observer.before(machine, &task);
        if let Task::Apply(entry) = task {
            apply::apply(machine, entry, &mut Executed::default(), &mut Vec::new());
        }
        drop(machine.take_garbage());
    }

    /// `create` passes its arguments to [`Server::new`].
    pub(crate) fn finish(self, create: impl FnOnce(Membership, Recovered) -> Server) -> Server {
        let recovered = Recovered { entries: self.kept.into(), ..self.recovered };
        let mut server = create(self.membership, recovered);
        if self.applied_bytes > 0 {
            server.raft.resume_early_compaction(self.snapshot, self.applied_bytes);
        }
        server
    }
}
