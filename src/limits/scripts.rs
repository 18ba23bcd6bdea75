//! Limits on stored scripts, and on what a script exchanges with the store. Those on the
//! interpreter are in `lua.rs`. All but the last four affect the replicated state.

/// Maximum number of scripts from SCRIPT LOAD, and again of those that only EVAL has brought.
pub(crate) const STORED_SCRIPTS_MAX: usize = 10_000;

/// Maximum total length of each of these two groups.
pub(crate) const STORED_SCRIPT_BYTES_MAX: usize = 16 * 1024 * 1024;

/// How long a flushed or evicted script is kept, in log time, for the EVALs that are on their way
/// without its text. It is well above the deadline of a request.
pub(crate) const REMOVED_SCRIPT_KEPT_MS: u64 = 60_000;

/// The precision with which the last use of a script is recorded, so that few calls write to the
/// table.
pub(crate) const SCRIPT_USE_PRECISION_MS: u64 = 100;

/// Maximum nesting of a script's result. Replies are encoded, hashed and freed by recursion, on
/// threads with small stacks.
pub(crate) const SCRIPT_RESULT_DEPTH_MAX: usize = 64;

/// Scripts that take jobs from a queue may exceed `limits.store_bytes` by this fraction of it.
pub(crate) const SCRIPT_RESERVE_DIVISOR: u64 = 16;

/// A script with more bytes of keys and arguments counts as a write that grows the store, so that
/// it cannot use up the log space that is kept for deletions.
pub(crate) const SMALL_SCRIPT_ARGUMENT_BYTES_MAX: usize = 64 * 1024;

/// Maximum length of a message of `redis.log`. The rest is cut off.
pub(crate) const SCRIPT_LOG_LINE_BYTES_MAX: usize = 1024;

/// Maximum number of such messages that are kept from one batch of entries.
pub(crate) const SCRIPT_LOG_LINES_MAX: usize = 32;
