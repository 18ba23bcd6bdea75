//! The rules that depend on the cluster version, each with the version since which it holds.
//!
//! Code tests a rule by its name, as in `entry.version >= since::DATABASES`, and never names a
//! version. `tests/tidy` checks that. A command's own version is in its row of the command table.
//!
//! The version of a released rule never changes, because old entries must keep their results. A
//! rule that decides no result is deleted once every served version has it.

use super::ClusterVersion;

// Version 6: the log and the cluster.

/// The leader may append [`Control`](super::Control) entries.
pub(crate) const CONTROL_ENTRIES: ClusterVersion = ClusterVersion::V6;
/// An entry may hold any [`Proposal`](crate::kv::request::Proposal), and a transaction has a
/// budget.
pub(crate) const PROPOSALS: ClusterVersion = ClusterVersion::V6;
/// The log holds users, and each write names the revision of its user.
pub(crate) const USERS: ClusterVersion = ClusterVersion::V6;
/// The roster records the server in each place.
pub(crate) const ROSTER: ClusterVersion = ClusterVersion::V6;
/// Each server id is bound to one data directory.
pub(crate) const DIRECTORY_IDS: ClusterVersion = ClusterVersion::V6;
/// A leader may take a lease for reads.
pub(crate) const READ_LEASES: ClusterVersion = ClusterVersion::V6;

// Version 6: commands.

/// There are databases other than 0.
pub(crate) const DATABASES: ClusterVersion = ClusterVersion::V6;
/// The log holds scripts.
pub(crate) const SCRIPTS: ClusterVersion = ClusterVersion::V6;
/// A flush takes any number of keys, and leaves no tombstones if there are many.
pub(crate) const LARGE_FLUSHES: ClusterVersion = ClusterVersion::V6;
/// Only their budget limits SCAN and KEYS.
pub(crate) const LARGE_LISTINGS: ClusterVersion = ClusterVersion::V6;
/// An entry lists only a limited size of changed keys for feeds.
pub(crate) const LISTED_BYTES_LIMIT: ClusterVersion = ClusterVersion::V6;
/// The total size of the tombstones is limited, and not only their number.
pub(crate) const TOMBSTONE_BYTES_LIMIT: ClusterVersion = ClusterVersion::V6;
/// ONCE remembers the last sequence number of an evicted client.
pub(crate) const EVICTED_CLIENTS: ClusterVersion = ClusterVersion::V6;
/// Large replies do not count toward the usual limit of the table of ONCE.
pub(crate) const LARGE_ONCE_REPLIES: ClusterVersion = ClusterVersion::V6;

// Version 7: the log and the cluster.

/// The log sets the time and the memory that an entry may take, and all limits follow from them.
pub(crate) const ENTRY_BUDGETS: ClusterVersion = ClusterVersion::V7;
/// An entry may have [annotations](crate::kv::request::Annotations).
pub(crate) const ANNOTATIONS: ClusterVersion = ClusterVersion::V7;
/// A pop may be held until its client has the reply.
pub(crate) const REDELIVERY: ClusterVersion = ClusterVersion::V7;
/// A write that drains a full store may use a reserve.
pub(crate) const STORE_RESERVE: ClusterVersion = ClusterVersion::V7;
/// The nominal size also counts the overhead of streams, scripts and subscriptions.
pub(crate) const FULL_NOMINAL_SIZE: ClusterVersion = ClusterVersion::V7;
/// An edit of a long string copies and hashes only the pages that it touches.
pub(crate) const PATCHED_STRINGS: ClusterVersion = ClusterVersion::V7;
/// A restored cluster continues the indexes that its clients have seen.
pub(crate) const INDEX_OFFSET: ClusterVersion = ClusterVersion::V7;
/// The roster has read replicas.
pub(crate) const READ_REPLICAS: ClusterVersion = ClusterVersion::V7;
/// The roster records that a server was removed, and whether it is being replaced.
pub(crate) const VACATED_PLACES: ClusterVersion = ClusterVersion::V7;

// Version 7: commands.

/// Any unused script may be evicted, also one from SCRIPT LOAD.
pub(crate) const SCRIPT_EVICTION: ClusterVersion = ClusterVersion::V7;
/// Lua converts numbers without the C library.
pub(crate) const PORTABLE_NUMBERS: ClusterVersion = ClusterVersion::V7;
/// A script may call INFO and WAIT.
pub(crate) const SCRIPT_INFO_AND_WAIT: ClusterVersion = ClusterVersion::V7;
/// A script may read a stream with BLOCK, which does not wait.
pub(crate) const SCRIPT_STREAM_BLOCK: ClusterVersion = ClusterVersion::V7;
/// A script that lacks a right gets the error of Redis 7.2.
pub(crate) const SCRIPT_DENIALS: ClusterVersion = ClusterVersion::V7;
/// BITCOUNT and BITPOS check their arguments even if the key is absent.
pub(crate) const STRICT_BIT_ARGUMENTS: ClusterVersion = ClusterVersion::V7;
/// LREM refuses a count that cannot be negated.
pub(crate) const STRICT_REMOVAL_COUNT: ClusterVersion = ClusterVersion::V7;
/// OBJECT has the subcommand IDLETIME.
pub(crate) const OBJECT_IDLETIME: ClusterVersion = ClusterVersion::V7;
/// HSCAN has the option NOVALUES.
pub(crate) const SCAN_NOVALUES: ClusterVersion = ClusterVersion::V7;
/// XREAD accepts the id `+`, and the errors of XREAD and XREADGROUP mention it.
pub(crate) const READ_LAST_ENTRY: ClusterVersion = ClusterVersion::V7;
/// The lag of a consumer group accounts for the entries that were removed.
pub(crate) const EXACT_LAG: ClusterVersion = ClusterVersion::V7;
/// A consumer is seen by every attempt to read or claim, and active only if it gets an entry.
pub(crate) const CONSUMER_ACTIVITY: ClusterVersion = ClusterVersion::V7;
/// XSETID refuses an id below that of a deleted entry.
pub(crate) const STRICT_SET_ID: ClusterVersion = ClusterVersion::V7;

// Version 8.

/// The log records each member's [limits on the state](crate::kv::budget::StateLimits).
pub(crate) const STATE_LIMITS: ClusterVersion = ClusterVersion::V8;
/// A script pays for the cache misses in long chains of colliding strings.
pub(crate) const STRING_CACHE_MISSES: ClusterVersion = ClusterVersion::V8;
/// The payload of RESTORE may exceed `value_bytes`, which limits only the strings in it.
pub(crate) const LARGE_PAYLOADS: ClusterVersion = ClusterVersion::V8;
/// Clients have leases and locks, and SET has the option LEASE.
pub(crate) const CLIENT_LEASES: ClusterVersion = ClusterVersion::V8;
/// A script that moves data out of a key pays again to refill that key.
pub(crate) const MOVED_CHARGES: ClusterVersion = ClusterVersion::V8;

// Version 9.

/// A write that deletes or overwrites a key, or removes a member, discards its held elements.
pub(crate) const DISCARDED_POPS: ClusterVersion = ClusterVersion::V9;
/// ZSCAN has the option NOSCORES.
pub(crate) const SCAN_NOSCORES: ClusterVersion = ClusterVersion::V9;
/// SPOP may be held like the other pops.
pub(crate) const HELD_SET_POPS: ClusterVersion = ClusterVersion::V9;
/// A server may renew a held pop whose reply waits for a slow reader.
pub(crate) const RENEWED_POPS: ClusterVersion = ClusterVersion::V9;
/// The log holds a secret, which a peer without TLS must prove if the cluster has a password.
pub(crate) const PEER_SECRET: ClusterVersion = ClusterVersion::V9;
/// The log holds function libraries, and calls of their functions.
pub(crate) const FUNCTIONS: ClusterVersion = ClusterVersion::V9;
/// The fields of a hash may have deadlines.
pub(crate) const FIELD_DEADLINES: ClusterVersion = ClusterVersion::V9;
/// The server reports Redis 7.4, also to scripts.
pub(crate) const REDIS_7_4: ClusterVersion = ClusterVersion::V9;

// Version 10.

/// A write that is not itself held may confirm held pops.
pub(crate) const CONFIRMING_WRITES: ClusterVersion = ClusterVersion::V10;
/// A user may be confined to some databases.
pub(crate) const DATABASE_RIGHTS: ClusterVersion = ClusterVersion::V10;
/// A script or a write that drains may carry the limits of single databases.
pub(crate) const DATABASE_LIMITS: ClusterVersion = ClusterVersion::V10;
/// A script that begins with HEXPIRE or HGETEX may use the reserve, like one that begins with
/// EXPIRE.
pub(crate) const FIELD_RENEWALS: ClusterVersion = ClusterVersion::V10;
/// A function puts back the variables of its library, and does not pay for loading it again.
pub(crate) const RESTORED_LIBRARIES: ClusterVersion = ClusterVersion::V10;
