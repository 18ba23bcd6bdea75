//! The libraries of scripts: `redis`, `cjson`, `cmsgpack`, `bit`, `struct`, `string` and `table`.
//!
//! The meter sees only the instructions of Lua's virtual machine, and a function written in C could
//! run for hours within one of them. So these functions are written in Rust, and each charges for
//! its work before or while it does it. Where C leaves a result to the platform, they give the one
//! of Redis on x86-64 Linux.
//!
//! No Rust function here calls back into a script. The few that take a callback are in
//! `callbacks.lua`, where the meter counts them like the script's own code.

pub(super) mod arguments;
mod bit;
mod cost;
mod errors;
mod json;
mod msgpack;
pub(super) mod numbers;
mod records;
mod redis;
mod string;
mod table;
#[cfg(test)]
mod tests;

use mlua::{Lua, Result, Table, Value};

pub(super) use errors::{LIBRARY_CHUNK, error_value, reply as reply_error};

use super::{Host, RespValue};

/// The libraries of one interpreter, with the settings that a script can change.
pub(super) struct Libraries {
    redis: redis::Library,
    json: json::SharedSettings,
}

/// Adds the libraries to the globals, and replaces the functions of `string` and `table`.
pub(super) fn install(lua: &Lua) -> Result<Libraries> {
    let globals = lua.globals();
    let libraries = Libraries { redis: redis::Library::new(lua)?, json: Default::default() };
    globals.raw_set("redis", libraries.redis.table())?;
    globals.raw_set("server", libraries.redis.table())?;
    globals.raw_set("cjson", json::library(lua, &libraries.json)?)?;
    globals.raw_set("cmsgpack", msgpack::library(lua)?)?;
    globals.raw_set("bit", bit::library(lua)?)?;
    globals.raw_set("struct", records::library(lua)?)?;

    let helpers = lua.create_table()?;
    string::add_helpers(lua, &helpers)?;
    table::add_helpers(lua, &helpers)?;
    let callbacks = lua.load(include_str!("callbacks.lua")).set_name(LIBRARY_CHUNK);
    callbacks.call::<()>(helpers)?;
    string::replace_functions(lua, &globals.raw_get::<Table>("string")?)?;
    table::replace_functions(lua, &globals.raw_get::<Table>("table")?)?;
    Ok(libraries)
}

impl Libraries {
    /// Runs `script` with the default settings, and with `redis.call` connected to `host`.
    pub(super) fn with_host<R>(
        &self,
        lua: &Lua,
        host: &mut dyn Host,
        script: impl FnOnce() -> Result<R>,
    ) -> Result<R> {
        self.json.take();
        self.redis.with_host(lua, host, script)
    }

    /// Converts the result of the script that has just run. The work is charged to it.
    pub(super) fn to_reply(&self, lua: &Lua, result: &Value) -> Result<RespValue> {
        self.redis.to_reply(lua, result)
    }
}
