//! Limits on certificates and TLS handshakes.

/// The largest file of certificates or keys. A bundle of all public CAs has about 200 KiB.
pub const PEM_FILE_BYTES_MAX: u64 = 4 * 1024 * 1024;

/// Default time for a whole TLS handshake, which takes two round trips at most.
pub const TLS_HANDSHAKE_MS: u64 = 5000;

/// A server warns about its certificate from this many days before it expires.
pub const CERTIFICATE_WARNING_DAYS: u64 = 30;
