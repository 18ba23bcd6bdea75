//! Limits of the libraries that scripts use. They decide results, so they are part of the log
//! format.

/// Maximum nesting of a script's result. A table below it becomes an error in its place, which is
/// also how a cycle ends in Redis.
pub(crate) const LUA_RESULT_DEPTH_MAX: usize = 64;

/// Maximum nesting for `cjson` and for `cmsgpack.unpack`: the default of `cjson` in Redis. A script
/// can only lower it.
pub(crate) const LUA_DOCUMENT_DEPTH_MAX: usize = 1_000;

/// The nesting at which `cmsgpack.pack` writes nil in place of a table, as in Redis.
pub(crate) const LUA_MSGPACK_DEPTH_MAX: usize = 16;

/// Maximum number of captures in a pattern, as in Lua.
pub(crate) const LUA_CAPTURES_MAX: usize = 32;

/// Maximum number of captures and repetitions that a match may have to go back to, as in Lua 5.2.
pub(crate) const LUA_PATTERN_DEPTH_MAX: usize = 200;
