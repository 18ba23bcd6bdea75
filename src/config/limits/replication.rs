//! Limits on the Raft log (replicating, applying, snapshotting and compacting it), on leases and
//! on the roster.

/// Maximum size of the leader's backlog: entries not yet applied, or not yet on its disk.
pub const UNCOMMITTED_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Maximum size of the entries in one AppendEntries.
pub const APPEND_BYTES_MAX: usize = 1024 * 1024;

/// Flow-control window: maximum size of the entries sent to one follower and not yet acknowledged.
pub const WINDOW_BYTES_MAX: usize = 8 * 1024 * 1024;

/// The commit rate, one per millisecond, from which a leader uses thrifty replication and no longer
/// sends each new entry to every follower immediately. At lower rates the disks are slow, and an
/// extra follower hides another's slow sync. At higher rates it mostly competes with the others, if
/// they share a machine.
pub const THRIFTY_COMMITS_PER_TICK: u32 = 10;

/// Maximum size of the writes forwarded to the leader in one message.
pub const FORWARD_BYTES_MAX: usize = 1024 * 1024;

/// Maximum size of the entries that the applier takes in one batch, about 2,000 of the smallest.
/// Entries count as applied once they are taken, and even a tiny one can be slow to execute.
pub const APPLY_BYTES_MAX: usize = 128 * 1024;

/// The applier delivers outcomes to their connections once it has this many. Without the limit,
/// every client of a large batch would wait for the whole batch, and the applier would then sit
/// idle waiting for their next requests.
pub const OUTCOMES_MAX: usize = 128;

/// The applier delivers outcomes to their connections once they reach this size.
pub const OUTCOME_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The applier delivers outcomes once it has executed the reads of this many clients, for the same
/// reason as [`OUTCOMES_MAX`].
pub const READERS_MAX: usize = 64;

/// Minimum interval between clock entries, which a leader appends only to advance log time. On an
/// idle cluster a key is removed late by at most this much plus the time to commit an entry. The
/// interval is one tick while clients read, because a read of such a key waits for that entry.
/// While expired keys await removal, the interval can be shorter too.
pub const CLOCK_ENTRY_MS_MIN: u64 = 100;

/// A leader appends a clock entry after this long without a write. It bounds how far log time falls
/// behind when a recently restarted server becomes leader.
pub const CLOCK_ENTRY_MS_MAX: u64 = 60_000;

/// Replaces [`CLOCK_ENTRY_MS_MAX`] while any key has a deadline.
pub const CLOCK_ENTRY_MS_EXPIRING: u64 = 1000;

/// A scan looks at this many overdue keys to find out whether one is in its range. If there are
/// more, it checks the keys that it returns.
pub const OVERDUE_KEYS_MAX: usize = 1024;

/// When a deferred scan checks the keys that it returns, it visits up to this many on the applier.
/// If that is not enough, it assumes that it returns an overdue key.
pub const OVERDUE_WORK_MAX: usize = 65_536;

/// The leader corrects the replicated time of day once it is further than this from its wall clock.
/// Rounding to milliseconds alone must not get it there.
pub const TIME_OF_DAY_TOLERANCE_MS: u64 = 5;

/// Servers exchange their state hash after the first entry in each period of this much log time.
/// Log time comes from the entries, so all servers pick the same ones. While there are writes,
/// divergence is detected within one period, at a cost that does not grow with the write rate.
pub const STATE_HASH_EVERY_MS: u64 = 100;

/// Log size that triggers a snapshot of a small store. It also bounds the log in memory while a
/// voter is absent. Otherwise a larger store waits until its log is as large as its last snapshot.
pub const SNAPSHOT_LOG_BYTES: u64 = 128 * 1024 * 1024;

/// Number of log entries in memory that triggers a snapshot, however small they are.
pub const SNAPSHOT_LOG_ENTRIES: u64 = 1_000_000;

/// Age of the last snapshot that triggers a new one, if the log has grown since.
pub const SNAPSHOT_AGE_SECONDS: u64 = 60 * 60;

/// Delay before retrying a snapshot that could not be written.
pub const SNAPSHOT_RETRY_MS: u64 = 10_000;

/// Size of one InstallSnapshot chunk. It delays a heartbeat queued behind it no longer than an
/// ordinary AppendEntries does.
pub const SNAPSHOT_CHUNK_BYTES: u64 = 256 * 1024;

/// Flow-control window: maximum snapshot bytes sent to one follower and not yet stored there.
/// At a round trip of 50 ms, it allows 160 MiB a second.
pub const SNAPSHOT_WINDOW_BYTES_MAX: u64 = WINDOW_BYTES_MAX as u64;

/// Size of the log tail that compaction leaves in memory for followers that lag slightly. A server
/// restarted under load can usually catch up from it without a snapshot.
pub const LOG_TAIL_BYTES: u64 = 32 * 1024 * 1024;

/// Minimum tail of fully replicated entries kept in memory, along with their changes, whatever the
/// configuration says. A FEED that pauses for a few milliseconds must find what it missed.
pub const REPLICATED_TAIL_BYTES_MIN: u64 = 4 * 1024 * 1024;

/// Number of entries that one compaction step drops from memory, which keeps the step short. Every
/// tick takes another step. A step drops 1/64 of the droppable entries if that is more, so that
/// compaction keeps up with any write rate.
pub const COMPACTION_STEP_ENTRIES: u64 = 4096;

/// Maximum size of the log retained for a follower that is receiving a snapshot, so that it can
/// continue from the snapshot's last entry. More is retained only while memory is spare.
pub const LOG_CATCH_UP_BYTES_MAX: u64 = 256 * 1024 * 1024;

// Lease reads. Each server relies on the others' `LEASE_MS` and `LEASE_WAIT_MS`, so changing either
// needs a new cluster version.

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

// The roster, and how long a leader waits for a server.

/// The length of an address in the roster: a DNS name of 253 bytes and a port fit.
pub const ADDRESS_BYTES_MAX: usize = 300;

/// A server may be replaced, and a learner is dropped, after this many election timeouts without a
/// reply. One is not enough, because a server under load can miss it.
pub const SILENT_ELECTION_TIMEOUTS: u32 = 3;

/// A dropped learner that shows no sign of life is tried again after this many election timeouts.
/// In between, the leader can add another server.
pub const LEARNER_RETRY_ELECTION_TIMEOUTS: u32 = 10;

/// A read replica that has not become a voter this many election timeouts after its promotion began
/// stays a read replica.
pub(crate) const PROMOTION_ELECTION_TIMEOUTS: u32 = 10;
