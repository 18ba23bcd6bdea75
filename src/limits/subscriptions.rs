//! Limits on SUBSCRIBE and PSUBSCRIBE.

/// Maximum number of channels and patterns of one connection. Sentinel has fewer kinds of event.
pub const SUBSCRIPTIONS_MAX: usize = 64;

/// Longest channel or pattern. The longest name of an event has about a quarter of this.
pub const CHANNEL_BYTES_MAX: usize = 128;

/// A subscriber is disconnected once it has been sent this much without ever having read all of its
/// output. That takes thousands of failovers.
pub const SUBSCRIBER_BACKLOG_BYTES_MAX: usize = 1024 * 1024;

/// What a message counts in addition to its channel and its payload.
pub const MESSAGE_OVERHEAD_BYTES: usize = 96;

/// Maximum size of the messages of one entry. PUBLISH reaches the entry's budget first, so only
/// keyspace notifications can exceed it. Their subscribers are then disconnected.
pub const ENTRY_PUBLISHED_BYTES_MAX: usize = 256 * 1024 * 1024;
