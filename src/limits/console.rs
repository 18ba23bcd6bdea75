//! Limits on the commands that arrive over HTTP, from the dashboard's console.

/// The longest body of a POST. It holds the longest value, even if JSON escapes half of it.
pub(crate) const CONSOLE_BODY_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Maximum number of commands in one request.
pub(crate) const CONSOLE_COMMANDS_MAX: usize = 1000;

/// Maximum number of requests in progress. One with a long body counts as several.
pub(crate) const CONSOLE_REQUESTS_MAX: usize = 32;

/// This many more may be FAULT commands, since the others may be waiting for a `FAULT RESUME`.
pub(crate) const CONSOLE_REQUESTS_FOR_FAULT: usize = 4;

/// Each further part of a body of this size counts as another request.
pub(crate) const CONSOLE_BYTES_PER_REQUEST: usize = 512 * 1024;

/// The replies to one request are cut off after this size, except for the start of each.
pub(crate) const CONSOLE_REPLY_BYTES_MAX: usize = 2 * 1024 * 1024;

/// How long a request waits for its replies. In slow motion, a write may have to wait that long.
pub(crate) const CONSOLE_WAIT_MS_MAX: u64 = 60_000;

/// How long the diagram of a read waits for the ReadIndex request that it times.
pub(crate) const EXPLAIN_READ_MS_MAX: u64 = 2000;
