//! Streams. These values decide the results of writes, so they are part of the log format.

/// Maximum number of entries that are added to one block, the unit of `MAXLEN ~`. As in Redis.
pub(crate) const STREAM_BLOCK_ENTRIES_MAX: usize = 100;

/// Maximum size of a block of several entries, and so of what XADD and XDEL copy. As in Redis.
pub(crate) const STREAM_BLOCK_BYTES_MAX: usize = 4096;

/// The number of full blocks that an approximate trim removes at most, unless it has a `LIMIT`.
pub(crate) const STREAM_TRIMMED_BLOCKS_MAX: usize = 100;

/// Maximum size of an entry, counting 4 more bytes for each field and value. An entry is one record
/// of a snapshot.
pub(crate) const STREAM_ENTRY_BYTES_MAX: usize = 2 * super::VALUE_BYTES_CEILING;

/// Maximum length of the name of a group or a consumer, which is compared and hashed for each
/// pending entry.
pub(crate) const STREAM_NAME_BYTES_MAX: usize = 4096;
