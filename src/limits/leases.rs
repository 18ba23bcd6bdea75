//! Lease reads. Servers rely on each other's first two values, so changing one of those needs a new
//! cluster version.

/// How long a leader may use a lease, from when it has appended the entry.
pub const LEASE_MS: u64 = 250;

/// How long a server does not campaign after it has received a lease. It allows for a clock that is
/// a tenth faster, and for rounding, and is still below the default election timeout.
pub const LEASE_WAIT_MS: u64 = 280;

/// The age at which a lease is renewed. There is no gap if an entry commits within 125 ms.
pub const LEASE_RENEWAL_MS: u64 = 100;

/// How long after its last read a leader still renews its lease.
pub const LEASE_IDLE_MS: u64 = 10_000;

const _: () = assert!((LEASE_MS + 1) * 11 / 10 < LEASE_WAIT_MS - 1);
