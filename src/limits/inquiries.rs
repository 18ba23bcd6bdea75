//! Limits on inquiries, the single requests to a peer port, and on empty servers that send them.

/// Maximum size of a request. It holds a cluster id and one server's addresses.
pub const INQUIRY_BYTES_MAX: usize = 8 * 1024;

/// Maximum size of an answer. It holds the addresses of up to 255 servers.
pub const INQUIRY_ANSWER_BYTES_MAX: usize = 1024 * 1024;

/// How long an empty server waits for the answers of one round. That is enough for TCP, TLS and the
/// request between continents.
pub const INQUIRY_ROUND_MS_MAX: u64 = 2000;

/// The pause between an empty server's rounds while their results change. It grows otherwise.
pub const INQUIRY_PAUSE_MS_MIN: u64 = 20;

/// The longest such pause. It bounds the delay after the last server has started.
pub const INQUIRY_PAUSE_MS_MAX: u64 = 500;

/// How often an empty server repeats in its log what it is waiting for.
pub const WAIT_REMINDER_MS: u64 = 10_000;

/// How long a TLS connection that has carried a report waits for the next request.
pub(crate) const INQUIRY_IDLE_MS_MAX: u64 = 1500;

/// How long such a connection is used. The next one checks the certificates again.
pub(crate) const INQUIRY_CONNECTION_MS_MAX: u64 = 30_000;
