//! The errors of library functions, as a script sees them.
//!
//! `mlua` can raise an error from Rust only as a userdata. Whatever catches an error passes it to
//! [`error_value`], which returns the string or table that Redis would have raised.

use mlua::{Error, Lua, Result, Table, Value};

use super::cost;
use crate::config::limits::SCRIPT_CALL_VALUES_MAX;
use crate::kv::scripting::lua::meter;

/// The name of the libraries' Lua code. Error messages point to the script instead.
pub(in crate::kv::scripting::lua) const LIBRARY_CHUNK: &str = "=[library]";

#[derive(Debug, thiserror::Error)]
#[error("{}", String::from_utf8_lossy(.0))]
enum Raised {
    Text(Vec<u8>),
    /// The table `{err = text}`.
    RespValue(Vec<u8>),
}

/// An error whose text starts with the position of the call, like that of `luaL_error`.
pub(super) fn at_caller(lua: &Lua, message: &[u8]) -> Error {
    let prefix = meter::prefix(lua, called_level(lua) + 1, true);
    Error::external(Raised::Text([prefix.as_bytes(), message].concat()))
}

/// An error that reaches the client as it is. The text starts with its code.
pub(in crate::kv::scripting::lua) fn reply(text: impl Into<Vec<u8>>) -> Error {
    Error::external(Raised::RespValue(text.into()))
}

/// The stack level of the library function that the script has called.
pub(super) fn called_level(lua: &Lua) -> usize {
    let is_library = |level| {
        lua.inspect_stack(level, |frame| frame.source().source.as_deref() == Some(LIBRARY_CHUNK))
    };
    usize::from(is_library(1) == Some(true))
}

pub(super) fn reply_table(lua: &Lua, text: &[u8]) -> Result<Table> {
    let table = cost::table(lua)?;
    table.raw_set("err", cost::string(lua, text)?)?;
    Ok(table)
}

/// Turns a caught error into the value that the script may see. Fails if the script is stopped.
pub(in crate::kv::scripting::lua) fn error_value(lua: &Lua, caught: Value) -> Result<Value> {
    match &caught {
        Value::Error(error) => {
            meter::charge_light(lua, cost::ERROR)?;
            match error.downcast_ref() {
                Some(Raised::Text(text)) => message(lua, text),
                Some(Raised::RespValue(text)) => reply_table(lua, text).map(Value::Table),
                None => foreign_error(lua, error),
            }
        }
        Value::String(text) => match without_library_position(&text.as_bytes()) {
            Some(message) => cost::string(lua, message),
            None => Ok(caught),
        },
        _ => Ok(caught),
    }
}

fn message(lua: &Lua, text: &[u8]) -> Result<Value> {
    cost::string(lua, without_library_position(text).unwrap_or(text))
}

/// An error of the meter or of `mlua`. A traceback can contain addresses, so it is dropped.
fn foreign_error(lua: &Lua, error: &Error) -> Result<Value> {
    match error {
        Error::CallbackError { cause, .. } => foreign_error(lua, cause),
        Error::RuntimeError(text) => {
            message(lua, text.split("\nstack traceback:").next().unwrap_or(text).as_bytes())
        }
        Error::StackError => {
            meter::charge(lua, SCRIPT_CALL_VALUES_MAX as u64 * cost::VALUE)?;
            message(lua, b"stack overflow (too many arguments or results)")
        }
        Error::MemoryError(_) => message(lua, b"not enough memory"),
        _ => message(lua, b"error in a library function"),
    }
}

fn without_library_position(text: &[u8]) -> Option<&[u8]> {
    let rest = text.strip_prefix(&LIBRARY_CHUNK.as_bytes()[1..])?.strip_prefix(b":")?;
    let digits = rest.iter().take(4).take_while(|byte| byte.is_ascii_digit()).count();
    rest[digits..].strip_prefix(b": ")
}
