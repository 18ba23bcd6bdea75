//! Limits on the HTTP port, and the timeouts of its probes.

/// Maximum number of connections. Each has a thread. A low `ulimit -n` lowers it.
pub(crate) const HTTP_CONNECTIONS_MAX: usize = 256;

/// At the limit, a connection is evicted only once it is this old for each connection that the
/// limit allows. So a flood is still accepted at 10,000 connections a second.
pub(crate) const HTTP_GRACE_US_PER_CONNECTION: u64 = 100;

/// The longest request line and header fields, together. Browsers send a few KiB of cookies.
pub(crate) const HTTP_HEAD_BYTES_MAX: usize = 32 * 1024;

/// Maximum number of header fields in a request.
pub(crate) const HTTP_FIELDS_MAX: usize = 128;

/// The time for the TLS handshake and the whole request, and again for reading the response.
pub(crate) const HTTP_TRANSFER_MS_MAX: u64 = 5000;

/// After a response, further input is discarded for this long. See [`HTTP_LINGER_BYTES_MAX`].
pub(crate) const HTTP_LINGER_MS_MAX: u64 = 1000;

/// The most input that is discarded after a response, such as the body of a POST.
pub(crate) const HTTP_LINGER_BYTES_MAX: u64 = 4 * 1024 * 1024;

/// How long a request waits for its password to be checked.
pub(crate) const HTTP_LOGIN_MS_MAX: u64 = 10_000;

/// The least time for which a ready server may be without a leader, or behind it.
pub(crate) const READINESS_TIMEOUT_MS_MIN: u64 = 1000;

/// A server is not live once it has been unable to tick for this long.
pub(crate) const LIVENESS_TIMEOUT_MS: u64 = 10_000;
