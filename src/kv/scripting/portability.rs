//! Whether Redis can load a function library. It has no part in the execution of an entry.

use mlua::{HookTriggers, Lua, LuaOptions, StdLib, VmState};

/// A library that the cluster has loaded needs far less of both.
const INSTRUCTIONS_MAX: u32 = 1_000_000_000;
const MEMORY_BYTES_MAX: usize = 1 << 30;

/// Runs a library's top level, and returns whether that has read the variable `server`.
const PROBE: &str = r#"
    local library = ...
    local uses_server = false
    local redis = {
        LOG_DEBUG = 0, LOG_VERBOSE = 1, LOG_NOTICE = 2, LOG_WARNING = 3,
        REDIS_VERSION = "7.4.0", REDIS_VERSION_NUM = 0x70400,
    }
    setmetatable(redis, {__index = function() return function() end end})
    local function read_unknown(_, name)
        uses_server = uses_server or name == "server"
    end
    setfenv(library, setmetatable({redis = redis}, {__index = read_unknown}))
    pcall(library)
    return uses_server
"#;

/// Whether the library calls the API `server` while it is loaded, a name that only Valkey has.
pub(crate) fn needs_valkey(code: &[u8]) -> bool {
    // The first line has the metadata.
    let body = &code[memchr::memchr(b'\n', code).unwrap_or(code.len())..];
    let probe = || {
        let lua = Lua::new_with(StdLib::STRING, LuaOptions::new())?;
        lua.set_memory_limit(MEMORY_BYTES_MAX)?;
        let triggers = HookTriggers::new().every_nth_instruction(INSTRUCTIONS_MAX);
        lua.set_hook(triggers, |_, _| Err::<VmState, _>(mlua::Error::runtime("too long")))?;
        lua.load(PROBE).call(lua.load(body).into_function()?)
    };
    probe().unwrap_or(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_use_of_the_variable_at_the_top_level_needs_valkey() {
        for (body, expected) in [
            ("server.register_function('f', function() end)", true),
            ("local api = server or redis", true),
            ("redis.log(redis.LOG_NOTICE, ('a'):upper()) server.log(1, 'b')", true),
            (
                "-- server.call\nredis.register_function('f', function() return 'server.' end)",
                false,
            ),
            ("local server = redis\nserver.register_function('f', function() end)", false),
        ] {
            let code = format!("#!lua name=library\n{body}");
            assert_eq!(needs_valkey(code.as_bytes()), expected, "{body}");
        }
    }
}
