//! Limits on the slow log.

/// The longest slow log. It is kept in memory, at up to a few KiB per entry.
pub(crate) const SLOW_ENTRIES_MAX: usize = 10_000;

/// The arguments in an entry of the slow log, including the command name. As in Redis.
pub(crate) const SLOW_ARGUMENTS_MAX: usize = 32;

/// The bytes of one such argument. As in Redis.
pub(crate) const SLOW_ARGUMENT_BYTES_MAX: usize = 128;
