//! Limits on the store's tombstones and garbage. Those on tombstones affect the replicated state,
//! from cluster version 5 on.

/// Maximum total size of the keys of the tombstones in one database.
pub(crate) const TOMBSTONE_BYTES_MAX: usize = 8 * 1024 * 1024;

/// A flush of up to this many keys leaves tombstones, so that it aborts no transaction that watches
/// an absent key. A larger flush takes constant time, and aborts them all.
pub(crate) const FLUSH_TOMBSTONES_MAX: usize = 1024;

/// Maximum total size of the keys of such a flush.
pub(crate) const FLUSH_TOMBSTONE_BYTES_MAX: usize = 1024 * 1024;

/// Maximum number of entries whose garbage waits to be freed. The applier frees any more itself.
pub(crate) const GARBAGE_QUEUE_MAX: usize = 4096;
