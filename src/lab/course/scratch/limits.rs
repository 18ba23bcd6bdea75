//! The limits of the exercise `scratch`. Its `EXERCISE.md` and its page of the manual state them.

use std::time::Duration;

/// Each stage simulates the seeds from 1 to this number.
pub const SCRATCH_SEEDS: u64 = 96;

/// The same for the stage `snapshots`.
pub const SCRATCH_SNAPSHOT_SEEDS: u64 = 48;

/// How long a student's program may take to answer one event, including its own startup.
pub const SCRATCH_ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// One answer, and one line on a connection of the real cluster.
pub const SCRATCH_LINE_BYTES_MAX: usize = 1 << 20;

/// All answers of one simulated run. The simulator keeps them in memory.
pub const SCRATCH_RUN_BYTES_MAX: usize = 32 << 20;

/// All messages of one simulated run.
pub const SCRATCH_RUN_MESSAGES_MAX: usize = 100_000;

/// The longest election timeout. Most events are ticks, so this bounds the time of grading.
pub const SCRATCH_TIMEOUT_TICKS_MAX: u32 = 50;

/// The deadline for progress. It allows for a leader that repairs one entry per heartbeat.
pub const SCRATCH_RECOVERY_TICKS_MAX: u32 = 2000;

/// A simulated disk in the stage `snapshots`, once the faults have ended.
pub const SCRATCH_COMPACTED_BYTES_MAX: usize = 10_000;

/// The messages and writes that may follow from one tick or request.
pub const SCRATCH_SETTLE_EVENTS_MAX: u32 = 5000;

/// The message types that the simulator distinguishes. Further types share one name.
pub const SCRATCH_KINDS_MAX: usize = 64;

/// How much of a line, or of the end of a program's standard error, a report shows.
pub const SCRATCH_SHOWN_BYTES_MAX: usize = 2000;

/// The connections to one real server, including those of its peers.
pub const SCRATCH_CONNECTIONS_MAX: usize = 64;

/// The events that wait for a real server's program, and the messages that wait for one peer.
pub const SCRATCH_QUEUE_LENGTH_MAX: usize = 64;

/// A real client's request. One answer may have to hold a whole log.
pub const SCRATCH_REQUEST_BYTES_MAX: usize = 1024;

/// How long a real client waits for its reply.
pub const SCRATCH_REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// A real server's file. A `start` event holds all of it.
pub const SCRATCH_DISK_BYTES_MAX: u64 = 64 << 20;
