//! What a query depends on besides the store.

use crate::kv::cluster::ClusterVersion;

/// The inputs of a query other than the store, and its limits.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(in crate::kv) struct QueryContext {
    pub(in crate::kv) applied_index: u64,
    /// The estimated current log time, for TTL.
    pub(in crate::kv) now_ms: u64,
    /// How many more keys the query may visit.
    pub(in crate::kv) work_left: usize,
    /// Maximum size of the keys and values in the reply.
    pub(in crate::kv) reply_bytes_max: usize,
    /// The version whose rules apply: that of the entry, or the latest outside the log.
    pub(in crate::kv) version: ClusterVersion,
}

/// What a server knows about the time beyond the entries that it has applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct ReadClock {
    /// The estimated log time.
    pub(crate) now_ms: u64,
    /// The index of the leader's latest correction of the time of day, or 0.
    pub(crate) correction_index: u64,
}
