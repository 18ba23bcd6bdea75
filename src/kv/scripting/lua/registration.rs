//! Runs the top level of a function library, which registers its functions.
//!
//! As in Redis, that code sees no global variable but `redis`, and of that only
//! `register_function`, `log` and some constants.

use std::collections::BTreeSet;

use mlua::{Function, Lua, Result, Table, Value};

use super::compiler::Guard;
use super::globals::Globals;
use super::libraries::arguments::{Arguments, define, to_string};
use super::libraries::{LIBRARY_CHUNK, reply_error};
use super::meter::{self, Phase};
use super::{errors, guards};
use crate::kv::bytes::Bytes;
use crate::kv::library::{FunctionFlags, FunctionInfo, INVALID_NAME, is_valid_name};
use crate::kv::redis_version::RedisVersion;

/// The cost of recording a function, and of hiding and restoring the global variables.
const FUNCTION_STEPS: u64 = 40;
const GLOBALS_STEPS: u64 = 400;

/// What loading shares with scripts in the table `redis`.
const SHARED: [&str; 5] = ["log", "LOG_DEBUG", "LOG_VERBOSE", "LOG_NOTICE", "LOG_WARNING"];

/// Passes arguments through `Globals::run`, which takes none.
const RUN_WITH_ARGUMENTS: &str = "local run = ...
    return function(callback, keys, arguments)
        return run(function() return (callback(keys, arguments)) end)
    end";

/// What an interpreter needs for libraries. It is added with the first library, because the memory
/// of a new interpreter can decide the outcome of a script, also in old entries.
pub(super) struct Loader {
    /// The table `redis` while a library loads.
    api: Table,
    /// Like `Globals::run`, with keys and arguments.
    pub(super) run: Function,
}

/// The functions of a library, in the order of their registration.
pub(super) struct Registered {
    pub(super) functions: Vec<FunctionInfo>,
    pub(super) callbacks: Table,
    /// In lower case.
    names: BTreeSet<Vec<u8>>,
}

impl Loader {
    pub(super) fn new(lua: &Lua, globals: &Globals) -> Result<Loader> {
        let api = lua.create_table()?;
        let redis = globals.environment.raw_get::<Table>("redis")?;
        for name in SHARED {
            api.raw_set(name, redis.get::<Value>(name)?)?;
        }
        // Not copied, because the last script may have run under an older cluster version.
        api.raw_set("REDIS_VERSION", RedisVersion::LATEST.text)?;
        api.raw_set("REDIS_VERSION_NUM", RedisVersion::LATEST.number)?;
        define(lua, &api, &[], &[("register_function", register_function)])?;
        guards::install_for_scope(lua, &globals.environment, Guard::Scope, |lua, scope| {
            meter::note_scope(lua, scope);
            Ok(())
        })?;
        guards::install_for_scope(
            lua,
            &globals.environment,
            Guard::Upvalue,
            meter::note_assignment,
        )?;
        let run = lua.load(RUN_WITH_ARGUMENTS).set_name(LIBRARY_CHUNK).call(&globals.run)?;
        Ok(Loader { api: globals.strict_proxy(lua, api)?, run })
    }

    /// Runs a compiled library, and leaves the meter in the phase of loading. The inner error is
    /// the reply.
    pub(super) fn load(
        &self,
        lua: &Lua,
        globals: &Globals,
        chunk: Function,
    ) -> Result<std::result::Result<Registered, Vec<u8>>> {
        meter::charge(lua, GLOBALS_STEPS)?;
        meter::meter(lua).phase = Phase::Loading(Box::default());
        let functions = Default::default();
        let names = Default::default();
        lua.set_app_data(Registered { functions, callbacks: lua.create_table()?, names });
        let result = globals.with_only_redis(&self.api, || globals.run.call(chunk));
        let registered: Registered = lua.remove_app_data().expect("it was set above");
        Ok(match result? {
            (true, _) => Ok(registered),
            (false, error) => {
                Err([b"ERR Error registering functions: ", &*errors::text(lua, error)?].concat())
            }
        })
    }
}

fn refuse(problem: &str) -> mlua::Error {
    reply_error(format!("ERR {}", problem.replace('@', "redis.register_function")))
}

fn text(lua: &Lua, value: &Value, problem: &str) -> Result<Bytes> {
    let text = to_string(lua, value)?.ok_or_else(|| refuse(problem))?;
    meter::allocate(lua, 2 * text.len())?;
    Ok(Bytes::from(&*text))
}

fn callback(value: &Value, problem: &str) -> Result<Function> {
    value.as_function().cloned().ok_or_else(|| refuse(problem))
}

fn register_function(call: &Arguments<'_>) -> Result<Vec<Value>> {
    let lua = call.lua;
    if lua.app_data_ref::<Registered>().is_none() {
        return Err(refuse("@ can only be called on FUNCTION LOAD command"));
    }
    meter::charge(lua, FUNCTION_STEPS)?;
    let (function, callback) = match call.all() {
        [Value::Table(named)] => named_arguments(lua, named)?,
        [_] => {
            return Err(refuse(
                "calling @ with a single argument is only applicable to Lua table (representing \
                 named arguments).",
            ));
        }
        [name, body] => {
            let name = text(lua, name, "first argument to @ must be a string")?;
            let function = FunctionInfo { name, ..FunctionInfo::default() };
            (function, callback(body, "second argument to @ must be a function")?)
        }
        _ => return Err(refuse("wrong number of arguments to @")),
    };
    if !is_valid_name(&function.name) {
        return Err(refuse(INVALID_NAME));
    }
    let mut registered = lua.app_data_mut::<Registered>().expect("it was checked above");
    if !registered.names.insert(function.name.to_ascii_lowercase()) {
        return Err(refuse("Function already exists in the library"));
    }
    registered.functions.push(function);
    registered.callbacks.raw_push(callback)?;
    Ok(Vec::new())
}

fn named_arguments(lua: &Lua, named: &Table) -> Result<(FunctionInfo, Function)> {
    let mut name = None;
    let mut body = None;
    let mut function = FunctionInfo::default();
    meter::traverse(lua, named)?;
    for pair in named.pairs::<Value, Value>() {
        let (key, value) = pair?;
        meter::charge(lua, FUNCTION_STEPS)?;
        let key = text(lua, &key, "named argument key given to @ is not a string")?;
        match &*key.to_ascii_lowercase() {
            b"function_name" => {
                let problem = "function_name argument given to @ must be a string";
                name = Some(text(lua, &value, problem)?);
            }
            b"description" => {
                let problem = "description argument given to @ must be a string";
                function.description = Some(text(lua, &value, problem)?);
            }
            b"callback" => {
                body = Some(callback(&value, "callback argument given to @ must be a function")?);
            }
            b"flags" => function.flags = flags(lua, &value)?,
            _ => return Err(refuse("unknown argument given to @")),
        }
    }
    function.name = name.ok_or_else(|| refuse("@ must get a function name argument"))?;
    Ok((function, body.ok_or_else(|| refuse("@ must get a callback argument"))?))
}

fn flags(lua: &Lua, list: &Value) -> Result<FunctionFlags> {
    let problem = "flags argument to @ must be a table representing function flags";
    let list = list.as_table().ok_or_else(|| refuse(problem))?;
    list.sequence_values().try_fold(FunctionFlags::default(), |flags, name| {
        meter::charge(lua, FUNCTION_STEPS)?;
        let problem = "unknown flag given";
        flags.with(&text(lua, &name?, problem)?).ok_or_else(|| refuse(problem))
    })
}
