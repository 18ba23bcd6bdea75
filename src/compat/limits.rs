//! Released names of constants that have been renamed or are no longer used.

pub use crate::config::limits::*;

#[deprecated(note = "use `THRIFTY_COMMITS_PER_TICK`")]
#[doc(hidden)]
pub const QUICK_COMMITS: u32 = THRIFTY_COMMITS_PER_TICK;

#[deprecated(note = "use `HANDSHAKE_BYTES_MAX`")]
#[doc(hidden)]
pub const GREETING_BYTES_MAX: usize = HANDSHAKE_BYTES_MAX;

#[deprecated(note = "use `DIAL_BACKOFF_MS_MIN`")]
#[doc(hidden)]
pub const DIAL_PAUSE_MS_MIN: u64 = DIAL_BACKOFF_MS_MIN;

#[deprecated(note = "use `DIAL_BACKOFF_MS_MAX`")]
#[doc(hidden)]
pub const DIAL_PAUSE_MS_MAX: u64 = DIAL_BACKOFF_MS_MAX;

#[deprecated(note = "use `LINK_UNACKED_MS_MAX`")]
#[doc(hidden)]
pub const LINK_SILENCE_MS_MAX: u64 = LINK_UNACKED_MS_MAX;

#[deprecated(note = "use `ACCEPT_BACKOFF_MS`")]
#[doc(hidden)]
pub const SHORTAGE_PAUSE_MS: u64 = ACCEPT_BACKOFF_MS;

#[deprecated(note = "use `CHANGE_BUFFER_BYTES_MAX`")]
#[doc(hidden)]
pub const FEED_HISTORY_BYTES_MAX: usize = CHANGE_BUFFER_BYTES_MAX;

#[deprecated(note = "use `PREALLOCATION_STEP_BYTES`")]
#[doc(hidden)]
pub const RESERVED_STEP_BYTES: u64 = PREALLOCATION_STEP_BYTES;

#[deprecated(note = "use `RECYCLED_SEGMENTS_MAX`")]
#[doc(hidden)]
pub const READY_SEGMENTS_MAX: usize = RECYCLED_SEGMENTS_MAX;

#[deprecated(note = "use `RECYCLING_FREE_SEGMENTS_MIN`")]
#[doc(hidden)]
pub const PLENTY_OF_SEGMENTS: u64 = RECYCLING_FREE_SEGMENTS_MIN;

#[deprecated(note = "use `REPLICATED_TAIL_BYTES_MIN`")]
#[doc(hidden)]
pub const SETTLED_TAIL_BYTES_MIN: u64 = REPLICATED_TAIL_BYTES_MIN;

#[deprecated(note = "use `COMPACTION_STEP_ENTRIES`")]
#[doc(hidden)]
pub const FORGOTTEN_ENTRIES_MAX: u64 = COMPACTION_STEP_ENTRIES;

#[deprecated(note = "use `THROTTLE_CHUNK_BYTES`")]
#[doc(hidden)]
pub const DISK_PIECE_BYTES: u64 = THROTTLE_CHUNK_BYTES;

#[deprecated(note = "use `THROTTLE_CHUNK_BYTES_MAX`")]
#[doc(hidden)]
pub const DISK_PIECE_BYTES_MAX: u64 = THROTTLE_CHUNK_BYTES_MAX;

#[deprecated(note = "use `THROTTLE_PAUSE_FACTOR`")]
#[doc(hidden)]
pub const DISK_REST_PER_WORK: u32 = THROTTLE_PAUSE_FACTOR;

#[deprecated(note = "use `THROTTLE_PAUSE_MS_MAX`")]
#[doc(hidden)]
pub const DISK_REST_MS_MAX: u64 = THROTTLE_PAUSE_MS_MAX;

#[deprecated(note = "use `TRUNCATE_STEP_BYTES`")]
#[doc(hidden)]
pub const FREED_STEP_BYTES: u64 = TRUNCATE_STEP_BYTES;

#[deprecated(note = "use `TOMBSTONES_PRUNED_PER_ENTRY_MAX`")]
#[doc(hidden)]
pub const TOMBSTONES_FORGOTTEN_PER_ENTRY_MAX: usize = TOMBSTONES_PRUNED_PER_ENTRY_MAX;

#[deprecated(note = "use `RESTORE_INDEX_GAP`")]
#[doc(hidden)]
pub const INDEXES_LEFT_OUT: u64 = RESTORE_INDEX_GAP;

#[deprecated(note = "use `ONCE_REPLIES_MAX`")]
#[doc(hidden)]
pub const ONCE_ANSWERS_MAX: usize = ONCE_REPLIES_MAX;

#[deprecated(note = "use `ONCE_REPLIES_BYTES_MAX`")]
#[doc(hidden)]
pub const ONCE_ANSWERS_BYTES_MAX: usize = ONCE_REPLIES_BYTES_MAX;

#[deprecated(note = "no supported cluster version has this limit")]
#[doc(hidden)]
pub const TRANSACTION_CREATED_BYTES_MAX: usize = 16 * 1024 * 1024;

#[deprecated(note = "no supported cluster version has this limit")]
#[doc(hidden)]
pub const TRANSACTION_PROCESSED_BYTES_MAX: usize = 256 * 1024 * 1024;

#[deprecated(note = "a linearizable read returns no key past its deadline")]
#[doc(hidden)]
pub const OVERDUE_MS: u64 = 0;
