//! Lua's base functions, without what would show addresses, the collector or other scripts.
//!
//! Absent are `print`, `dofile`, `loadfile`, `load` and `newproxy`, and the libraries `os`, `io`,
//! `package` and `debug`.

use mlua::{Function, Lua, Result, Table, Value};

use super::libraries::LIBRARY_CHUNK;
use super::libraries::arguments::{
    Arguments, Multiple, Single, as_number, define, type_name, until_zero,
};
use super::libraries::numbers;
use super::{compiler, errors, guards, meter};
use crate::config::limits::SCRIPT_TEXT_BYTES_MAX;

/// Lua's own functions that scripts get unchanged. Each is deterministic and takes constant time,
/// or ends in an error.
const UNCHANGED: [&str; 5] = ["_VERSION", "error", "getmetatable", "rawequal", "type"];

/// Lua's limit on the arguments plus results of a C function.
const UNPACK_VALUES_MAX: i64 = 8000;

/// An upper bound on the memory of a compiled chunk.
const CHUNK_BYTES: usize = 4096;
const CHUNK_BYTES_PER_BYTE: usize = 64;

/// How much of a chunk's name can appear in a message.
const CHUNK_NAME_BYTES: usize = 80;

const PUBLIC: [(&str, Single); 8] = [
    ("collectgarbage", collectgarbage),
    ("gcinfo", |_| Ok(Value::Integer(0))),
    ("getfenv", |call| meter::shared(call.lua).environment.raw_get("_G")),
    ("rawget", rawget),
    ("rawset", rawset),
    ("setfenv", |call| Err(call.fail("'setfenv' cannot change environment of given object"))),
    ("setmetatable", setmetatable),
    ("tonumber", tonumber),
];

/// The helpers of `base.lua`. A helper that can report a bad argument is named after its caller,
/// because the error shows that name.
const HELPERS: [(&str, Multiple); 11] = [
    ("assert", fail_assertion),
    ("count_coroutine", count_coroutine),
    ("count_list", |call| none(meter::count_list(call.lua, call.integer(1)? as usize))),
    ("count_next", |call| {
        none(meter::count_next(call.lua, call.table(1)?, any(call, 2)?, any(call, 3)?))
    }),
    ("ipairs", |call| none(call.table(1).map(drop))),
    ("pairs", |call| none(call.table(1).map(drop))),
    ("metamethod", |call| Ok(vec![metamethod(call, call.string(2)?.as_ref())?])),
    ("refuse_concat", refuse_concat),
    ("select", select),
    ("tostring", tostring),
    ("unpack", unpack),
];

/// Adds the base functions to `public`, and the remaining guards to the environment. Returns the
/// function that runs a script.
pub(super) fn install(lua: &Lua, public: &Table, tables: &meter::Tables) -> Result<Function> {
    let native = lua.create_table()?;
    lua.globals().for_each(|name: Value, value: Value| native.raw_set(name, value))?;
    for name in UNCHANGED {
        public.raw_set(name, native.raw_get::<Value>(name)?)?;
    }
    define(lua, public, &PUBLIC, &[("loadstring", loadstring)])?;

    let helpers = lua.create_table()?;
    define(lua, &helpers, &[], &HELPERS)?;
    helpers.raw_set("FEW_SLOTS", meter::FEW_SLOTS)?;
    helpers.raw_set("join", lua.create_function(guards::join)?)?;
    helpers.raw_set("caught", lua.create_function(errors::caught)?)?;
    helpers.raw_set("note_position", lua.create_function(errors::note_position)?)?;
    let chunk = lua.load(include_str!("base.lua")).set_name(LIBRARY_CHUNK);
    chunk.call((native, helpers, public, &tables.environment, &tables.proxies, &tables.watched))
}

fn none(result: Result<()>) -> Result<Vec<Value>> {
    result.map(|()| Vec::new())
}

fn any<'a>(call: &'a Arguments<'_>, position: usize) -> Result<&'a Value> {
    call.get(position).ok_or_else(|| call.bad(position, "value expected"))
}

/// A field of the metatable of the first argument.
fn metamethod(call: &Arguments<'_>, name: &[u8]) -> Result<Value> {
    let Value::Table(table) = any(call, 1)? else { return Ok(Value::Nil) };
    meter::metamethod(call.lua, table, &String::from_utf8_lossy(name))
}

fn fail_assertion(call: &Arguments<'_>) -> Result<Vec<Value>> {
    any(call, 1)?;
    if !call.has(2) {
        return Err(call.fail("assertion failed!"));
    }
    Err(call.fail(until_zero(call.lua, &call.string(2)?)?))
}

/// Accepts Lua's options, and does nothing.
fn collectgarbage(call: &Arguments<'_>) -> Result<Value> {
    if !call.has(1) {
        return Ok(Value::Integer(0));
    }
    match call.string(1)?.as_ref() {
        b"step" => Ok(Value::Boolean(true)),
        b"collect" | b"count" | b"stop" | b"restart" | b"setpause" | b"setstepmul" => {
            Ok(Value::Integer(0))
        }
        _ => Err(call.bad(1, "invalid option")),
    }
}

fn rawget(call: &Arguments<'_>) -> Result<Value> {
    let table = call.table(1)?;
    let key = any(call, 2)?;
    meter::count_lookup(call.lua, table.clone(), 1)?;
    let behind_proxy: Option<Table> = meter::shared(call.lua).proxies.raw_get(table)?;
    behind_proxy.as_ref().unwrap_or(table).raw_get(key)
}

fn rawset(call: &Arguments<'_>) -> Result<Value> {
    let table = call.table(1)?;
    meter::store(call.lua, table, any(call, 2)?.clone(), any(call, 3)?.clone())?;
    Ok(Value::Table(table.clone()))
}

fn setmetatable(call: &Arguments<'_>) -> Result<Value> {
    let table = call.table(1)?;
    let Some(metatable @ (Value::Nil | Value::Table(_))) = call.get(2) else {
        return Err(call.bad(2, "nil or table expected"));
    };
    meter::check_writable(call.lua, table)?;
    if !metamethod(call, b"__metatable")?.is_nil() {
        return Err(call.fail("cannot change a protected metatable"));
    }
    meter::set_metatable(call.lua, table, metatable.as_table().cloned())?;
    Ok(Value::Table(table.clone()))
}

fn tonumber(call: &Arguments<'_>) -> Result<Value> {
    let base = call.int_or(2, 10)?;
    if base == 10 {
        any(call, 1)?;
        return Ok(call.try_number(1)?.map_or(Value::Nil, Value::Number));
    }
    let text = call.string(1)?;
    if !(2..=36).contains(&base) {
        return Err(call.bad(2, "base out of range"));
    }
    meter::charge(call.lua, text.len() as u64)?;
    Ok(unsigned(&text, base as u32).map_or(Value::Nil, |number| Value::Number(number as f64)))
}

/// Reads all of `text` as C's `strtoul` does where a `long` has 64 bits.
fn unsigned(text: &[u8], base: u32) -> Option<u64> {
    let text = text.trim_ascii();
    let digits = text.strip_prefix(b"-").or(text.strip_prefix(b"+")).unwrap_or(text);
    let digits = match digits {
        [b'0', b'x' | b'X', digits @ ..] if base == 16 => digits,
        _ => digits,
    };
    let mut number = Some(0u64);
    for &digit in digits {
        let digit = char::from(digit).to_digit(base)?;
        number = number.and_then(|it| it.checked_mul(base.into())?.checked_add(digit.into()));
    }
    let sign = if text.starts_with(b"-") { u64::MAX } else { 1 };
    (!digits.is_empty()).then(|| number.map_or(u64::MAX, |it| it.wrapping_mul(sign)))
}

/// Returns the text, or false and the metamethod that gives it.
fn tostring(call: &Arguments<'_>) -> Result<Vec<Value>> {
    match metamethod(call, b"__tostring")? {
        Value::Nil => Ok(vec![text(call.lua, any(call, 1)?)?]),
        handler => Ok(vec![Value::Boolean(false), handler]),
    }
}

/// `tostring` without metamethods.
pub(super) fn text(lua: &Lua, value: &Value) -> Result<Value> {
    let text = match (value, as_number(value)) {
        (Value::String(_), _) => return Ok(value.clone()),
        (_, Some(number)) => {
            meter::charge(lua, numbers::steps(number))?;
            numbers::text(number)
        }
        (Value::Nil, _) => "nil".to_owned(),
        (Value::Boolean(value), _) => value.to_string(),
        (Value::LightUserData(_), _) => "userdata: (nil)".to_owned(),
        _ => format!("{}: 0x{:08x}", type_name(value), meter::name(lua, value)?),
    };
    meter::string(lua, text.as_bytes()).map(Value::String)
}

/// Checks the arguments of `unpack`, charges for it, and returns them for Lua's own function.
fn unpack(call: &Arguments<'_>) -> Result<Vec<Value>> {
    let table = call.table(1)?;
    meter::count_length(call.lua, table)?;
    let first = call.int_or(2, 1)?;
    let last = call.int_or(3, table.raw_len() as i64)?;
    let len = (last - first + 1).max(0);
    if len + call.count().min(3) as i64 > UNPACK_VALUES_MAX || last == i64::from(i32::MAX) {
        return Err(call.fail("too many results to unpack"));
    }
    meter::count_lookup(call.lua, table.clone(), len as u64)?;
    meter::count_list(call.lua, len as usize)?;
    // Lua counts the arguments against its limit, so pass only as many as the script has given.
    let arguments = [Value::Table(table.clone()), Value::Integer(first), Value::Integer(last)];
    Ok(arguments[..call.count().min(3)].to_vec())
}

/// Takes the first argument of `select` and the number of arguments. Returns the position of the
/// first result among them.
fn select(call: &Arguments<'_>) -> Result<Vec<Value>> {
    let index = call.int(1)?;
    let count = call.integer(2)?;
    let index = if index < 0 { count + index } else { index.min(count) };
    if index < 1 {
        return Err(call.bad(1, "index out of range"));
    }
    meter::count_list(call.lua, (count - index) as usize)?;
    Ok(vec![Value::Integer(index + 1)])
}

fn refuse_concat(call: &Arguments<'_>) -> Result<Vec<Value>> {
    let culprit = call.all().iter().find(|it| !it.is_string() && as_number(it).is_none());
    let kind = culprit.map_or("nil", type_name);
    Err(meter::fail(call.lua, &format!("attempt to concatenate a {kind} value")))
}

/// A coroutine has its own countdown to the meter's hook, so it pays for one tick in advance.
fn count_coroutine(call: &Arguments<'_>) -> Result<Vec<Value>> {
    let tariff = meter::meter(call.lua).tariff;
    meter::charge(call.lua, tariff.tick)?;
    none(meter::allocate(call.lua, tariff.coroutine_bytes))
}

/// Compiles text as a script is compiled. Bytecode is refused.
fn loadstring(call: &Arguments<'_>) -> Result<Vec<Value>> {
    let lua = call.lua;
    let text = call.string(1)?;
    let name = call.string(if call.has(2) { 2 } else { 1 })?;
    let name = name[..name.len().min(CHUNK_NAME_BYTES)].split(|&byte| byte == 0).next();
    let name = String::from_utf8_lossy(name.unwrap_or_default());
    let compiled = if text.len() > SCRIPT_TEXT_BYTES_MAX {
        Err("the chunk is too long".to_owned())
    } else {
        meter::check_memory(lua, compiler::compile_bytes(text.len(), 0))?;
        meter::charge(lua, compiler::compile_steps(&text))?;
        meter::allocate(lua, CHUNK_BYTES + CHUNK_BYTES_PER_BYTE * text.len())?;
        let environment = meter::shared(lua).environment.clone();
        compiler::compile(lua, &name, &text, &environment)
    };
    match compiled {
        Ok((function, profile)) => {
            profile.count(lua)?;
            Ok(vec![Value::Function(function)])
        }
        Err(message) => {
            errors::note_overflow(lua, message.as_bytes())?;
            Ok(vec![Value::Nil, Value::String(meter::string(lua, message.as_bytes())?)])
        }
    }
}
