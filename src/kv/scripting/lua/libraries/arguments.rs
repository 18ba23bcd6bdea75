//! Defines library functions, and checks their arguments with the conversions and error texts of
//! Lua's auxiliary library. Positions start at 1.

use mlua::{BorrowedBytes, Error, Function, Lua, Result, Table, Value};

use super::{cost, errors, numbers};
use crate::kv::scripting::lua::{conversions, meter};

/// A function with one result.
pub(in crate::kv::scripting::lua) type Single = fn(&Arguments<'_>) -> Result<Value>;
/// A function with any number of results.
pub(in crate::kv::scripting::lua) type Multiple = fn(&Arguments<'_>) -> Result<Vec<Value>>;

/// Adds functions to a library.
pub(in crate::kv::scripting::lua) fn define(
    lua: &Lua,
    library: &Table,
    single: &[(&str, Single)],
    multiple: &[(&str, Multiple)],
) -> Result<()> {
    for &(name, body) in single {
        library.raw_set(name, closure(lua, Box::new(move |call| Ok(vec![body(call)?])))?)?;
    }
    for &(name, body) in multiple {
        library.raw_set(name, closure(lua, Box::new(body))?)?;
    }
    Ok(())
}

type Closure = Box<dyn Fn(&Arguments<'_>) -> Result<Vec<Value>>>;

/// A function with state of its own.
pub(super) fn closure(lua: &Lua, body: Closure) -> Result<Function> {
    meter::function(lua, move |lua, all| body(&Arguments::new(lua, all.into_vec())).map(Into::into))
}

/// The arguments of one call.
pub(in crate::kv::scripting::lua) struct Arguments<'a> {
    pub(in crate::kv::scripting::lua) lua: &'a Lua,
    values: Vec<Value>,
}

impl<'a> Arguments<'a> {
    pub(in crate::kv::scripting::lua) fn new(lua: &'a Lua, values: Vec<Value>) -> Self {
        Arguments { lua, values }
    }

    pub(in crate::kv::scripting::lua) fn all(&self) -> &[Value] {
        &self.values
    }

    pub(in crate::kv::scripting::lua) fn count(&self) -> usize {
        self.values.len()
    }

    pub(in crate::kv::scripting::lua) fn get(&self, position: usize) -> Option<&Value> {
        self.values.get(position - 1)
    }

    /// Whether the argument is there and is not nil.
    pub(in crate::kv::scripting::lua) fn has(&self, position: usize) -> bool {
        self.get(position).is_some_and(|value| !value.is_nil())
    }

    pub(in crate::kv::scripting::lua) fn is_true(&self, position: usize) -> bool {
        !matches!(self.get(position), None | Some(Value::Nil | Value::Boolean(false)))
    }

    /// A string, or a number as text.
    pub(in crate::kv::scripting::lua) fn string(&self, position: usize) -> Result<BorrowedBytes> {
        let text = to_string(self.lua, self.get(position).unwrap_or(&Value::Nil))?;
        text.ok_or_else(|| self.wrong_type(position, "string"))
    }

    /// A number, or a string that spells one.
    pub(in crate::kv::scripting::lua) fn try_number(&self, position: usize) -> Result<Option<f64>> {
        to_number(self.lua, self.get(position).unwrap_or(&Value::Nil))
    }

    pub(in crate::kv::scripting::lua) fn number(&self, position: usize) -> Result<f64> {
        self.try_number(position)?.ok_or_else(|| self.wrong_type(position, "number"))
    }

    pub(in crate::kv::scripting::lua) fn integer(&self, position: usize) -> Result<i64> {
        self.number(position).map(numbers::to_signed)
    }

    pub(in crate::kv::scripting::lua) fn integer_or(
        &self,
        position: usize,
        default: i64,
    ) -> Result<i64> {
        if self.has(position) { self.integer(position) } else { Ok(default) }
    }

    /// The low 32 bits of an integer, where Lua takes a C `int`.
    pub(in crate::kv::scripting::lua) fn int(&self, position: usize) -> Result<i64> {
        Ok(i64::from(self.integer(position)? as i32))
    }

    pub(in crate::kv::scripting::lua) fn int_or(
        &self,
        position: usize,
        default: i64,
    ) -> Result<i64> {
        if self.has(position) { self.int(position) } else { Ok(default) }
    }

    pub(in crate::kv::scripting::lua) fn table(&self, position: usize) -> Result<&Table> {
        let table = self.get(position).and_then(Value::as_table);
        table.ok_or_else(|| self.wrong_type(position, "table"))
    }

    /// An error that starts with the position of the call.
    pub(in crate::kv::scripting::lua) fn fail(&self, message: impl AsRef<[u8]>) -> Error {
        errors::at_caller(self.lua, message.as_ref())
    }

    pub(in crate::kv::scripting::lua) fn wrong_type(
        &self,
        position: usize,
        expected: &str,
    ) -> Error {
        let found = self.get(position).map_or("no value", type_name);
        self.bad(position, &format!("{expected} expected, got {found}"))
    }

    /// An error about one argument.
    pub(in crate::kv::scripting::lua) fn bad(&self, position: usize, reason: &str) -> Error {
        let called = self.lua.inspect_stack(errors::called_level(self.lua), |frame| {
            let names = frame.names();
            Some((names.name?.into_owned(), names.name_what == Some("method")))
        });
        let (name, is_method) = called.flatten().unwrap_or(("?".into(), false));
        self.fail(match position as i64 - i64::from(is_method) {
            0 if is_method => format!("calling '{name}' on bad self ({reason})"),
            position => format!("bad argument #{position} to '{name}' ({reason})"),
        })
    }
}

/// The result of Lua's `type`.
pub(in crate::kv::scripting::lua) fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Integer(_) => "number",
        Value::LightUserData(_) | Value::Error(_) => "userdata",
        other => other.type_name(),
    }
}

/// Lua 5.1 has one type of number, which `mlua` presents as two.
pub(in crate::kv::scripting::lua) fn as_number(value: &Value) -> Option<f64> {
    match *value {
        Value::Integer(integer) => Some(integer as f64),
        Value::Number(number) => Some(number),
        _ => None,
    }
}

pub(super) fn to_number(lua: &Lua, value: &Value) -> Result<Option<f64>> {
    let Value::String(text) = value else { return Ok(as_number(value)) };
    meter::charge_light(lua, cost::FRACTION + cost::scan(text.as_bytes().len()))?;
    conversions::to_number(lua, text)
}

pub(in crate::kv::scripting::lua) fn to_string(
    lua: &Lua,
    value: &Value,
) -> Result<Option<BorrowedBytes>> {
    if let Value::String(text) = value {
        return Ok(Some(text.as_bytes()));
    }
    let Some(number) = as_number(value) else { return Ok(None) };
    meter::charge(lua, numbers::steps(number))?;
    Ok(Some(meter::string(lua, numbers::text(number).as_bytes())?.as_bytes()))
}

/// The bytes before the first zero, where Lua or Redis treats a string as one of C.
pub(in crate::kv::scripting::lua) fn until_zero<'a>(
    lua: &Lua,
    bytes: &'a [u8],
) -> Result<&'a [u8]> {
    meter::charge_light(lua, cost::copy(bytes.len()))?;
    Ok(&bytes[..memchr::memchr(0, bytes).unwrap_or(bytes.len())])
}
