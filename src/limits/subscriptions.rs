//! Limits on channels, their messages and their subscribers.

/// Maximum number of channels and patterns of one connection.
pub const SUBSCRIPTIONS_MAX: usize = 1_000_000;

/// Longest channel or pattern of a subscription. The channel of any key's notifications fits.
pub const CHANNEL_BYTES_MAX: usize = 128 * 1024;

/// What a subscription counts in addition to its name.
pub const SUBSCRIPTION_OVERHEAD_BYTES: usize = 160;

/// Maximum size of all subscriptions at one server. It applies in place of the store's limit.
pub const SERVER_SUBSCRIPTIONS_BYTES_MAX: usize = 256 * 1024 * 1024;

/// Maximum number of a connection's patterns that receive the events of Sentinel.
pub const SENTINEL_PATTERNS_MAX: usize = 64;

/// Longest such pattern. The longest name of an event has about a quarter of this.
pub const SENTINEL_PATTERN_BYTES_MAX: usize = 128;

/// Maximum number of steps in which a server matches one pattern against the channel of a message
/// that it delivers. Beyond it, the pattern's subscribers are disconnected.
pub const PATTERN_STEPS_MAX: usize = 4_000_000;

/// A subscriber is disconnected if a message arrives while it has more than this left to read.
pub const SUBSCRIBER_BACKLOG_BYTES_MAX: usize = 128 * 1024 * 1024;

/// Maximum size of the messages that a server has applied and not yet passed to its connections.
/// Beyond it, the server drops messages and disconnects its subscribers.
pub const UNDELIVERED_BYTES_MAX: usize = 256 * 1024 * 1024;

/// Maximum number of closed connections that one entry reports.
pub const CLOSED_SUBSCRIBERS_PER_ENTRY_MAX: usize = 4096;

/// What a message counts in addition to its channel and its payload.
pub const MESSAGE_OVERHEAD_BYTES: usize = 96;

/// Maximum size of the messages of one entry. PUBLISH reaches the entry's budget first, so only
/// keyspace notifications can exceed it. All subscribers are then disconnected.
pub const ENTRY_PUBLISHED_BYTES_MAX: usize = 384 * 1024 * 1024;
