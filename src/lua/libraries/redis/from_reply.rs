//! Converts the reply to a command into a Lua value.

use mlua::{Lua, Result, Value};

use crate::lua::libraries::{cost, errors};
use crate::lua::{Resp, RespValue, meter};

const FIELD_BYTES: usize = 40;

/// The recursion is as deep as the reply of a command, which is a few levels.
pub(super) fn convert(lua: &Lua, reply: &RespValue, resp: Resp) -> Result<Value> {
    match reply {
        RespValue::Null if resp == Resp::Two => Ok(Value::Boolean(false)),
        RespValue::Null => Ok(Value::Nil),
        RespValue::Integer(integer) => Ok(Value::Number(*integer as f64)),
        RespValue::Boolean(boolean) => Ok(Value::Boolean(*boolean)),
        RespValue::Bulk(bytes) => cost::string(lua, bytes),
        RespValue::Status(text) => tagged(lua, "ok", cost::string(lua, text)?),
        RespValue::Error(text) => errors::reply_table(lua, text).map(Value::Table),
        RespValue::Double(double) => tagged(lua, "double", Value::Number(*double)),
        RespValue::BigNumber(digits) => tagged(lua, "big_number", cost::string(lua, digits)?),
        RespValue::Array(elements) => {
            meter::charge(lua, cost::TABLE + elements.len() as u64 * cost::VALUE)?;
            let table = meter::table(lua, elements.len())?;
            for (index, element) in elements.iter().enumerate() {
                table.raw_seti(index + 1, convert(lua, element, resp)?)?;
            }
            Ok(Value::Table(table))
        }
        RespValue::Set(members) => {
            let table = cost::table(lua)?;
            for member in members {
                meter::store(lua, &table, convert(lua, member, resp)?, Value::Boolean(true))?;
            }
            tagged(lua, "set", Value::Table(table))
        }
        RespValue::Map(pairs) => {
            let table = cost::table(lua)?;
            for (key, value) in pairs {
                meter::store(lua, &table, convert(lua, key, resp)?, convert(lua, value, resp)?)?;
            }
            tagged(lua, "map", Value::Table(table))
        }
        RespValue::Verbatim { format, text } => {
            let table = cost::table(lua)?;
            table.raw_set("string", cost::string(lua, text)?)?;
            table.raw_set("format", cost::string(lua, format)?)?;
            tagged(lua, "verbatim_string", Value::Table(table))
        }
    }
}

/// A table with one field, whose name is the type of the reply.
pub(super) fn tagged(lua: &Lua, tag: &str, value: Value) -> Result<Value> {
    let table = cost::table(lua)?;
    meter::allocate(lua, FIELD_BYTES)?;
    table.raw_set(tag, value)?;
    Ok(Value::Table(table))
}
