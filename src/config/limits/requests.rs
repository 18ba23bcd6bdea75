//! Limits on one request and on its reply.
//!
//! A `_CEILING` or `_FLOOR` is the highest or lowest value that the configuration may give a limit.

/// Maximum length of a key.
pub const KEY_BYTES_MAX: usize = 64 * 1024;

/// Highest allowed value of `limits.key_bytes`.
pub const KEY_BYTES_CEILING: usize = 64 * 1024;

/// Maximum length of a value, or of an element of a collection. Checked when a request is parsed
/// and, for commands that lengthen a value, again when it is applied.
pub const VALUE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Highest allowed value of `limits.value_bytes`. The reply of a transaction holds one such value.
pub(crate) const VALUE_BYTES_CEILING: usize = REPLY_BYTES_MAX;

/// Maximum length of an inline request, excluding the line terminator.
pub const LINE_BYTES_MAX: usize = REQUEST_BYTES_MAX;

/// Maximum number of arguments in a request, including the command name.
pub const ARGUMENTS_MAX: usize = 1024 * 1024;

/// Highest allowed value of `limits.arguments` and `limits.transaction_commands`.
pub const ARGUMENTS_CEILING: usize = 4 * 1024 * 1024;

/// Maximum size of a request: the total length of its arguments.
pub const REQUEST_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Highest allowed value of `limits.request_bytes` and `limits.transaction_bytes`. A request is one
/// log entry, of which a server holds several copies while it replicates and applies it.
pub const REQUEST_BYTES_CEILING: usize = 128 * 1024 * 1024;

/// A server always has disk space and memory ready for a request of this size. A longer one is
/// called *large*: they are reserved when it arrives, and its deadline is extended.
pub(crate) const USUAL_REQUEST_BYTES_MAX: usize = 4 * 1024 * 1024;

/// An oversized RESP array is refused and skipped if it has at most this many arguments; a longer
/// one closes the connection.
pub const SKIPPED_ARGUMENTS_MAX: usize = 64 * 1024 * 1024;

/// An oversized RESP array is refused and skipped if its arguments total at most this size; a
/// larger one closes the connection. The value is Redis's limit for one argument.
pub const SKIPPED_BYTES_MAX: usize = 512 * 1024 * 1024;

/// Maximum number of commands queued by MULTI, and of keys watched by WATCH.
pub const TRANSACTION_COMMANDS_MAX: usize = 100_000;

/// Maximum size of the commands queued by MULTI, and of the keys watched by WATCH. A transaction is
/// a single log entry.
pub const TRANSACTION_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Maximum length of the connection name or library name that a client sets.
pub const CONNECTION_NAME_BYTES_MAX: usize = 256;

/// Maximum size of the keys and values in one reply, checked before the reply is built. A
/// transaction always uses this constant and not `limits.reply_bytes`, because its reply is decided
/// when the entry is applied.
pub const REPLY_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Maximum number of names in COMMAND INFO or COMMAND DOCS. A name may be repeated, and each
/// description takes several KiB.
pub(crate) const DESCRIBED_COMMANDS_MAX: usize = 10_000;

/// Lowest allowed value of `limits.reply_bytes`. Introspection replies must still fit.
pub const REPLY_BYTES_FLOOR: usize = 64 * 1024;

/// Highest allowed value of `limits.reply_bytes`. Formatting a reply occupies a thread that other
/// clients may be waiting for.
pub const REPLY_BYTES_CEILING: usize = 256 * 1024 * 1024;

/// Highest LIMIT of RANGE and PREFIX, and the default size of a page.
pub const RANGE_PAIRS_MAX: usize = 1000;

/// Maximum number of pairs that RANGE and PREFIX return without LIMIT or CURSOR. More are an error.
pub const UNPAGED_RANGE_PAIRS_MAX: usize = 10_000;

/// A page of RANGE or PREFIX ends early once its keys and values reach this size.
pub const RANGE_BYTES_MAX: usize = 1024 * 1024;

/// Maximum number of keys that SCAN visits for one page, whatever COUNT requests.
pub const SCAN_KEYS_MAX: usize = 1000;

/// Maximum number of entries in one reply to LOG.
pub const LOG_ENTRIES_SHOWN_MAX: usize = 100;

/// Maximum timeout argument of WAITINDEX. The wait also ends at half the request deadline.
pub const WAIT_INDEX_MS_MAX: u64 = 60_000;

/// Maximum pause or disk delay that FAULT injects.
pub const FAULT_MS_MAX: u64 = 60_000;

/// Maximum time that BACKUP BEGIN waits for a snapshot to be written.
pub const BACKUP_WAIT_MS_MAX: u64 = 60_000;

/// Maximum number of snapshot bytes in one reply to BACKUP READ.
pub const BACKUP_READ_BYTES_MAX: usize = 1024 * 1024;
