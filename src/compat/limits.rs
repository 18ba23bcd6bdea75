//! Released names of constants that have been renamed or are no longer used.

pub use crate::config::limits::*;

deprecated!(pub const QUICK_COMMITS: u32 => THRIFTY_COMMITS_PER_TICK);
deprecated!(pub const GREETING_BYTES_MAX: usize => HANDSHAKE_BYTES_MAX);
deprecated!(pub const DIAL_PAUSE_MS_MIN: u64 => DIAL_BACKOFF_MS_MIN);
deprecated!(pub const DIAL_PAUSE_MS_MAX: u64 => DIAL_BACKOFF_MS_MAX);
deprecated!(pub const LINK_SILENCE_MS_MAX: u64 => LINK_UNACKED_MS_MAX);
deprecated!(pub const SHORTAGE_PAUSE_MS: u64 => ACCEPT_BACKOFF_MS);
deprecated!(pub const FEED_HISTORY_BYTES_MAX: usize => CHANGE_BUFFER_BYTES_MAX);
deprecated!(pub const RESERVED_STEP_BYTES: u64 => PREALLOCATION_STEP_BYTES);
deprecated!(pub const READY_SEGMENTS_MAX: usize => RECYCLED_SEGMENTS_MAX);
deprecated!(pub const PLENTY_OF_SEGMENTS: u64 => RECYCLING_FREE_SEGMENTS_MIN);
deprecated!(pub const SETTLED_TAIL_BYTES_MIN: u64 => REPLICATED_TAIL_BYTES_MIN);
deprecated!(pub const FORGOTTEN_ENTRIES_MAX: u64 => COMPACTION_STEP_ENTRIES);
deprecated!(pub const DISK_PIECE_BYTES: u64 => THROTTLE_CHUNK_BYTES);
deprecated!(pub const DISK_PIECE_BYTES_MAX: u64 => THROTTLE_CHUNK_BYTES_MAX);
deprecated!(pub const DISK_REST_PER_WORK: u32 => THROTTLE_PAUSE_FACTOR);
deprecated!(pub const DISK_REST_MS_MAX: u64 => THROTTLE_PAUSE_MS_MAX);
deprecated!(pub const FREED_STEP_BYTES: u64 => TRUNCATE_STEP_BYTES);
deprecated!(pub const TOMBSTONES_FORGOTTEN_PER_ENTRY_MAX: usize => TOMBSTONES_PRUNED_PER_ENTRY_MAX);
deprecated!(pub const INDEXES_LEFT_OUT: u64 => RESTORE_INDEX_GAP);
deprecated!(pub const ONCE_ANSWERS_MAX: usize => ONCE_REPLIES_MAX);
deprecated!(pub const ONCE_ANSWERS_BYTES_MAX: usize => ONCE_REPLIES_BYTES_MAX);

#[deprecated(note = "no supported cluster version has this limit")]
pub const TRANSACTION_CREATED_BYTES_MAX: usize = 16 * 1024 * 1024;

#[deprecated(note = "no supported cluster version has this limit")]
pub const TRANSACTION_PROCESSED_BYTES_MAX: usize = 256 * 1024 * 1024;

#[deprecated(note = "a linearizable read returns no key past its deadline")]
pub const OVERDUE_MS: u64 = 0;
