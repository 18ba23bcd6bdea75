//! Converts the reply to a command into a Lua value.

use mlua::{Lua, Result, Value};

use crate::kv::scripting::lua::libraries::{cost, errors};
use crate::kv::scripting::lua::{Resp, RespValue, meter};

const FIELD_BYTES: usize = 40;

/// The memory of a smaller reply is not worth counting.
const SMALL_REPLY_BYTES: usize = 4096;

pub(super) fn convert(lua: &Lua, reply: RespValue, resp: Resp) -> Result<Value> {
    let held_bytes = reply.bytes();
    if held_bytes < SMALL_REPLY_BYTES {
        return Converter { lua, resp, held_bytes: 0 }.value(reply);
    }
    meter::hold(lua, held_bytes)?;
    let value = Converter { lua, resp, held_bytes }.value(reply);
    meter::hold(lua, 0).and(value)
}

/// Frees each string of a reply once Lua has it, so that a large reply is not in memory twice.
struct Converter<'a> {
    lua: &'a Lua,
    resp: Resp,
    /// The memory of what remains of the reply.
    held_bytes: usize,
}

impl Converter<'_> {
    /// The recursion is as deep as the reply of a command, which is a few levels.
    fn value(&mut self, reply: RespValue) -> Result<Value> {
        let lua = self.lua;
        match reply {
            RespValue::Null if self.resp == Resp::Two => Ok(Value::Boolean(false)),
            RespValue::Null => Ok(Value::Nil),
            RespValue::Integer(integer) => Ok(Value::Number(integer as f64)),
            RespValue::Boolean(boolean) => Ok(Value::Boolean(boolean)),
            RespValue::Bulk(bytes) => self.string(&bytes),
            RespValue::Status(text) => tagged(lua, "ok", self.string(&text)?),
            RespValue::Error(text) => errors::reply_table(lua, &text).map(Value::Table),
            RespValue::Double(double) => tagged(lua, "double", Value::Number(double)),
            RespValue::BigNumber(digits) => tagged(lua, "big_number", self.string(&digits)?),
            RespValue::Array(elements) => {
                meter::charge(lua, cost::TABLE + elements.len() as u64 * cost::VALUE)?;
                let table = meter::table(lua, elements.len())?;
                for (index, element) in elements.into_iter().enumerate() {
                    table.raw_seti(index + 1, self.value(element)?)?;
                }
                Ok(Value::Table(table))
            }
            RespValue::Set(members) => {
                let table = cost::table(lua)?;
                for member in members {
                    meter::store(lua, &table, self.value(member)?, Value::Boolean(true))?;
                }
                tagged(lua, "set", Value::Table(table))
            }
            RespValue::Map(pairs) => {
                let table = cost::table(lua)?;
                for (key, value) in pairs {
                    meter::store(lua, &table, self.value(key)?, self.value(value)?)?;
                }
                tagged(lua, "map", Value::Table(table))
            }
            RespValue::Verbatim { format, text } => {
                let table = cost::table(lua)?;
                table.raw_set("string", self.string(&text)?)?;
                table.raw_set("format", cost::string(lua, &format)?)?;
                tagged(lua, "verbatim_string", Value::Table(table))
            }
        }
    }

    /// The meter reserves memory for the source of a new string, so the reply's share is released
    /// first.
    fn string(&mut self, bytes: &[u8]) -> Result<Value> {
        if self.held_bytes > 0 {
            self.held_bytes -= bytes.len();
            meter::hold(self.lua, self.held_bytes)?;
        }
        cost::string(self.lua, bytes)
    }
}

/// A table with one field, whose name is the type of the reply.
pub(super) fn tagged(lua: &Lua, tag: &str, value: Value) -> Result<Value> {
    let table = cost::table(lua)?;
    meter::allocate(lua, FIELD_BYTES)?;
    table.raw_set(tag, value)?;
    Ok(Value::Table(table))
}
