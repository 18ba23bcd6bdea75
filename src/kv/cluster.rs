//! What the servers agree on about the cluster itself, beside the keys.
//!
//! All servers must understand every entry and give it the same meaning, but a cluster is upgraded
//! one server at a time. So the log decides which commands and rules are in force, not the binary.
//! That is the *cluster version*. A log starts at [`ClusterVersion::V1`], and the leader raises it
//! with a [`Control`] entry (`server/ext/upgrade.rs`).
//! Entries before that one keep their old meaning, however often they are replayed. The module
//! `since` lists the rules of each version.

pub(crate) mod since;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::budget::EntryBudget;
pub use super::budget::{MemberBudgets, MemberLimits};
use super::digest::{Digest, Kind};
use super::redis_version::RedisVersion;
use super::roster::{Roster, RosterChange};
use super::validate::{Validation, ensure};
use crate::config::naming::list;

/// Identifies a set of commands and of rules for executing them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClusterVersion(pub u32);

impl ClusterVersion {
    /// The version of a log without a [`Control`] entry.
    pub const V1: ClusterVersion = ClusterVersion(1);
    /// Adds `Control` entries, users, the roster, [calls](super::request::Call), databases,
    /// scripts, channels and leases.
    pub const V6: ClusterVersion = ClusterVersion(6);
    /// Gives each entry a budget of time and memory that travels in the log. Commands follow
    /// Redis 7.2 and its later corrections, where version 6 follows Redis 7.0.
    pub const V7: ClusterVersion = ClusterVersion(7);
    /// Keeps the store, the table of ONCE and the tombstones within the smallest member's memory.
    /// Adds leases and locks for clients.
    pub const V8: ClusterVersion = ClusterVersion(8);
    /// Lets servers hold pops by default, and makes them prove a secret to each other.
    pub const V9: ClusterVersion = ClusterVersion(9);
    /// Lets any write confirm the held pops of its connection.
    pub const V10: ClusterVersion = ClusterVersion(10);
    /// The version of the last release. Older logs are replayed, but a peer must support this one,
    /// and no write is appended below it.
    pub const OLDEST_SERVED: ClusterVersion = ClusterVersion::V9;
    /// The highest version that this build supports.
    ///
    /// After you raise it, the build fails until `DIRECTORY_FORMAT_MAX` is raised too, which keeps
    /// older binaries out of the data directory. Add a golden log for the new version to
    /// `tests/storage/golden/replay.rs`. Set `OLDEST_SERVED` and `src/sim/world/release.rs` to the
    /// last release, so that the simulator upgrades from it.
    pub const LATEST: ClusterVersion = ClusterVersion::V10;

    /// Whether every rule that this build knows holds at this version.
    pub(crate) fn is_latest(self) -> bool {
        self >= ClusterVersion::LATEST
    }

    pub(crate) fn redis_version(self) -> RedisVersion {
        if self >= since::REDIS_7_4 { RedisVersion::LATEST } else { RedisVersion::OLD }
    }

    /// Whether this build can execute entries at this version. Only development builds wrote the
    /// versions 2 to 5.
    pub(crate) fn is_supported(self) -> bool {
        self == ClusterVersion::V1 || (ClusterVersion::V6..=ClusterVersion::LATEST).contains(&self)
    }

    /// Whether only a later release can execute entries at this version.
    pub(crate) fn is_too_new(self) -> bool {
        self > ClusterVersion::LATEST
    }
}

impl Default for ClusterVersion {
    fn default() -> ClusterVersion {
        ClusterVersion::V1
    }
}

impl fmt::Display for ClusterVersion {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(out)
    }
}

/// A command that the leader appends on its own behalf. It has no request id and no reply, so
/// applying it twice must be harmless. Postcard encodes by position: add variants at the end.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Control {
    /// Raises the cluster version to this one, unless it is already as high.
    RaiseVersion(ClusterVersion),
    /// Sets the time of day to log time plus this many milliseconds.
    SetTimeOffset(i64),
    /// Binds each server id to the id of its data directory, unless it is bound already.
    RecordDirectories(Vec<(u32, u64)>),
    /// Changes the roster.
    Roster(Vec<RosterChange>),
    /// Gives the leader a lease for reads.
    TakeLease,
    /// Ends the leader's lease early.
    EndLease,
    /// Replaces the budgets of all members. Later entries get the smallest.
    RecordBudgets(MemberBudgets),
    /// Raises the offset between log indexes and the indexes that clients see to this.
    SetIndexOffset(u64),
    /// Like `RecordBudgets`, with each member's limits on the replicated state.
    RecordLimits(MemberLimits),
    /// Advances the time of the clients' leases, and ends those that have run out.
    LeaseTick {
        /// The log time at which the leader was elected.
        elected_at_ms: u64,
    },
}

impl Control {
    /// The entry that replaces the records of all members, in the oldest form that holds them.
    pub(crate) fn recording(budgets: MemberBudgets) -> Control {
        match budgets.smallest_limits() {
            Some(_) => Control::RecordLimits(MemberLimits(budgets)),
            None => Control::RecordBudgets(budgets),
        }
    }

    /// The inverse of `recording`.
    pub(crate) fn into_budgets(self) -> Option<MemberBudgets> {
        match self {
            Control::RecordBudgets(it) | Control::RecordLimits(MemberLimits(it)) => Some(it),
            _ => None,
        }
    }
}

impl fmt::Display for Control {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Control::RaiseVersion(version) => write!(out, "cluster version {version}"),
            Control::RecordDirectories(directories) => {
                out.write_str("data directories")?;
                directories.iter().try_for_each(|(server, id)| write!(out, " n{server}={id:016x}"))
            }
            Control::SetTimeOffset(ms) => write!(out, "time of day is log time {ms:+} ms"),
            Control::SetIndexOffset(offset) => write!(out, "clients see each index + {offset}"),
            Control::TakeLease => out.write_str("lease"),
            Control::LeaseTick { .. } => out.write_str("lease time"),
            Control::EndLease => out.write_str("end of lease"),
            Control::RecordBudgets(it) | Control::RecordLimits(MemberLimits(it)) => it.fmt(out),
            Control::Roster(changes) => {
                write!(out, "roster: {}", list(changes, "; "))
            }
        }
    }
}

/// What the cluster remembers about a server id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IdUse {
    Unused,
    /// It belongs to the data directory with this id.
    Directory(u64),
    /// It has a session, but its directory was not recorded, as at version 1.
    UnknownDirectory,
}

impl IdUse {
    /// Whether the id may be handed to this data directory, or to one that is not known yet.
    pub(crate) fn is_free_for(self, directory: Option<u64>) -> bool {
        self == IdUse::Unused || Some(self) == directory.map(IdUse::Directory)
    }
}

/// The replicated facts about the cluster. At version 1 it is always the default, and is left out
/// of snapshots and of the state hash. Its fields, in order, are part of the snapshot format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ClusterState {
    version: ClusterVersion,
    time_offset_ms: Option<i64>,
    /// The index of the entry that first set the offset.
    time_offset_since: Option<u64>,
    /// Every server id that has been used, with the id of its data directory if that is known.
    /// It grows with every replacement, and is shared because the state is cloned for each batch.
    directories: Arc<BTreeMap<u32, Option<u64>>>,
    /// It has a snapshot record and a hash of its own.
    #[serde(skip)]
    pub(super) roster: Roster,
    /// A leader has taken a lease at some time. This too has a snapshot record of its own.
    #[serde(skip)]
    pub(crate) has_had_lease: bool,
    /// It has a snapshot record of its own, unless it is 0.
    #[serde(skip)]
    pub(super) index_offset: u64,
    /// These have a snapshot record of their own, unless they are empty.
    #[serde(skip)]
    member_budgets: MemberBudgets,
    /// The smallest of them, which every entry reads.
    #[serde(skip)]
    entry_budget: EntryBudget,
}

impl RosterChange {
    /// The cluster version below which it has no effect.
    pub(crate) fn version_needed(&self) -> ClusterVersion {
        match self {
            RosterChange::MarkReadReplica(_) => since::READ_REPLICAS,
            RosterChange::Vacate(_) => since::VACATED_PLACES,
            _ => since::ROSTER,
        }
    }
}

impl ClusterState {
    /// The cluster version.
    pub fn version(&self) -> ClusterVersion {
        self.version
    }

    /// The time of day minus log time, once a leader has set it.
    pub fn time_offset_ms(&self) -> Option<i64> {
        self.time_offset_ms
    }

    /// The server in each place. It is empty at version 1.
    pub fn roster(&self) -> &Roster {
        &self.roster
    }

    /// The limits of the next entry.
    pub(crate) fn entry_budget(&self) -> EntryBudget {
        self.entry_budget
    }

    /// The same, or `None` until the log has set a budget.
    pub(crate) fn budget_in_force(&self) -> Option<EntryBudget> {
        self.member_budgets.smallest()
    }

    /// What each member can afford. It is empty below version 7.
    pub(crate) fn member_budgets(&self) -> &MemberBudgets {
        &self.member_budgets
    }

    pub(super) fn set_member_budgets(&mut self, budgets: MemberBudgets) {
        self.entry_budget = budgets.smallest().unwrap_or_default();
        self.member_budgets = budgets;
    }

    /// What is added to a log index wherever a client uses it: in versions, feeds, LASTINDEX and
    /// WAITINDEX. The sum is the *visible index*. The offset is 0 unless the cluster was restored.
    pub(crate) fn index_offset(&self) -> u64 {
        self.index_offset
    }

    pub(super) fn time_offset_since(&self) -> Option<u64> {
        self.time_offset_since
    }

    pub(crate) fn id_use(&self, server: u32) -> IdUse {
        match self.directories.get(&server) {
            None => IdUse::Unused,
            Some(&Some(directory)) => IdUse::Directory(directory),
            Some(None) => IdUse::UnknownDirectory,
        }
    }

    pub(crate) fn used_ids(&self) -> impl Iterator<Item = u32> {
        self.directories.keys().copied()
    }

    /// A restored cluster has new servers, which may use any id.
    pub(super) fn forget_servers(&mut self) {
        (self.directories, self.roster) = Default::default();
        self.set_member_budgets(MemberBudgets::default());
    }

    /// `with_session` are the servers that have had a command applied.
    pub(super) fn apply(
        &mut self,
        index: u64,
        control: &Control,
        with_session: impl Iterator<Item = u32>,
    ) {
        match *control {
            Control::RecordDirectories(ref directories) => {
                for &(server, directory) in directories {
                    self.bind(server, directory);
                }
            }
            Control::TakeLease => self.has_had_lease |= self.version >= since::READ_LEASES,
            Control::EndLease | Control::LeaseTick { .. } => {}
            Control::SetIndexOffset(_) if self.version < since::INDEX_OFFSET => {}
            Control::SetIndexOffset(offset) => self.index_offset = self.index_offset.max(offset),
            Control::RecordBudgets(_) if self.version < since::ENTRY_BUDGETS => {}
            Control::RecordBudgets(ref budgets) => self.set_member_budgets(budgets.clone()),
            Control::RecordLimits(_) if self.version < since::STATE_LIMITS => {}
            Control::RecordLimits(ref limits) => self.set_member_budgets(limits.0.clone()),
            Control::Roster(ref changes) => changes.iter().for_each(|it| self.change_roster(it)),
            Control::RaiseVersion(version) => {
                assert!(
                    version.is_supported(),
                    "State Machine Safety: this build does not support cluster version {version}"
                );
                self.version = self.version.max(version);
                // A session is the only trace of a server that was removed at version 1.
                for server in with_session.filter(|_| version >= since::DIRECTORY_IDS) {
                    Arc::make_mut(&mut self.directories).entry(server).or_default();
                }
            }
            Control::SetTimeOffset(offset_ms) => {
                self.time_offset_ms = Some(offset_ms);
                self.time_offset_since.get_or_insert(index);
            }
        }
    }

    /// The first binding of an id is final.
    fn bind(&mut self, server: u32, directory: u64) {
        Arc::make_mut(&mut self.directories).entry(server).or_default().get_or_insert(directory);
    }

    fn change_roster(&mut self, change: &RosterChange) {
        if self.version < change.version_needed() {
            return;
        }
        let RosterChange::Admit { server, directory, .. } = *change else {
            self.roster.apply(change);
            return;
        };
        if self.id_use(server).is_free_for(directory)
            && self.roster.apply(change)
            && let Some(directory) = directory
        {
            self.bind(server, directory);
        }
    }

    pub(super) fn hash(&self) -> u64 {
        let budgets = &self.member_budgets;
        let bytes = match budgets.smallest_limits() {
            Some(_) => postcard::to_vec(&(self, MemberLimits(budgets.clone()))),
            None if budgets.is_empty() => postcard::to_vec(self),
            None => postcard::to_vec(&(self, budgets)),
        };
        let bytes = bytes.expect("writing to memory cannot fail");
        let digest = Digest::of(Kind::Cluster).bytes(&bytes);
        let digest = if self.index_offset > 0 { digest.number(self.index_offset) } else { digest };
        if self.has_had_lease { digest.number(1).value() } else { digest.value() }
    }

    /// Checks a state that was read from a snapshot.
    pub(super) fn validate(&self) -> Validation {
        let is_known = self.version >= since::CONTROL_ENTRIES && self.version.is_supported();
        ensure(is_known, "the cluster version is out of range")
    }
}
