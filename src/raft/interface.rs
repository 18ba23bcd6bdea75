//! The core's interface: options, recovered state, refusals and work for the state machine.
//!
//! The methods of [`Raft`](super::Raft) are in the file of their subject:
//!
//! | input | file |
//! |---|---|
//! | `tick`, `step` | `mod` |
//! | `propose` | `replication` |
//! | `persisted` | `durability` |
//! | `request_read`, `request_read_for` | `read_index` |
//! | `add_server`, `remove_server` | `membership` |
//! | `request_snapshot`, `snapshot_saved`, `snapshot_failed` | `snapshot/create` |
//! | `snapshot_stored`, `snapshot_refused`, `snapshot_installed` | `snapshot/install_snapshot` |
//! | `transfer_leadership`, `request_step_down` | `ext/transfer` |
//! | `connected`, `disconnected`, `link_renewed`, `part_arrived` | `ext/connections` |
//! | `set_free_space`, `retry_snapshot`, `follower_out_of_space` | `ext/disk_full` |
//! | `set_log_time`, `propose_time` | `ext/log_time` |
//! | `postpone_candidacy` | `ext/postponed_candidacy` |
//! | `await_commit` | `ext/commit_notice` |
//!
//! After any input, the caller takes the work that has become due:
//!
//! | output | for | file |
//! |---|---|---|
//! | `take_write` | the disk | `durability` |
//! | `take_messages` | each peer | `mod` |
//! | `take_applies` | the state machine | `mod` |
//! | `take_remote_read` | the server that requested the read | `read_index` |
//! | `take_snapshot_work` | the snapshot worker | `snapshot/install_snapshot` |
//! | `take_events` | logs and traces; optional | `mod` |

use thiserror::Error;

use super::read_index::ReadOutcome;
use super::types::{Entry, HardState, ServerId, SnapshotId};

/// Timeouts and limits. The caller decides how long a tick is.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Options {
    /// The heartbeat interval, at least 1. When idle it may double; see
    /// [`Options::idle_heartbeat_ticks`].
    pub heartbeat_ticks: u32,
    /// The minimum election timeout, several heartbeat intervals. A leader also counts as live for
    /// this long after its last message.
    pub election_min_ticks: u32,
    /// The maximum election timeout, above the minimum so that servers draw different ones (§5.2).
    /// It is also the check-quorum timeout.
    pub election_max_ticks: u32,
    /// The most bytes of entries in one AppendEntries.
    pub append_bytes_max: usize,
    /// The most bytes of entries in flight to one follower.
    pub window_bytes_max: usize,
    /// The number of commits per tick at which replication becomes thrifty: new entries go at once
    /// only to a bare majority. `u32::MAX` disables that.
    pub quick_commits: u32,
    /// The most bytes of entries that the leader has not yet both synced and applied. Beyond that
    /// it refuses proposals.
    pub backlog_bytes_max: usize,
    /// Snapshots and compaction.
    pub snapshots: SnapshotOptions,
}

/// Values for a tick of 10 ms, without thrifty replication or automatic snapshots.
impl Default for Options {
    fn default() -> Options {
        Options {
            heartbeat_ticks: 5,
            election_min_ticks: 30,
            election_max_ticks: 50,
            append_bytes_max: 1 << 20,
            window_bytes_max: 8 << 20,
            quick_commits: u32::MAX,
            backlog_bytes_max: 64 << 20,
            snapshots: SnapshotOptions::NEVER,
        }
    }
}

/// When snapshots are taken, how much of the log is kept, and how snapshots are sent.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SnapshotOptions {
    /// A snapshot is due after this many bytes of entries.
    pub log_bytes_max: u64,
    /// A snapshot is due after this many entries.
    pub log_entries_max: u64,
    /// A snapshot is due after this many ticks, if any command was applied.
    pub age_ticks_max: u64,
    /// The backoff after a snapshot could not be written or received.
    pub retry_ticks: u64,
    /// Bytes of entries before the snapshot that stay in memory for followers that lag slightly.
    pub tail_bytes: u64,
    /// Bytes of applied, fully replicated entries that stay in memory. With `u64::MAX`, only
    /// snapshots compact the log.
    pub fully_replicated_tail_bytes: u64,
    /// The most entries compacted per tick, or a 64th of those remaining if that is more. At least
    /// 1.
    pub forget_entries_max: u64,
    /// Bytes of entries that stay in memory for a follower that is being sent a snapshot. If it
    /// falls further behind, it needs another snapshot.
    pub catch_up_bytes_max: u64,
    /// The most bytes of a snapshot in one InstallSnapshot. At least 1.
    pub chunk_bytes: u64,
    /// The most bytes of a snapshot in flight to one follower. At least one chunk.
    pub window_bytes_max: u64,
}

impl SnapshotOptions {
    /// Snapshots are taken only on request, and sent in chunks of 1000 bytes.
    pub const NEVER: SnapshotOptions = SnapshotOptions {
        log_bytes_max: u64::MAX,
        log_entries_max: u64::MAX,
        age_ticks_max: u64::MAX,
        retry_ticks: 1,
        tail_bytes: 0,
        fully_replicated_tail_bytes: u64::MAX,
        forget_entries_max: u64::MAX,
        catch_up_bytes_max: 0,
        chunk_bytes: 1000,
        window_bytes_max: 4000,
    };
}

/// The state that recovery read from disk. All of it must be durable.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovered {
    /// The term and vote. A received snapshot can become durable before the term that it arrived
    /// in, so recovery must raise the term to at least that of `snapshot`.
    pub hard_state: HardState,
    /// The snapshot that the state machine starts from; `NONE` if it starts empty.
    pub snapshot: SnapshotId,
    /// The length of that snapshot's file.
    pub snapshot_bytes: u64,
    /// The log after the snapshot.
    pub entries: Vec<Entry>,
}

/// Identifies an inbound connection. A newer connection has a higher id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnectionId(pub u64);

/// Why a proposal, read, leadership transfer or membership change was refused. Nothing was appended
/// to the log.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Refused {
    /// This server is not the leader.
    #[error("not the leader")]
    NotLeader {
        /// The leader of the current term, if known.
        hint: Option<ServerId>,
    },
    /// The backlog of entries to be synced, committed and applied is full.
    #[error("{bytes} bytes of log are not committed, applied and synced yet")]
    TooMuchUncommitted {
        /// The size of the backlog.
        bytes: u64,
    },
    /// Too many committed entries are waiting to be applied.
    #[error("{entries} committed entries are not applied yet")]
    TooMuchUnapplied {
        /// Their number.
        entries: u64,
    },
    /// The entry might not fit on the leader's disk.
    #[error("only {free_bytes} bytes are free on the leader's disk")]
    NoSpace {
        /// The free space.
        free_bytes: u64,
    },
    /// A leadership transfer is in progress.
    #[error("leadership is being transferred")]
    Transferring,
    /// No eligible follower has replied recently.
    #[error("no follower is ready to take over")]
    NoSuccessor,
    /// The previous membership change is incomplete, or the leader's no-op is not committed yet.
    #[error("the previous membership change is not complete yet")]
    ChangeUnderWay,
    /// After the change, nothing could be committed.
    #[error("no majority of the remaining servers is reachable and up to date")]
    NoMajorityLeft,
    /// The leader must remain a voter.
    #[error("a leader cannot remove itself; transfer leadership first")]
    RemovesItself,
}

/// Work for the state machine. It must be done in the order in which it is taken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Apply {
    /// Replace the state with this installed snapshot.
    Restore(SnapshotId),
    /// Take a copy-on-write view of the current state and write it as this snapshot. Then call
    /// `snapshot_saved` or `snapshot_failed`.
    Freeze(SnapshotId),
    /// Apply this committed entry [ALL1].
    Entry(Entry),
    /// The outcome of a read. If it is ready, all entries up to its read index precede it.
    Read(ReadOutcome),
}
