//! Limits on client connections and on what a server buffers for them.

/// Maximum number of client connections. When many are open one thread polls them, so an idle
/// connection costs only its buffers.
pub const CONNECTIONS_MAX: usize = 16_384;

/// How many of [`CONNECTIONS_MAX`] are reserved for connections from the server's own host.
pub const CONNECTIONS_FOR_OPERATORS: usize = 4;

/// Maximum time for a partly received request to arrive in full. Also the maximum time that a
/// client may go without reading any of its pending replies.
pub const REQUEST_ARRIVAL_SECONDS_MAX: u64 = 30;

/// Every request gets a reply within this time, plus an extension if it is large.
pub const REQUEST_DEADLINE_MS: u64 = 5000;

/// A large request's deadline is extended by one second for this many bytes. That is enough to
/// forward it and replicate it to four followers over one link of 100 Mbit/s.
const DEADLINE_BYTES_PER_SECOND: u64 = 2 * 1024 * 1024;

/// The deadline of a long write is extended by this much once it is being applied.
pub(crate) const APPLY_EXTENSION_MS: u64 = 30_000;

/// The time that a request of this size gets beyond `limits.request_deadline_ms`.
pub(crate) fn deadline_extension_ms(request_bytes: usize) -> u64 {
    let excess_bytes = request_bytes.saturating_sub(super::USUAL_REQUEST_BYTES_MAX) as u64;
    excess_bytes.saturating_mul(1000) / DEADLINE_BYTES_PER_SECOND
}

/// The server stops reading from a connection that has this many unanswered commands.
pub const PIPELINE_COMMANDS_MAX: usize = 1024;

/// The server stops reading from a connection whose unanswered commands reach this size.
pub const PIPELINE_BYTES_MAX: usize = 8 * 1024 * 1024;

/// The server stops reading from a connection whose unread replies reach this size.
pub const UNREAD_REPLY_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The default memory budget of all connections together, on a machine with enough memory.
pub(crate) const CLIENT_MEMORY_BYTES_MAX: usize = 128 * 1024 * 1024;

/// Maximum total size of the requests pending in a gateway. Beyond it a request waits, and is
/// refused with TRYAGAIN if its turn does not come well before its deadline.
pub const GATEWAY_BYTES_MAX: usize = 64 * 1024 * 1024;

/// A refused pipeline ends when its client has sent nothing for this long. That is longer than TCP
/// takes to resend a lost segment on a local network.
pub const REFUSED_PIPELINE_PAUSE_MS: u64 = 250;

/// A connection is closed if its refused pipeline does not pause within this time.
pub const REFUSED_PIPELINE_MS_MAX: u64 = 2000;

/// Size of the change buffer, from which a FEED that lags or reconnects catches up. It covers every
/// log entry still in memory, unless small entries produce large changes.
pub const CHANGE_BUFFER_BYTES_MAX: usize = 192 * 1024 * 1024;

/// The intervals that FEED's PROGRESS option accepts.
pub(crate) const FEED_PROGRESS_MS: std::ops::RangeInclusive<u64> = 100..=3_600_000;

/// Maximum number of concurrent backups per server. Each holds a snapshot file open, which keeps
/// the file on disk even after a newer snapshot has replaced it.
pub const BACKUPS_MAX: usize = 4;
