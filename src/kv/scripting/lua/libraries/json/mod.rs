//! The `cjson` library, which gives the same bytes and errors as Lua CJSON 2.1.0 in Redis.

mod decode;
mod encode;
mod tokens;

use std::cell::Cell;
use std::rc::Rc;

use mlua::{Lua, Result, Table, Value};

use super::arguments::{self, Arguments};
use super::{cost, numbers};
use crate::config::limits::LUA_DOCUMENT_DEPTH_MAX;
use crate::kv::scripting::lua::meter;

/// What a script can change. Every script starts with the defaults.
#[derive(Clone, Copy)]
pub(super) struct Settings {
    /// Encode a sparse array as an object instead of failing.
    convert_sparse: Switch,
    /// An array is sparse if its last index exceeds its number of elements by this factor.
    sparse_ratio: i64,
    /// An array up to this index is never sparse.
    sparse_safe: i64,
    encode_depth_max: i64,
    decode_depth_max: i64,
    precision: i64,
    /// Has no effect.
    keep_buffer: Switch,
    encode_invalid_numbers: Switch,
    decode_invalid_numbers: Switch,
}

pub(super) type SharedSettings = Rc<Cell<Settings>>;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Switch {
    Off,
    On,
    /// Encode infinities and NaN as `null`.
    Null,
}

impl Default for Settings {
    fn default() -> Self {
        Settings {
            convert_sparse: Switch::Off,
            sparse_ratio: 2,
            sparse_safe: 10,
            encode_depth_max: LUA_DOCUMENT_DEPTH_MAX as i64,
            decode_depth_max: LUA_DOCUMENT_DEPTH_MAX as i64,
            precision: numbers::LUA_PRECISION as i64,
            keep_buffer: Switch::On,
            encode_invalid_numbers: Switch::Off,
            decode_invalid_numbers: Switch::On,
        }
    }
}

type Body = fn(&Arguments<'_>, &mut Settings) -> Result<Vec<Value>>;

const INT_MAX: i64 = i32::MAX as i64;

/// Each function with the most arguments that it takes.
const SETTERS: [(&str, usize, Body); 7] = [
    ("encode_sparse_array", 3, |call, settings| {
        Ok(vec![
            switch(call, &mut settings.convert_sparse, false)?,
            integer(call, 2, &mut settings.sparse_ratio, 0, INT_MAX)?,
            integer(call, 3, &mut settings.sparse_safe, 0, INT_MAX)?,
        ])
    }),
    ("encode_max_depth", 1, |call, settings| {
        Ok(vec![integer(call, 1, &mut settings.encode_depth_max, 1, INT_MAX)?])
    }),
    ("decode_max_depth", 1, |call, settings| {
        Ok(vec![integer(call, 1, &mut settings.decode_depth_max, 1, INT_MAX)?])
    }),
    ("encode_number_precision", 1, |call, settings| {
        Ok(vec![integer(call, 1, &mut settings.precision, 1, numbers::LUA_PRECISION as i64)?])
    }),
    ("encode_keep_buffer", 1, |call, settings| {
        Ok(vec![switch(call, &mut settings.keep_buffer, false)?])
    }),
    ("encode_invalid_numbers", 1, |call, settings| {
        Ok(vec![switch(call, &mut settings.encode_invalid_numbers, true)?])
    }),
    ("decode_invalid_numbers", 1, |call, settings| {
        Ok(vec![switch(call, &mut settings.decode_invalid_numbers, false)?])
    }),
];

type Converter = fn(&Arguments<'_>, Settings) -> Result<Value>;

const CONVERTERS: [(&str, Converter); 2] = [("encode", encode::encode), ("decode", decode::decode)];

/// What `cjson.new` is charged for the table and the functions that it creates.
const NEW_BYTES: usize = 16 << 10;

pub(super) fn library(lua: &Lua, shared: &SharedSettings) -> Result<Table> {
    let library = lua.create_table()?;
    for (name, convert) in CONVERTERS {
        let shared = Rc::clone(shared);
        let function = move |call: &Arguments<'_>| match call.count() {
            1 => Ok(vec![convert(call, shared.get())?]),
            _ => Err(call.bad(1, "expected 1 argument")),
        };
        library.raw_set(name, arguments::closure(lua, Box::new(function))?)?;
    }
    for (name, count_max, set) in SETTERS {
        let shared = Rc::clone(shared);
        let function = move |call: &Arguments<'_>| {
            if call.count() > count_max {
                return Err(call.bad(count_max + 1, "found too many arguments"));
            }
            let mut settings = shared.get();
            set(call, &mut settings).inspect(|_| shared.set(settings))
        };
        library.raw_set(name, arguments::closure(lua, Box::new(function))?)?;
    }
    arguments::define(lua, &library, &[("new", new)], &[])?;
    library.raw_set("null", Value::NULL)?;
    library.raw_set("_NAME", "cjson")?;
    library.raw_set("_VERSION", "2.1.0")?;
    Ok(library)
}

/// `cjson.new`: a copy of the library with settings of its own.
fn new(call: &Arguments<'_>) -> Result<Value> {
    meter::allocate(call.lua, NEW_BYTES)?;
    library(call.lua, &SharedSettings::default()).map(Value::Table)
}

/// Changes a setting if the argument is given, and returns the setting.
fn integer(
    call: &Arguments<'_>,
    position: usize,
    setting: &mut i64,
    least: i64,
    greatest: i64,
) -> Result<Value> {
    *setting = call.int_or(position, *setting)?;
    if !(least..=greatest).contains(setting) {
        return Err(call.bad(1, &format!("expected integer between {least} and {greatest}")));
    }
    Ok(Value::Number(*setting as f64))
}

/// The same for a switch, which is always the first argument.
fn switch(call: &Arguments<'_>, setting: &mut Switch, allows_null: bool) -> Result<Value> {
    *setting = match call.get(1) {
        None | Some(Value::Nil) => *setting,
        Some(Value::Boolean(false)) => Switch::Off,
        Some(Value::Boolean(true)) => Switch::On,
        Some(_) => match arguments::until_zero(call.lua, &call.string(1)?)? {
            b"off" => Switch::Off,
            b"on" => Switch::On,
            b"null" if allows_null => Switch::Null,
            other => {
                let name = String::from_utf8_lossy(&other[..other.len().min(100)]);
                return Err(call.bad(1, &format!("invalid option '{name}'")));
            }
        },
    };
    match *setting {
        Switch::Null => cost::string(call.lua, b"null"),
        other => Ok(Value::Boolean(other == Switch::On)),
    }
}
