//! Converts the reply to a command into a Lua value.

use mlua::{Lua, Result, Value};

use crate::lua::libraries::{cost, errors};
use crate::lua::{Reply, Resp, meter};

const FIELD_BYTES: usize = 40;

/// The recursion is as deep as the reply of a command, which is a few levels.
pub(super) fn convert(lua: &Lua, reply: &Reply, resp: Resp) -> Result<Value> {
    match reply {
        Reply::Null if resp == Resp::Two => Ok(Value::Boolean(false)),
        Reply::Null => Ok(Value::Nil),
        Reply::Integer(integer) => Ok(Value::Number(*integer as f64)),
        Reply::Boolean(boolean) => Ok(Value::Boolean(*boolean)),
        Reply::Bulk(bytes) => cost::string(lua, bytes),
        Reply::Status(text) => tagged(lua, "ok", cost::string(lua, text)?),
        Reply::Error(text) => errors::reply_table(lua, text).map(Value::Table),
        Reply::Double(double) => tagged(lua, "double", Value::Number(*double)),
        Reply::BigNumber(digits) => tagged(lua, "big_number", cost::string(lua, digits)?),
        Reply::Array(elements) => {
            meter::charge(lua, cost::TABLE + elements.len() as u64 * cost::VALUE)?;
            let table = meter::table(lua, elements.len())?;
            for (index, element) in elements.iter().enumerate() {
                table.raw_seti(index + 1, convert(lua, element, resp)?)?;
            }
            Ok(Value::Table(table))
        }
        Reply::Set(members) => {
            let table = cost::table(lua)?;
            for member in members {
                meter::store(lua, &table, convert(lua, member, resp)?, Value::Boolean(true))?;
            }
            tagged(lua, "set", Value::Table(table))
        }
        Reply::Map(pairs) => {
            let table = cost::table(lua)?;
            for (key, value) in pairs {
                meter::store(lua, &table, convert(lua, key, resp)?, convert(lua, value, resp)?)?;
            }
            tagged(lua, "map", Value::Table(table))
        }
        Reply::Verbatim { format, text } => {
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
