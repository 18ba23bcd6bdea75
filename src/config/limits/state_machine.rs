//! Limits of the state machine. Most of them affect the replicated state, so every server of a
//! cluster must use the same values.

/// Number of databases that SELECT chooses from, as in Redis.
pub const DATABASES: usize = 16;

/// Maximum number of keys that FLUSHALL deletes. It is a single entry, and it blocks the applier of
/// every server while it runs.
pub const FLUSHED_KEYS_MAX: usize = 100_000;

/// Maximum number of keys that the flushes and swaps of one entry list for FEED, which takes the
/// applier a few milliseconds. Beyond it, the feeds of the database end with an error.
pub const LISTED_KEYS_MAX: usize = 100_000;

/// Maximum number of keys that a SWAPDB lists for FEED, in both databases together. They take
/// longer to list than flushed keys.
pub const SWAP_LISTED_KEYS_MAX: usize = 10_000;

/// Maximum total length of the listed keys.
pub const LISTED_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Maximum number of keys that a query visits on the applier. A longer query runs on another
/// thread, against a copy-on-write view of the store.
pub const QUERY_WORK_MAX: usize = 4096;

/// At cluster version 6: maximum number of keys, elements and 256-byte blocks of strings that one
/// entry visits. It allows a union of several sets of a million members.
pub const ENTRY_WORK_MAX: usize = 20_000_000;

/// At cluster version 6: maximum number of bytes that one entry stores beyond its own text,
/// counting 48 more for each element. It allows a copy of a million elements of 256 bytes.
pub const ENTRY_CREATED_BYTES_MAX: usize = 384 * 1024 * 1024;

/// Maximum number of the created bytes that SETRANGE and COPY add to strings. Ordinary use needs
/// far less than for collections, and a transaction can take the store this far beyond its limit.
pub const ENTRY_CREATED_STRING_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Maximum size of the reply to one entry. It is not `limits.reply_bytes`, because it decides what
/// is executed.
pub const ENTRY_REPLY_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Below cluster version 6: maximum number of keys that the queries of one transaction visit.
pub const TRANSACTION_WORK_MAX: usize = 10_000;

/// Maximum number of expired keys that an entry removes before its command runs. Removal delays the
/// command, most of all just after a snapshot has started, when every modified node is copied.
pub const EXPIRED_PER_ENTRY_MAX: usize = 256;

/// Maximum number of expired keys that an entry without a command removes. It is higher because no
/// command is waiting, and because the leader pauses between such entries.
pub const EXPIRED_PER_CLOCK_ENTRY_MAX: usize = 4096;

/// Number of entries for which the tombstone of a deleted key is kept: seconds under full load,
/// hours under light load. A transaction that watches a missing key for longer is aborted.
pub const TOMBSTONE_SPAN_ENTRIES: u64 = 100_000;

/// Maximum number of tombstones in one database.
pub const TOMBSTONES_MAX: usize = 65_536;

/// Maximum number of old tombstones that one entry prunes, more than most entries create.
pub const TOMBSTONES_PRUNED_PER_ENTRY_MAX: usize = 256;

/// The least number of indexes that a cluster restored from a backup skips, so that it reuses none
/// that the old cluster has assigned since. At 100,000 entries per second the gap lasts 115 days.
/// Servers that skip different numbers refuse to connect to each other.
pub const RESTORE_INDEX_GAP: u64 = 1_000_000_000_000;

/// How far beyond the commit index a FEED may start. A higher index is taken to be that of another
/// restore of the same backup.
pub const FEED_AHEAD_ENTRIES_MAX: u64 = 10_000_000;

/// Maximum number of clients in the ONCE table.
pub const ONCE_CLIENTS_MAX: usize = 10_000;

/// Maximum total size of the ONCE table.
pub const ONCE_BYTES_MAX: usize = 64 * 1024 * 1024;

/// From cluster version 6, a ONCE client above this size counts against `ONCE_LARGE_BYTES_MAX`
/// instead, so that a few large replies do not evict everyone else.
pub const ONCE_LARGE_CLIENT_BYTES: usize = 1024 * 1024;

/// Maximum total size of such clients. One is always kept.
pub const ONCE_LARGE_BYTES_MAX: usize = 160 * 1024 * 1024;

/// Maximum number of replies cached per ONCE client. A client that pipelines at most this many
/// commands can retry them all.
pub const ONCE_REPLIES_MAX: usize = 16;

/// Maximum size of the replies cached per ONCE client. The newest reply is always cached.
pub const ONCE_REPLIES_BYTES_MAX: usize = 64 * 1024;

/// Maximum nesting of the lists in a cached reply that is loaded from a snapshot. The deepest
/// is that of a script, whose innermost item may be a marked list.
pub const CACHED_REPLY_DEPTH_MAX: usize = super::SCRIPT_RESULT_DEPTH_MAX + 1;

/// Number of evicted ONCE clients that are kept together, and dropped together.
pub const ONCE_GENERATION_CLIENTS: usize = 65_536;

/// Number of full generations of evicted ONCE clients that are kept, at 1 MiB each. A retry is
/// recognized until the clients of this many newer generations have been evicted.
pub const ONCE_GENERATIONS_MAX: usize = 64;

/// An idle ONCE client is evicted after this much log time, one day.
pub const ONCE_IDLE_MS_MAX: u64 = 24 * 60 * 60 * 1000;

/// A flush of up to this many keys leaves tombstones, so that it aborts no transaction that watches
/// an absent key. A larger flush takes constant time, and aborts them all.
pub(crate) const FLUSH_TOMBSTONES_MAX: usize = 1024;

// Reads that visit many keys or elements.

/// Maximum number of keys or elements that a read visits on another thread than the applier.
pub const DEFERRED_WORK_MAX: usize = 1 << 30;

/// Maximum number of keys that SCAN visits for one page, whatever COUNT requests. Transactions
/// below cluster version 6 have [`SCAN_KEYS_MAX`](super::SCAN_KEYS_MAX).
pub const SCAN_COUNT_MAX: usize = 1_000_000;

/// Number of keys that RANDOMKEY draws. If all have expired, or are hidden from the user, it visits
/// every key instead.
pub const RANDOM_KEY_TRIES_MAX: usize = 100;

// The sizes up to which a collection is packed into one allocation: the defaults of Redis.
// They decide the order of elements, so they are part of the log and snapshot formats.

/// Maximum length of a field, value or member of a packed hash, set or sorted set.
pub const PACKED_ELEMENT_BYTES_MAX: usize = 64;

/// Maximum number of fields of a packed hash.
pub const PACKED_HASH_FIELDS_MAX: usize = 512;

/// Maximum number of members of a packed set of integers.
pub const PACKED_SET_INTEGERS_MAX: usize = 512;

/// Maximum number of members of any other packed set.
pub const PACKED_SET_MEMBERS_MAX: usize = 128;

/// Maximum number of members of a packed sorted set.
pub const PACKED_SORTED_SET_MEMBERS_MAX: usize = 128;

// Streams. These limits are part of the log format.

/// Maximum number of entries that are added to one block, the unit of `MAXLEN ~`. As in Redis.
pub(crate) const STREAM_BLOCK_ENTRIES_MAX: usize = 100;

/// Maximum size of an entry, counting 4 more bytes for each field and value. An entry is one record
/// of a snapshot.
pub(crate) const STREAM_ENTRY_BYTES_MAX: usize = 2 * super::VALUE_BYTES_CEILING;

/// Maximum length of the name of a group or a consumer, which is compared and hashed for each
/// pending entry.
pub(crate) const STREAM_NAME_BYTES_MAX: usize = 4096;
