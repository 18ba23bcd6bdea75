//! Limits of Lua scripts. They decide the outcome of entries, so they are part of the log format.

/// The work that the scripts of one entry or query may do. A step is one instruction of Lua's
/// virtual machine, or about 10 ns of other work, so this is about a second.
pub(crate) const SCRIPT_STEPS_MAX: u64 = 100_000_000;

/// The memory that a script may still hold after a garbage collection. A list of a million short
/// strings takes a quarter of it.
pub(crate) const SCRIPT_MEMORY_BYTES_MAX: usize = 256 << 20;

/// Maximum size of one string in a script, and of its result.
pub(crate) const SCRIPT_BUFFER_BYTES_MAX: usize = SCRIPT_MEMORY_BYTES_MAX / 2;

/// A script's garbage is collected whenever it has allocated this much more.
pub(crate) const SCRIPT_COLLECTION_BYTES: usize = 64 << 20;

/// Maximum length of a script's text. BullMQ's longest has 40 KB.
pub(crate) const SCRIPT_TEXT_BYTES_MAX: usize = 1 << 20;

/// Maximum number of arguments plus results of a library function other than `redis.call`,
/// `redis.pcall` and `unpack`. Lua's own limit is 8,000, of which `mlua` needs a varying few.
pub(crate) const SCRIPT_CALL_VALUES_MAX: usize = 7_900;

/// The memory for compiled scripts on each thread that runs scripts. A full cache is emptied. No
/// outcome depends on this limit.
pub(crate) const SCRIPT_CACHE_BYTES_MAX: usize = 16 << 20;
