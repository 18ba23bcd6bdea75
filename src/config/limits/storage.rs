//! Limits on the journal (the write-ahead log), snapshot files and background disk work.

/// Maximum size of one write by the log writer. It bounds how long a vote waits for the disk.
pub const WRITE_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Size at which the journal starts a new segment. Startup rewrites the newest segment, and
/// segments covered by a snapshot are removed one at a time.
pub const SEGMENT_BYTES: u64 = 16 * 1024 * 1024;

/// Highest segment size that may be configured. A segment can exceed its size by one batch plus a
/// few dozen bytes per restart, and recovery refuses to read files of 1 GiB.
pub const SEGMENT_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// The newest segment is preallocated, by writing zeros, in steps of this size.
pub const PREALLOCATION_STEP_BYTES: u64 = THROTTLE_CHUNK_BYTES;

/// Space for a large entry is preallocated in steps of this size, because the entry waits for it.
pub(crate) const LARGE_PREALLOCATION_STEP_BYTES: u64 = WRITE_BYTES_MAX as u64;

/// Assumed block size of the file system. With larger blocks a write may have to wait for a block
/// to be read; with smaller ones it is slightly longer than necessary.
pub const BLOCK_BYTES: u64 = 4096;

/// Preallocated space reserved for terms and votes: a few hundred elections on a full disk.
pub const RESERVED_FOR_VOTES_BYTES: u64 = 64 * 1024;

/// Journal space that a deletion needs, unless it names very many keys. A full disk with less than
/// this refuses deletions too.
pub const DELETION_BYTES: u64 = 4 * 1024;

/// Maximum number of obsolete segments kept for recycling, slightly more than the log fills between
/// two snapshots of a small store. A new segment must be zero-filled, which slows a busy server.
pub const RECYCLED_SEGMENTS_MAX: usize = 10;

/// Segments are recycled and prepared in advance only while the disk has space for the next
/// snapshot plus this many segments, or this many maximum-size entries if those are larger.
pub const RECYCLING_FREE_SEGMENTS_MIN: u64 = 8;

/// Target size of a snapshot item that packs several keys and values. A larger pair gets an item of
/// its own.
pub const SNAPSHOT_ITEM_BYTES: usize = 32 * 1024;

/// Maximum size of a snapshot item, and therefore of any indivisible part of the state machine. It
/// holds a key with a field and a value of the highest length that can be configured.
pub const SNAPSHOT_ITEM_BYTES_MAX: usize = 2 * super::VALUE_BYTES_CEILING + 1024 * 1024;

/// Target size of a snapshot block: a group of items that is checksummed and written as a unit.
pub const SNAPSHOT_BLOCK_BYTES: usize = 64 * 1024;

/// Background writes (a snapshot, a new segment) are synced in chunks of this size. The journal's
/// syncs queue behind a chunk, so a larger one raises the tail latency of writes.
pub const THROTTLE_CHUNK_BYTES: u64 = 256 * 1024;

/// The chunk size when the snapshot is urgent, for example because a leader is waiting to send it.
pub const THROTTLE_CHUNK_BYTES_MAX: u64 = 1024 * 1024;

/// Background disk work that is not urgent pauses after each chunk for this multiple of the time
/// that the chunk took. With 3 it uses a quarter of the disk's time.
pub const THROTTLE_PAUSE_FACTOR: u32 = 3;

/// Maximum pause after a chunk, so that one stalled sync does not stall the whole job.
pub const THROTTLE_PAUSE_MS_MAX: u64 = 100;

/// A large file is deleted by truncating it in steps of this size and syncing after each, so that
/// the journal's syncs can run in between.
pub const TRUNCATE_STEP_BYTES: u64 = 8 * 1024 * 1024;

/// The scrub reads no faster than this.
pub(crate) const SCRUB_BYTES_PER_SECOND: u64 = 8 * 1024 * 1024;

/// After a pass, the scrub rests for this multiple of the time that the pass may take at full rate.
pub(crate) const SCRUB_REST_FACTOR: u64 = 100;

/// The shortest rest between two passes of the scrub, and the time until the first.
pub(crate) const SCRUB_REST_SECONDS_MIN: u64 = 5;

/// The longest rest between two passes of the scrub.
pub(crate) const SCRUB_REST_SECONDS_MAX: u64 = 6 * 3600;
