//! Limits on client connections, their subscriptions, and what a server buffers for them.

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

/// The time that a request of this size gets beyond `limits.request_deadline_ms`.
pub(crate) fn deadline_extension_ms(request_bytes: usize) -> u64 {
    let excess_bytes = request_bytes.saturating_sub(super::USUAL_REQUEST_BYTES_MAX) as u64;
    excess_bytes.saturating_mul(1000) / DEADLINE_BYTES_PER_SECOND
}

/// The server stops reading from a connection that has this many unanswered commands.
pub const PIPELINE_COMMANDS_MAX: usize = 1024;

/// The server stops reading from a connection whose unanswered commands reach this size.
pub const PIPELINE_BYTES_MAX: usize = 8 * 1024 * 1024;

/// The server stops executing the requests of a connection whose unread replies reach this size.
pub const UNREAD_REPLY_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Maximum total size of the requests pending in a gateway. Beyond it a request waits, and is
/// refused with TRYAGAIN if its turn does not come well before its deadline.
pub const GATEWAY_BYTES_MAX: usize = 64 * 1024 * 1024;

/// A refused pipeline ends when its client has sent nothing for this long. That is longer than TCP
/// takes to resend a lost segment on a local network.
pub const REFUSED_PIPELINE_PAUSE_MS: u64 = 250;

/// A connection is closed if its refused pipeline does not pause within this time.
pub const REFUSED_PIPELINE_MS_MAX: u64 = 2000;

/// Largest default size of the change buffer, from which a FEED that lags or reconnects catches
/// up. It covers every log entry still in memory, unless small entries produce large changes.
pub const CHANGE_BUFFER_BYTES_MAX: usize = 192 * 1024 * 1024;

/// Maximum number of concurrent backups per server. Each holds a snapshot file open, which keeps
/// the file on disk even after a newer snapshot has replaced it.
pub const BACKUPS_MAX: usize = 4;

// Channels, their messages and their subscribers.

/// Maximum number of channels and patterns of one connection.
pub const SUBSCRIPTIONS_MAX: usize = 1_000_000;

/// Longest channel or pattern of a subscription. The channel of any key's notifications fits.
pub const CHANNEL_BYTES_MAX: usize = 128 * 1024;

/// What a subscription counts in addition to its name.
pub const SUBSCRIPTION_OVERHEAD_BYTES: usize = 160;

/// Maximum size of all subscriptions at one server. Those in a full store must also fit in its
/// reserve.
pub const SERVER_SUBSCRIPTIONS_BYTES_MAX: usize = 256 * 1024 * 1024;

/// Maximum number of a connection's patterns that receive the events of Sentinel.
pub const SENTINEL_PATTERNS_MAX: usize = 64;

/// Maximum length of a pattern for Sentinel's events: about four times the longest name of an
/// event.
pub const SENTINEL_PATTERN_BYTES_MAX: usize = 128;

/// Maximum number of steps in which a server matches one pattern against the channel of a message
/// that it delivers. Beyond it, the pattern's subscribers are disconnected.
pub const PATTERN_STEPS_MAX: usize = 4_000_000;

/// A subscriber is disconnected if a message arrives while it has more than this left to read.
pub const SUBSCRIBER_BACKLOG_BYTES_MAX: usize = 128 * 1024 * 1024;

/// Maximum size of the messages that a large server has applied and not yet passed to its
/// connections. Beyond it, the server drops messages and disconnects its subscribers.
pub const UNDELIVERED_BYTES_MAX: usize = 256 * 1024 * 1024;

/// Maximum number of closed connections that one entry reports.
pub const CLOSED_SUBSCRIBERS_PER_ENTRY_MAX: usize = 4096;

/// What a message counts in addition to its channel and its payload.
pub const MESSAGE_OVERHEAD_BYTES: usize = 96;

/// Maximum size of the messages of one entry. PUBLISH reaches the entry's budget first, so only
/// keyspace notifications can exceed it. All subscribers are then disconnected. From cluster
/// version 7 on, `limits.entry_memory_bytes` applies instead.
pub const ENTRY_PUBLISHED_BYTES_MAX: usize = 384 * 1024 * 1024;

/// What a key counts in addition to its name, for each client that tracks it.
pub(crate) const TRACKED_KEY_OVERHEAD_BYTES: usize = 160;

/// Maximum size of the keys that the scripts of one entry read for a tracking client, and of the
/// keys that one entry broadcasts. Beyond it, whole caches are invalidated instead.
pub(crate) const ENTRY_TRACKING_BYTES_MAX: usize = 32 * 1024 * 1024;

/// Maximum number of connections to one server that have sent MONITOR. Each has a thread.
pub(crate) const MONITORS_MAX: usize = 32;

/// How many arguments of a request a monitor sees, including the command name.
pub(crate) const MONITOR_ARGUMENTS_MAX: usize = 1024;

/// How many bytes of a request a monitor sees in full. Of later arguments it sees only the start.
pub(crate) const MONITOR_REQUEST_BYTES_MAX: usize = 64 * 1024;
