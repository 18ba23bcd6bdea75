//! Limits of Lua scripts. They decide the results of entries, so they are part of the log format.

// Stored scripts, and what a script exchanges with the store.

/// Maximum number of scripts from SCRIPT LOAD. The scripts that only EVAL has stored have a second
/// limit of the same size.
pub(crate) const STORED_SCRIPTS_MAX: usize = 10_000;

/// Maximum total length of each of these two groups.
pub(crate) const STORED_SCRIPT_BYTES_MAX: usize = 16 * 1024 * 1024;

/// How long a flushed or evicted script is kept, in log time, for the EVALs that are on their way
/// without its text. It is well above the deadline of a request.
pub(crate) const REMOVED_SCRIPT_KEPT_MS: u64 = 60_000;

/// Maximum nesting of a script's result. Replies are encoded, hashed and freed by recursion, on
/// threads with small stacks.
pub(crate) const SCRIPT_RESULT_DEPTH_MAX: usize = 64;

/// A script with more bytes of keys and arguments counts as a write that grows the store, so that
/// it cannot use up the log space that is kept for deletions.
pub(crate) const SMALL_SCRIPT_ARGUMENT_BYTES_MAX: usize = 64 * 1024;

// The interpreter.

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

// The libraries.

/// Maximum nesting of a script's result. A table that is nested deeper becomes an error in its
/// place, which is also how a cycle ends in Redis.
pub(crate) const LUA_RESULT_DEPTH_MAX: usize = 64;

/// Maximum nesting for `cjson` and for `cmsgpack.unpack`: the default of `cjson` in Redis. A script
/// can only lower it.
pub(crate) const LUA_DOCUMENT_DEPTH_MAX: usize = 1_000;

// Function libraries. The text of each is limited like that of a script.

/// Maximum size of all libraries: their texts, and about 200 bytes for each function. The default
/// budget of an entry is enough for FUNCTION RESTORE to compile as much.
pub(crate) const LIBRARIES_BYTES_MAX: usize = 4 << 20;

/// The most memory for compiled scripts and libraries. All libraries must fit at once, or calls in
/// turn would compile them again and again. Ordinary code takes about six times its text.
pub(crate) const COMPILED_BYTES_MAX: usize = 16 * LIBRARIES_BYTES_MAX;

/// The steps and the allocations that the top level of a library may take. They do not follow the
/// entry's budget, because a server loads the library again whenever its cache lacks it.
pub(crate) const LIBRARY_LOAD_STEPS_MAX: u64 = 2_000_000;
pub(crate) const LIBRARY_LOAD_BYTES_MAX: usize = 8 << 20;
