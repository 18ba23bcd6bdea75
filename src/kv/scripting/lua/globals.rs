//! Builds the global variables, which all scripts share and none can change.
//!
//! A script never holds a shared table itself, only a *proxy*: an empty table whose metatable reads
//! from the real one and refuses writes. `rawset`, `setmetatable` and the library `table` refuse a
//! proxy, and `next` and `rawget` look behind it.

use std::cell::Cell;

use mlua::{Function, Lua, LuaString, Result, Table, Value};

use super::libraries::arguments::{Arguments, define};
use super::libraries::{self, Libraries};
use super::{base, conversions, guards, math, meter};

const LIBRARIES: [&str; 8] =
    ["bit", "cjson", "cmsgpack", "redis", "server", "string", "struct", "table"];

pub(super) struct Globals {
    /// What compiled scripts read: the variables of `public`, and the guards.
    pub(super) environment: Table,
    /// The table behind `_G`.
    public: Table,
    pub(super) libraries: Libraries,
    /// Takes a script, and returns whether it succeeded, and its result or error.
    pub(super) run: Function,
    /// `environment` has `KEYS` and `ARGV`.
    has_arguments: Cell<bool>,
}

impl Globals {
    pub(super) fn new(lua: &Lua) -> Result<Globals> {
        let tables = meter::install(lua)?;
        let environment = tables.environment.clone();
        let public = lua.create_table()?;
        guards::install(lua, &environment)?;
        let libraries = libraries::install(lua)?;
        let run = base::install(lua, &public, &tables)?;
        conversions::replace_error(lua, &public)?;

        let proxy = |table: Table| read_only(lua, &tables.proxies, table);
        for name in LIBRARIES {
            public.raw_set(name, proxy(lua.globals().raw_get(name)?)?)?;
        }
        public.raw_set("server", public.raw_get::<Table>("redis")?)?;
        public.raw_set("coroutine", proxy(public.raw_get("coroutine")?)?)?;
        public.raw_set("math", proxy(math::library(lua)?)?)?;
        public.raw_set("_G", proxy(public.clone())?)?;
        public.raw_set("KEYS", false)?;
        public.raw_set("ARGV", false)?;
        public.for_each(|name: Value, value: Value| environment.raw_set(name, value))?;

        if let Some(metatable) = lua.type_metatable::<LuaString>() {
            let shown = lua.create_table_from([("__index", public.raw_get::<Table>("string")?)])?;
            metatable.raw_set("__metatable", proxy(shown)?)?;
        }
        let strict = lua.create_table()?;
        define(lua, &strict, &[("__index", refuse_unknown_variable)], &[])?;
        public.set_metatable(Some(strict.clone()))?;
        environment.set_metatable(Some(strict))?;
        // For each error, `mlua` searches Lua's own globals for the names of functions.
        lua.globals().clear()?;
        Ok(Globals { environment, public, libraries, run, has_arguments: Cell::new(true) })
    }

    /// Sets `KEYS` or `ARGV`. Neither is ever nil, which could change the order of `pairs(_G)`.
    pub(super) fn set(&self, name: &str, value: Value) -> Result<()> {
        self.public.raw_set(name, &value)?;
        self.has_arguments.set(true);
        self.environment.raw_set(name, value)
    }

    /// Removes `KEYS` and `ARGV`, which a function does not have.
    pub(super) fn hide_arguments(&self) -> Result<()> {
        if self.has_arguments.replace(false) {
            for name in ["KEYS", "ARGV"] {
                self.public.raw_set(name, false)?;
                self.environment.raw_set(name, Value::Nil)?;
            }
        }
        Ok(())
    }

    /// Calls `run` while there are no global variables but `redis` and its alias, which are `api`.
    pub(super) fn with_only_redis<T>(
        &self,
        api: &Table,
        run: impl FnOnce() -> Result<T>,
    ) -> Result<T> {
        self.public.for_each(|name: Value, _: Value| self.environment.raw_set(name, Value::Nil))?;
        self.environment.raw_set("redis", api)?;
        self.environment.raw_set("server", api)?;
        let result = run();
        self.public.for_each(|name: Value, value: Value| self.environment.raw_set(name, value))?;
        self.has_arguments.set(true);
        result
    }

    /// A read-only proxy that refuses an unknown field, as `_G` does.
    pub(super) fn strict_proxy(&self, lua: &Lua, table: Table) -> Result<Table> {
        table.set_metatable(self.public.metatable())?;
        let proxies = meter::shared(lua).proxies.clone();
        read_only(lua, &proxies, table)
    }
}

fn read_only(lua: &Lua, proxies: &Table, table: Table) -> Result<Table> {
    // The result of `getmetatable` must be read-only too. It is an empty proxy that is its own
    // metatable.
    let proxy = lua.create_table()?;
    let shown = lua.create_table()?;
    for (proxy, table) in [(&proxy, table), (&shown, lua.create_table()?)] {
        let metatable = lua.create_table_from([("__index", &table), ("__metatable", &shown)])?;
        define(lua, &metatable, &[("__newindex", refuse_assignment)], &[])?;
        proxy.set_metatable(Some(metatable))?;
        proxies.raw_set(proxy, table)?;
    }
    Ok(proxy)
}

fn refuse_assignment(call: &Arguments<'_>) -> Result<Value> {
    Err(call.fail("Attempt to modify a readonly table"))
}

fn refuse_unknown_variable(call: &Arguments<'_>) -> Result<Value> {
    let start = b"Script attempted to access nonexistent global variable '";
    let name = call.string(2)?;
    meter::charge(call.lua, name.len() as u64)?;
    Err(call.fail([start, name.as_ref(), b"'"].concat()))
}
