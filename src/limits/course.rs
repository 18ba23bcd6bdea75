//! The grader of the course's exercises.

/// The grader simulates this many seeds from 0 on, besides those that expose a mutant.
pub const GRADER_SEEDS: u64 = 50;

/// Processor time after which one test counts as an endless loop. The slowest needs milliseconds.
pub const GRADER_TEST_SECONDS_MAX: u64 = 3;

/// The same for one simulated run, which needs a fraction of a second.
pub const GRADER_SEED_SECONDS_MAX: u64 = 15;

/// How many times its processor time a test or a run may last. This ends one that sleeps forever,
/// and allows for a busy machine.
pub const GRADER_WAIT_FACTOR: u64 = 10;

/// The address space of one test or run, so that an endless loop cannot fill the machine's memory.
pub const GRADER_MEMORY_BYTES_MAX: u64 = 2 << 30;

/// How much of the end of a program's standard error the grader reads.
pub const GRADER_OUTPUT_BYTES_MAX: u64 = 64 << 10;

/// Failed tests or compile errors that are explained. Later ones mostly have the same cause.
pub const GRADER_FAILURES_SHOWN_MAX: usize = 3;

/// Lines of one failure's message that are shown.
pub const GRADER_MESSAGE_LINES_MAX: usize = 8;
