//! Limits on the roster, and on how long a leader waits for a server.

/// The length of an address in the roster: a DNS name of 253 bytes and a port fit.
pub const ADDRESS_BYTES_MAX: usize = 300;

/// A server may be replaced, and a learner is dropped, after this many election timeouts without a
/// reply. One is not enough, because a server under load can miss it.
pub const SILENT_ELECTION_TIMEOUTS: u32 = 3;

/// A dropped learner that shows no sign of life is tried again after this many election timeouts.
/// In between, the leader can add another server.
pub const LEARNER_RETRY_ELECTION_TIMEOUTS: u32 = 10;
