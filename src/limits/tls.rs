//! Limits on certificates and TLS handshakes.

/// The largest file of certificates or keys. A bundle of all public CAs has about 200 KiB.
pub const PEM_FILE_BYTES_MAX: u64 = 4 * 1024 * 1024;

/// Default time for a whole TLS handshake, which takes two round trips at most.
pub const TLS_HANDSHAKE_MS: u64 = 5000;

/// Maximum number of TLS handshakes pending on the client port. Further connections wait in the
/// listen backlog. A low `ulimit -n` lowers it.
pub(crate) const CLIENT_HANDSHAKES_MAX: usize = 4096;

/// At [`CLIENT_HANDSHAKES_MAX`], a handshake older than this is evicted for a new connection. It
/// covers two round trips between continents. Under a lower limit it shrinks in proportion.
pub(crate) const CLIENT_HANDSHAKE_GRACE_MS: u64 = 750;

/// The most that a client may send in its handshake. One with post-quantum key shares and a chain
/// of three RSA-4096 certificates sends about 7 KiB.
pub(crate) const CLIENT_HANDSHAKE_BYTES_MAX: usize = 16 * 1024;

/// A server warns about its certificate from this many days before it expires.
pub const CERTIFICATE_WARNING_DAYS: u64 = 30;
