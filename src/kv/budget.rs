//! How much time and memory one log entry may take, and how large the replicated state may grow.
//!
//! Every server executes every entry, so an entry that runs for long stalls the whole cluster, and
//! one that allocates too much kills it. Whether an entry is stopped must not depend on a server's
//! speed or settings, so the budget is replicated state, and what is spent is counted, not timed.
//! The leader records each member's own budget in the log (`server/ext/budget.rs`), and an entry
//! gets the smallest. From cluster version 8 on, the same record has the member's [`StateLimits`].

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::config::limits::{
    ENTRY_MEMORY_BYTES, ENTRY_MEMORY_BYTES_CEILING, ENTRY_MEMORY_BYTES_MIN, ENTRY_TIME_MS,
    ENTRY_TIME_MS_CEILING, ENTRY_TIME_MS_MIN,
};

/// The limits of one entry, from cluster version 7 on. Earlier versions have fixed limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct EntryBudget {
    /// Nominal time in a release build. Fixed factors convert it to counted work.
    pub(crate) time_ms: u32,
    /// All that the entry may allocate, whether it stores it or not, including its reply.
    pub(crate) memory_bytes: u64,
}

impl EntryBudget {
    /// The nearest budget that the settings allow.
    pub(crate) fn new(time_ms: u32, memory_bytes: u64) -> EntryBudget {
        EntryBudget {
            time_ms: time_ms.clamp(ENTRY_TIME_MS_MIN, ENTRY_TIME_MS_CEILING),
            memory_bytes: memory_bytes.clamp(ENTRY_MEMORY_BYTES_MIN, ENTRY_MEMORY_BYTES_CEILING),
        }
    }
}

impl Default for EntryBudget {
    fn default() -> EntryBudget {
        EntryBudget { time_ms: ENTRY_TIME_MS, memory_bytes: ENTRY_MEMORY_BYTES }
    }
}

impl fmt::Display for EntryBudget {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} ms and {} bytes", self.time_ms, self.memory_bytes)
    }
}

/// The memory that one server has for the parts of the replicated state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct StateLimits {
    /// For keys and values. The gateways enforce the smallest limit of any voter.
    pub(crate) store_bytes: u64,
    /// For all that ONCE remembers. The state machine enforces the smallest limit of any member.
    pub(crate) once_bytes: u64,
    /// Likewise for the tombstones of all databases.
    pub(crate) tombstone_bytes: u64,
}

/// The budget that one server can afford.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct MemberBudget {
    /// The incarnation of the server that reported this budget. It is 0 if the server had not
    /// reported a budget and the leader assumed one.
    pub(crate) incarnation: u64,
    pub(crate) budget: EntryBudget,
    /// The server's limits on the state; `None` until it has reported them, which needs cluster
    /// version 8. Version 7 encodes this struct without the limits, so they are serialized
    /// separately, as in [`MemberLimits`].
    #[serde(skip)]
    pub(crate) limits: Option<StateLimits>,
}

impl MemberBudget {
    pub(crate) fn new(incarnation: u64, budget: EntryBudget) -> MemberBudget {
        MemberBudget { incarnation, budget, limits: None }
    }

    /// One incarnation may be known first without its limits, and then with them.
    pub(crate) fn is_newer_than(self, other: MemberBudget) -> bool {
        (self.incarnation, self.limits.is_some()) > (other.incarnation, other.limits.is_some())
    }

    pub(crate) fn allows_same_as(self, other: MemberBudget) -> bool {
        (self.budget, self.limits) == (other.budget, other.limits)
    }

    /// Whether this report should replace the server's `record`. A restart with the same budget
    /// needs no entry.
    pub(crate) fn replaces(self, record: MemberBudget) -> bool {
        self.is_newer_than(record) && !self.allows_same_as(record)
    }
}

/// The budget of each member, by server id.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct MemberBudgets(Arc<BTreeMap<u32, MemberBudget>>);

impl MemberBudgets {
    pub(crate) fn get(&self, server: u32) -> Option<MemberBudget> {
        self.0.get(&server).copied()
    }

    pub(crate) fn servers(&self) -> impl Iterator<Item = u32> {
        self.0.keys().copied()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The least time and the least memory, which may be those of different members.
    pub(super) fn smallest(&self) -> Option<EntryBudget> {
        self.0.values().map(|it| it.budget).reduce(|one, other| EntryBudget {
            time_ms: one.time_ms.min(other.time_ms),
            memory_bytes: one.memory_bytes.min(other.memory_bytes),
        })
    }

    /// The smallest of each limit, or `None` if no record has limits.
    pub(crate) fn smallest_limits(&self) -> Option<StateLimits> {
        self.0.values().filter_map(|it| it.limits).reduce(|one, other| StateLimits {
            store_bytes: one.store_bytes.min(other.store_bytes),
            once_bytes: one.once_bytes.min(other.once_bytes),
            tombstone_bytes: one.tombstone_bytes.min(other.tombstone_bytes),
        })
    }

    /// The server's own limit on the store, if it has reported one.
    pub(crate) fn store_bytes(&self, server: u32) -> Option<u64> {
        Some(self.get(server)?.limits?.store_bytes)
    }
}

impl FromIterator<(u32, MemberBudget)> for MemberBudgets {
    fn from_iter<I: IntoIterator<Item = (u32, MemberBudget)>>(records: I) -> MemberBudgets {
        MemberBudgets(Arc::new(records.into_iter().collect()))
    }
}

impl fmt::Display for MemberBudgets {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "entry budget {}", self.smallest().unwrap_or_default())?;
        self.0.iter().try_for_each(|(server, record)| match (record.incarnation, record.limits) {
            (0, _) => write!(out, "; n{server} has not reported"),
            (_, None) => write!(out, "; n{server} allows {}", record.budget),
            (_, Some(StateLimits { store_bytes, .. })) => {
                write!(
                    out,
                    "; n{server} allows {}, and a store of {store_bytes} bytes",
                    record.budget
                )
            }
        })
    }
}

/// [`MemberBudgets`] in the encoding of cluster version 8, which includes the limits.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "EncodedLimits", into = "EncodedLimits")]
pub struct MemberLimits(pub(crate) MemberBudgets);

type EncodedLimits = Vec<(u32, MemberBudget, Option<StateLimits>)>;

impl From<EncodedLimits> for MemberLimits {
    fn from(records: EncodedLimits) -> MemberLimits {
        let join = |(server, record, limits)| (server, MemberBudget { limits, ..record });
        MemberLimits(records.into_iter().map(join).collect())
    }
}

impl From<MemberLimits> for EncodedLimits {
    fn from(MemberLimits(budgets): MemberLimits) -> EncodedLimits {
        budgets.0.iter().map(|(server, record)| (*server, *record, record.limits)).collect()
    }
}
