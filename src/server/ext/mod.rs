//! What a server does besides passing requests between its gateway and its core.
//!
//! | module | job |
//! |---|---|
//! | `time` | keeps log time across restarts and failovers, and replicates the time of day |
//! | `read_lease` | lets a leader answer reads without a round trip |
//! | `lease_time` | advances the time of the clients' leases while the cluster can commit |
//! | `upgrade` | raises the cluster version, and keeps old peers out |
//! | `budget` | keeps each entry, and the state, within what every member can afford |
//! | `restore` | moves a restored cluster to indexes that no earlier restore has used |
//! | `roster` | adds and replaces servers, and binds their ids to data directories |
//! | `space` | refuses writes and transfers leadership when disks are full |
//! | `large_writes` | makes writes take turns while a large one is involved |
//! | `foreign` | tells this server's entries from those of an earlier server with its id |
//! | `exclusion` | notices that this server is not a member |
//! | `health` | notices that this server is cut off or behind |
//! | `elections` | counts the changes of the leader that nobody has asked for |
//! | `long_journal` | makes the snapshots of a large store rare, and restarts from its long log |
//! | `archive` | hands executed entries to the log archiver |
//! | `divergence` | compares state hashes |
//! | `rollback` | keeps committed entries from a leader that lacks them |
//! | `users`, `replicas` | answer the driver's questions about users and copies of an entry |
//!
//! No extension runs for an ordinary request. They run at a tick, and in `upkeep`. Whatever changes
//! a fact that `upkeep` depends on must set `is_upkeep_due`, so that the extensions' entries
//! precede the next write.

mod archive;
pub(super) mod budget;
pub mod divergence;
pub(super) mod elections;
pub(super) mod exclusion;
pub(super) mod foreign;
pub(super) mod health;
pub(super) mod large_writes;
pub(super) mod lease_time;
pub(super) mod long_journal;
pub(super) mod read_lease;
mod replicas;
pub(super) mod restore;
pub(super) mod rollback;
pub(super) mod roster;
pub(super) mod space;
pub(super) mod time;
pub(super) mod upgrade;
pub(super) mod users;

use super::Server;

impl Server {
    /// Reacts to a tick, or to a change of the leader, the members, the cluster state, the disks or
    /// the wall clock. While something is left to do, it runs again after the next input.
    pub(super) fn upkeep(&mut self) {
        self.publish_log_time();
        self.observe_space();
        self.foreign.observe_leader(&self.raft);
        self.large_writes.observe_leader(&self.raft);
        self.observe_leadership();
        self.observe_election_for_lease_time();
        self.raise_version_if_supported();
        self.leave_used_indexes();
        self.record_budgets();
        self.record_directories();
        self.correct_time_of_day();
        self.time.may_need_clock_offset = true;
        self.is_upkeep_due = !self.gateway.all_have_space()
            || self.raft.is_leader()
                && (!self.log_has_version(self.versions.supported)
                    || self.is_index_offset_due()
                    || self.has_directory_work()
                    || self.awaits_budget_records()
                    || self.budgets_due().is_some()
                    || self.offset_due_ms().is_some());
    }

    /// Runs after the core's tick.
    pub(super) fn tick_extensions(&mut self) {
        self.renew_read_lease_if_due();
        self.propose_lease_tick_if_due();
        self.propose_timestamp_if_due();
        self.space.transfer_leadership_if_full(&mut self.raft, &self.gateway);
        self.tick_roster();
        self.follow_store_limit();
        self.measure_health();
    }

    /// The number of ticks until one may have an effect, where 1 means the next tick. The caller
    /// may deliver the earlier ticks late, but must do so before any other input. Any input
    /// invalidates the result.
    pub fn ticks_until_due(&self, tick_ms: u64) -> u32 {
        if !self.gateway.is_idle() || self.raft.is_leader() && self.offset_due_ms().is_some() {
            return 1;
        }
        if self.has_roster_work()
            || self.read_leases.is_wanted(&self.raft, self.clock.monotonic_ms())
        {
            return 1;
        }
        if self.budgets_due().is_some() {
            return 1;
        }
        let until_timestamp =
            if self.raft.is_leader() { self.ms_until_timestamp() } else { u64::MAX };
        let until_entry_ms = until_timestamp.min(self.ms_until_lease_tick().unwrap_or(u64::MAX));
        let until_entry = u32::try_from(until_entry_ms / tick_ms).unwrap_or(u32::MAX);
        self.raft.ticks_until_due().min(until_entry).max(1)
    }
}
