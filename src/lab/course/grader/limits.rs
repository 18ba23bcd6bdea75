//! The grader's limits on time, memory and output.

/// The grader simulates the seeds from 1 to this number.
pub const GRADER_SEEDS: u64 = 200;

/// Processor time after which one test counts as an endless loop. The slowest needs milliseconds.
pub const GRADER_TEST_SECONDS_MAX: u64 = 3;

/// The same for a test of a real cluster, and for each of its servers.
pub const GRADER_CLUSTER_TEST_SECONDS_MAX: u64 = 15;

/// The same for `GRADER_SEEDS` simulated runs, and for shrinking one that fails.
pub const GRADER_SEED_SECONDS_MAX: u64 = 15;

/// A test or a run may last this many times its limit on processor time. This ends a test that
/// sleeps forever, and allows for a busy machine.
pub const GRADER_WAIT_FACTOR: u64 = 10;

/// The address space of one test or run, so that an endless loop cannot fill the machine's memory.
pub const GRADER_MEMORY_BYTES_MAX: u64 = 2 << 30;

/// The size of a file that a test or a run writes, so that it cannot fill the disk either.
pub const GRADER_FILE_BYTES_MAX: u64 = 256 << 20;

/// How much of the end of a program's standard error the grader reads.
pub const GRADER_OUTPUT_BYTES_MAX: u64 = 64 << 10;

/// Failed tests or compile errors that are explained. Later ones mostly have the same cause.
pub const GRADER_FAILURES_SHOWN_MAX: usize = 3;

/// Lines of one failure's message that are shown.
pub const GRADER_MESSAGE_LINES_MAX: usize = 8;

/// Functions that are named for one failure.
pub const GRADER_SUSPECTS_SHOWN_MAX: usize = 3;

/// The last steps of a failed run that are printed. The replay page has all.
pub const GRADER_STEPS_SHOWN_MAX: usize = 40;
