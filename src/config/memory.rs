//! The memory plan: one table that divides a server's memory into pools.
//!
//! Five pools take a fixed fraction of the memory, and the store's reserve follows from the store.
//! The others divide the rest by weight. Most pools have a ceiling, and what the ceilings leave
//! over on a large server goes to the snapshots. The shares add up to less than the memory.
//!
//! A share is a floor. Unless a pool decides the results of entries, it may also use memory that
//! the others leave free. `node/services/memory/shares.rs` has that rule.
//!
//! A setting replaces its pool's share. It lowers only the default of the store, and not below a
//! third of the memory, so the sum can exceed the memory.

use super::limits::{
    CHANGE_BUFFER_BYTES_MAX, COMPILED_BYTES_MAX, ENTRY_MEMORY_BYTES, ENTRY_MEMORY_BYTES_MIN,
    UNCOMMITTED_BYTES_MAX, UNDELIVERED_BYTES_MAX, USUAL_REQUEST_BYTES_MAX,
};
use super::{Origin, ServerConfig};

const MIB: u64 = 1 << 20;

/// The smallest server for which the shares add up.
pub(crate) const MEMORY_BYTES_MIN: u64 = 64 * MIB;

/// The store grows towards half of the memory, and then towards three fifths, as far as this much
/// is left beside it. It reaches them at 2 GiB and 6 GiB.
const BESIDE_HALF_BYTES: u64 = 1024 * MIB;
const BESIDE_THREE_FIFTHS_BYTES: u64 = 6 * 1024 * MIB / 5 * 2;

/// What a pool holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pool {
    /// Keys and values, stored scripts and subscriptions.
    Store,
    /// What the writes that drain a full store add to it.
    Reserve,
    /// All that one entry allocates. The server keeps this much free if it can, so it is also the
    /// space for the copies of a large request, and for loading a snapshot from the leader.
    Entry,
    /// The requests, transactions and unsent replies of all connections.
    Clients,
    /// Stacks, the buffers of files and links, users, and what the allocator keeps for reuse.
    Process,
    /// The replies and the clients that ONCE remembers.
    Once,
    /// What each connection takes while it is idle.
    Connections,
    /// The entries in memory. [`LogShares`] divides it.
    Log,
    /// The change buffer of FEED.
    Changes,
    /// Reads that are too slow for the applier, until their replies are complete.
    SlowReads,
    /// Removed values that wait to be freed.
    Garbage,
    /// Pops whose replies the clients have not received, and the counts of resets.
    Pops,
    /// The keys and prefixes that clients cache.
    Tracking,
    /// Messages that are applied and not yet passed to their subscribers.
    Subscribers,
    /// Lines that wait for the monitors, which share them.
    Monitors,
    /// Deleted keys, which WATCH remembers.
    Tombstones,
    CompiledScripts,
    /// Old values that a snapshot keeps alive while it is written, and the log that is kept for a
    /// follower while it receives one.
    Snapshots,
}

/// What happens when a pool needs more than it can get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WhenFull {
    /// The work continues once memory has been freed.
    Wait,
    /// The oldest contents are dropped, and a client that depends on them is told.
    Drop,
    /// The request gets an error, and is not executed.
    Refuse,
}

#[derive(Clone, Copy)]
enum Share {
    /// One part in this many of the memory.
    Fraction(u64),
    /// The same in whole MiB, for a share that decides the results of entries. A machine's memory
    /// differs by a few pages from one boot to the next.
    Rounded(u64),
    /// See [`store_reserve_bytes`].
    OfStore,
    /// This many of [`WEIGHTS`] parts of what the others leave.
    Weight(u64),
}

/// One more than the sum of the weights.
const WEIGHTS: u64 = 35;

/// What the weights divide on a server below [`MEMORY_BYTES_MIN`].
const WEIGHTED_BYTES_MIN: u64 = 4 * MIB;

const UNLIMITED: u64 = u64::MAX;

/// The pool, its name, its share, the floor and the ceiling of that share, and its behaviour.
type Row = (Pool, &'static str, Share, u64, u64, WhenFull);

pub(crate) const POOLS: usize = 18;

/// In the order of [`Pool`].
const TABLE: [Row; POOLS] = {
    use {Pool::*, Share::*, WhenFull::*};
    [
        (Store, "store", Fraction(3), 0, UNLIMITED, Refuse),
        (Reserve, "reserve", OfStore, 0, UNLIMITED, Refuse),
        (Entry, "entry", Rounded(4), ENTRY_MEMORY_BYTES_MIN, ENTRY_MEMORY_BYTES, Refuse),
        (Clients, "clients", Fraction(8), 4 * MIB, 256 * MIB, Wait),
        (Process, "process", Fraction(16), 8 * MIB, 64 * MIB, Wait),
        (Once, "once", Fraction(32), 4 * MIB, 290 * MIB, Drop),
        (Connections, "connections", Weight(3), 0, 128 * MIB, Refuse),
        (Log, "log", Weight(13), 0, 384 * MIB, Wait),
        (Changes, "changes", Weight(3), 0, CHANGE_BUFFER_BYTES_MAX as u64, Drop),
        (SlowReads, "slow_reads", Weight(2), 0, 256 * MIB, Wait),
        (Garbage, "garbage", Weight(1), 0, 256 * MIB, Wait),
        (Pops, "pops", Weight(2), 0, 80 * MIB, Refuse),
        (Tracking, "tracking", Weight(2), 0, 160 * MIB, Drop),
        (Subscribers, "subscribers", Weight(2), 0, UNDELIVERED_BYTES_MAX as u64, Drop),
        (Monitors, "monitors", Weight(1), 0, 16 * MIB, Drop),
        (Tombstones, "tombstones", Weight(1), 0, 288 * MIB, Drop),
        (CompiledScripts, "compiled_scripts", Weight(2), 0, COMPILED_BYTES_MAX as u64, Drop),
        (Snapshots, "snapshots", Weight(2), 0, UNLIMITED, Wait),
    ]
};

impl Pool {
    pub(crate) fn all() -> impl Iterator<Item = Pool> {
        TABLE.iter().map(|row| row.0)
    }

    /// Its name in INFO, the metrics and the dashboard.
    pub(crate) fn name(self) -> &'static str {
        TABLE[self as usize].1
    }

    pub(crate) fn when_full(self) -> WhenFull {
        TABLE[self as usize].5
    }
}

impl WhenFull {
    pub(crate) fn name(self) -> &'static str {
        match self {
            WhenFull::Wait => "wait",
            WhenFull::Drop => "drop",
            WhenFull::Refuse => "refuse",
        }
    }
}

/// The limit of each pool on one server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct MemoryPlan {
    /// The server's memory.
    pub(crate) memory_bytes: u64,
    limits: [u64; TABLE.len()],
    pub(crate) log: LogShares,
    has_fixed_history: bool,
}

/// How the log is kept within its pool.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LogShares {
    /// What the leader accepts before it has been applied and synced.
    pub(crate) backlog_bytes: u64,
    /// The growth in memory at which a snapshot is due.
    pub(crate) snapshot_bytes: u64,
    /// What is kept for followers that lag slightly.
    pub(crate) tail_bytes: u64,
}

impl MemoryPlan {
    pub(crate) fn new(memory_bytes: u64, config: &ServerConfig) -> MemoryPlan {
        let mut plan = MemoryPlan::by_default(memory_bytes);
        if config.limits.store_bytes == 0 {
            plan.enlarge_store();
        }
        plan.follow_limits(config);
        plan.follow_log_settings(config);
        if config.limits.store_bytes == 0 {
            plan.fit_store_beside_settings();
        }
        let snapshot_bytes = plan.bytes(Pool::Snapshots);
        let unused_bytes = (memory_bytes - memory_bytes / 128).saturating_sub(plan.total_bytes());
        plan.set(Pool::Snapshots, snapshot_bytes + unused_bytes);
        plan
    }

    pub(crate) fn by_default(memory_bytes: u64) -> MemoryPlan {
        let mut plan = MemoryPlan { memory_bytes, ..MemoryPlan::default() };
        let mut rest_bytes = memory_bytes;
        for (pool, _, share, floor, ceiling, _) in TABLE {
            let bytes = match share {
                Share::Fraction(divisor) => memory_bytes / divisor,
                Share::Rounded(divisor) => (memory_bytes / divisor + MIB / 2) / MIB * MIB,
                Share::OfStore => store_reserve_bytes(plan.bytes(Pool::Store)),
                Share::Weight(weight) => rest_bytes.max(WEIGHTED_BYTES_MIN) / WEIGHTS * weight,
            };
            plan.set(pool, bytes.clamp(floor, ceiling));
            if !matches!(share, Share::Weight(_)) {
                rest_bytes = rest_bytes.saturating_sub(plan.bytes(pool));
            }
        }
        plan
    }

    /// A large server gives more than a third to the store, because the other pools have ceilings.
    /// As far as necessary, that comes out of the shares of the pools that can borrow.
    fn enlarge_store(&mut self) {
        let memory_bytes = self.memory_bytes;
        let store_bytes =
            (memory_bytes / 2).min(memory_bytes.saturating_sub(BESIDE_HALF_BYTES)).max(
                (memory_bytes / 5 * 3).min(memory_bytes.saturating_sub(BESIDE_THREE_FIFTHS_BYTES)),
            );
        if store_bytes <= self.bytes(Pool::Store) {
            return;
        }
        self.set_store(store_bytes);
        let weighted = TABLE.iter().filter(|row| matches!(row.2, Share::Weight(_)));
        let borrowers = weighted.map(|row| row.0).filter(|pool| *pool != Pool::Tombstones);
        let excess_bytes = self.total_bytes().saturating_sub(memory_bytes - MIB);
        let total_bytes: u64 = borrowers.clone().map(|pool| self.bytes(pool)).sum();
        let kept = 1.0 - excess_bytes as f64 / total_bytes as f64;
        borrowers.for_each(|pool| self.set(pool, (self.bytes(pool) as f64 * kept) as u64));
    }

    /// The store has more than its third only as far as the settings leave memory for that.
    fn fit_store_beside_settings(&mut self) {
        let excess_bytes = self.total_bytes().saturating_sub(self.memory_bytes);
        let store_bytes = self.bytes(Pool::Store).saturating_sub(excess_bytes);
        self.set_store(store_bytes.max(self.memory_bytes / 3));
    }

    fn set_store(&mut self, bytes: u64) {
        self.set(Pool::Store, bytes);
        self.set(Pool::Reserve, store_reserve_bytes(bytes));
    }

    fn follow_limits(&mut self, config: &ServerConfig) {
        let set = &config.limits;
        if set.store_bytes > 0 {
            self.set_store(set.store_bytes);
            // The operator may know of a limit on the memory that the server cannot see.
            let implied = MemoryPlan::by_default(set.store_bytes.saturating_mul(3));
            self.set(Pool::Entry, self.bytes(Pool::Entry).min(implied.bytes(Pool::Entry)));
        }
        if set.entry_memory_bytes > 0 {
            self.set(Pool::Entry, set.entry_memory_bytes);
        }
        // Four of the largest requests or replies fit at once, if the fraction allows it.
        let largest_bytes = set.request_bytes.max(set.reply_bytes) as u64;
        let raised_bytes = (4 * largest_bytes).min(self.memory_bytes / 8);
        self.set(Pool::Clients, self.bytes(Pool::Clients).max(raised_bytes));
        if set.client_memory_bytes > 0 {
            self.set(Pool::Clients, set.client_memory_bytes as u64);
            self.set(Pool::Tracking, set.client_memory_bytes as u64 / 8 * 5);
        }
        if is_set(config, "limits.feed_history_bytes") {
            self.set(Pool::Changes, set.feed_history_bytes as u64);
            self.has_fixed_history = true;
        }
    }

    fn follow_log_settings(&mut self, config: &ServerConfig) {
        let pool_bytes = self.bytes(Pool::Log);
        let storage = &config.storage;
        // A request that is not large gets no turn of its own, so it must fit beside others.
        let usual_bytes = (USUAL_REQUEST_BYTES_MAX as u64 + MIB).min(pool_bytes / 2);
        let backlog_bytes = match is_set(config, "limits.uncommitted_bytes") {
            true => config.limits.uncommitted_bytes as u64,
            false => (pool_bytes / 6).clamp(usual_bytes, UNCOMMITTED_BYTES_MAX as u64),
        };
        // A setting may raise these, but the log must fit in memory while a voter is absent.
        let ceiling = |key, bytes| if is_set(config, key) { self.memory_bytes / 16 } else { bytes };
        let snapshot_bytes =
            storage.log_bytes_max().min(ceiling("storage.snapshot_bytes", pool_bytes / 3));
        let tail_bytes =
            storage.log_tail_bytes.min(ceiling("storage.log_tail_bytes", pool_bytes / 6));
        self.log = LogShares { backlog_bytes, snapshot_bytes, tail_bytes };
        self.set(
            Pool::Log,
            pool_bytes.max(backlog_bytes.saturating_add(snapshot_bytes + tail_bytes)),
        );
    }

    fn set(&mut self, pool: Pool, bytes: u64) {
        self.limits[pool as usize] = bytes;
    }

    pub(crate) fn bytes(&self, pool: Pool) -> u64 {
        self.limits[pool as usize]
    }

    /// Like [`bytes`](Self::bytes), to compare with sizes in memory.
    pub(crate) fn size(&self, pool: Pool) -> usize {
        usize::try_from(self.bytes(pool)).unwrap_or(usize::MAX)
    }

    /// The most that a pool may hold while memory is free.
    pub(crate) fn ceiling_bytes(&self, pool: Pool) -> usize {
        let bytes = match pool {
            Pool::Changes if self.has_fixed_history => 0,
            // It gives memory back only when a client reads, so it may borrow little.
            Pool::Tracking => self.bytes(Pool::Clients) / 8 * 5,
            // Held pops also count in the store, which one stalled worker must not fill.
            Pool::Pops => (self.bytes(Pool::Store) / 2).min(TABLE[pool as usize].4),
            Pool::Log | Pool::Clients => UNLIMITED,
            _ => TABLE[pool as usize].4,
        };
        self.size(pool).max(bytes as usize)
    }

    pub(crate) fn total_bytes(&self) -> u64 {
        self.limits.into_iter().fold(0, u64::saturating_add)
    }

    /// How much the log may grow while a snapshot is written, and about what a restart keeps of it.
    pub(crate) fn replay_bytes_max(&self) -> u64 {
        let pools = [Pool::Log, Pool::Clients, Pool::Snapshots];
        pools.map(|pool| self.bytes(pool)).into_iter().fold(0, u64::saturating_add)
    }

    /// The default limit on a request. One of this size is accepted only while most of the memory
    /// is free.
    pub(crate) fn request_bytes_max(&self) -> usize {
        usize::try_from(self.memory_bytes / 5).unwrap_or(usize::MAX).max(USUAL_REQUEST_BYTES_MAX)
    }

    /// What is wrong and what to do, if the pools do not fit in the memory.
    pub(crate) fn warning(&self) -> Option<(String, String)> {
        let default = MemoryPlan::by_default(self.memory_bytes);
        let is_raised = |pool: &Pool| self.bytes(*pool) > default.bytes(*pool) + MIB / 2;
        let raised = Pool::all().filter(|it| *it != Pool::Snapshots).filter(is_raised);
        let advice = match Vec::from_iter(raised.map(Pool::name)).join(", ") {
            names if names.is_empty() => "give it more memory".to_owned(),
            names => format!("give it more memory, or lower the settings for these pools: {names}"),
        };
        (self.total_bytes() > self.memory_bytes).then(|| {
            let total = self.total_bytes().div_ceil(MIB);
            let memory = self.memory_bytes / MIB;
            let what = format!(
                "the limits on memory add up to {total} MiB, but this server has {memory} MiB, so \
                 a heavy load may kill it"
            );
            (what, advice)
        })
    }
}

pub(crate) fn is_set(config: &ServerConfig, key: &str) -> bool {
    config.origin(key).is_some_and(|origin| origin != Origin::Default)
}

/// By how much the writes that take jobs from a queue may exceed the limit on the store. A small
/// store has a larger fraction, because its workers need as much.
pub(crate) fn store_reserve_bytes(store_bytes: u64) -> u64 {
    (store_bytes / 16).max((store_bytes / 4).clamp(MIB / 16, MIB))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::tests::server_with;

    fn plan(memory_mib: u64, settings: &str) -> MemoryPlan {
        MemoryPlan::new(memory_mib * MIB, &server_with(settings))
    }

    #[test]
    fn the_shares_add_up_to_less_than_the_memory_at_every_supported_size() {
        assert!(Pool::all().enumerate().all(|(position, pool)| pool as usize == position));
        let config = server_with("");
        let mut memory_bytes = MEMORY_BYTES_MIN;
        let mut store_bytes = 0;
        while memory_bytes < 1 << 44 {
            let plan = MemoryPlan::new(memory_bytes, &config);
            assert!(plan.total_bytes() < memory_bytes, "{plan:?}");
            assert_eq!(plan.warning(), None);
            assert!(plan.bytes(Pool::Store) >= store_bytes.max(memory_bytes / 3), "{plan:?}");
            store_bytes = plan.bytes(Pool::Store);
            assert!(Pool::all().all(|pool| plan.bytes(pool) >= MIB / 8), "{plan:?}");
            let LogShares { backlog_bytes, snapshot_bytes, tail_bytes } = plan.log;
            assert!(backlog_bytes + snapshot_bytes + tail_bytes <= plan.bytes(Pool::Log));
            memory_bytes += memory_bytes / 61;
        }
    }

    #[test]
    fn a_larger_server_gives_a_larger_part_to_the_store() {
        let mib = |memory| plan(memory, "").bytes(Pool::Store) / MIB;
        assert_eq!([96, 1536, 2048, 4096, 6144].map(mib), [32, 512, 1024, 2048, 3686]);
    }

    #[test]
    fn settings_that_fit_beside_a_third_for_the_store_cause_no_warning() {
        for setting in [
            "limits.entry_memory_bytes = '512MiB'",
            "limits.client_memory_bytes = '400MiB'",
            "limits.feed_history_bytes = '400MiB'",
            "storage.snapshot_bytes = '512MiB'",
        ] {
            for memory_mib in [4096, 6144, 8192, 64 << 10] {
                let plan = plan(memory_mib, setting);
                assert_eq!(plan.warning(), None, "{setting}");
                assert!(plan.bytes(Pool::Store) > plan.memory_bytes / 5 * 2, "{plan:?}");
            }
        }
    }

    #[test]
    fn a_large_server_has_the_defaults_of_the_settings() {
        let plan = plan(16 << 10, "");
        let config = server_with("");
        assert_eq!(plan.size(Pool::Changes), config.limits.feed_history_bytes);
        assert_eq!(plan.log.backlog_bytes, config.limits.uncommitted_bytes as u64);
        assert_eq!(plan.log.snapshot_bytes, config.storage.snapshot_bytes);
        assert_eq!(plan.log.tail_bytes, config.storage.log_tail_bytes);
    }

    #[test]
    fn the_entry_follows_the_memory_and_the_limit_on_the_store() {
        let mib = |memory, settings| plan(memory, settings).bytes(Pool::Entry) / MIB;
        assert_eq!([1, 256, 64 << 10].map(|memory| mib(memory, "")), [16, 64, 384]);
        let stores = ["limits.store_bytes = 4096", "limits.store_bytes = 89478485"];
        assert_eq!(stores.map(|store| mib(1024, store)), [16, 64]);
    }

    #[test]
    fn the_clients_follow_the_memory_and_the_largest_reply() {
        let mib = |memory, settings| plan(memory, settings).bytes(Pool::Clients) / MIB;
        assert_eq!([16, 256, 64 << 10].map(|memory| mib(memory, "")), [4, 32, 256]);
        assert_eq!(mib(64 << 10, "limits.reply_bytes = '128MiB'"), 512);
    }

    #[test]
    fn only_a_small_server_lowers_the_limit_on_requests() {
        assert_eq!([16, 160, 320].map(|mib| plan(mib, "").request_bytes_max() >> 20), [4, 32, 64]);
    }

    #[test]
    fn a_setting_is_kept_and_named_if_the_sum_is_too_large() {
        let settings = "limits.feed_history_bytes = '192MiB'\nlimits.store_bytes = '10MiB'";
        let small = plan(256, settings);
        assert_eq!([Pool::Changes, Pool::Store].map(|it| small.bytes(it) / MIB), [192, 10]);
        let (what, advice) = small.warning().expect("the sum is too large");
        assert!(what.contains("has 256 MiB") && advice.ends_with(": changes"), "{what}; {advice}");
        assert_eq!(plan(1024, settings).warning(), None);
    }
}
