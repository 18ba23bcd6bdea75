//! Converts the result of a script into a reply.
//!
//! A few tables that share their subtables can stand for a huge reply, so the reply counts against
//! the script's limits as it grows.

use mlua::{Lua, Result, Table, Value};

use crate::config::limits::LUA_RESULT_DEPTH_MAX;
use crate::kv::scripting::lua::libraries::arguments::{as_number, until_zero};
use crate::kv::scripting::lua::libraries::{cost, numbers};
use crate::kv::scripting::lua::{Resp, RespValue, meter};

/// The memory of one element of a reply, without its text.
const ELEMENT_BYTES: usize = 32;

/// The additional memory of an element: spare capacity in its vector, and its copy in the host's
/// reply.
const ELEMENT_OVERHEAD_BYTES: usize = 96;

/// How many fields can give a table a special meaning.
const TAGS: u64 = 7;

pub(super) fn convert(lua: &Lua, result: &Value, resp: Resp) -> Result<RespValue> {
    Converter { lua, resp, bytes: 0, elements: 0 }.value(result, 0)
}

struct Converter<'a> {
    lua: &'a Lua,
    resp: Resp,
    /// The size of the reply so far.
    bytes: usize,
    elements: usize,
}

impl Converter<'_> {
    fn value(&mut self, value: &Value, depth: usize) -> Result<RespValue> {
        self.elements += 1;
        self.grow(ELEMENT_BYTES)?;
        Ok(match value {
            Value::String(text) => RespValue::Bulk(self.copy(&text.as_bytes())?),
            Value::Boolean(boolean) if self.resp == Resp::Three => RespValue::Boolean(*boolean),
            Value::Boolean(true) => RespValue::Integer(1),
            Value::Integer(integer) => RespValue::Integer(numbers::to_signed(*integer as f64)),
            Value::Number(number) => RespValue::Integer(numbers::to_signed(*number)),
            Value::Table(_) if depth == LUA_RESULT_DEPTH_MAX => {
                RespValue::Error(self.copy(b"ERR reached lua stack limit")?)
            }
            Value::Table(table) => match self.tagged_scalar(table)? {
                Some(reply) => reply,
                None => self.aggregate(table, depth + 1)?,
            },
            _ => RespValue::Null,
        })
    }

    fn tagged_scalar(&mut self, table: &Table) -> Result<Option<RespValue>> {
        meter::charge(self.lua, TAGS * cost::VALUE)?;
        meter::count_lookup(self.lua, table.clone(), TAGS)?;
        if let Value::String(text) = table.raw_get("err")? {
            let text = text.as_bytes();
            meter::charge(self.lua, cost::scan(text.len()))?;
            let text = trim_line_ends(until_zero(self.lua, &text)?);
            return Ok(Some(RespValue::Error(self.line(text)?)));
        }
        if let Value::String(text) = table.raw_get("ok")? {
            return Ok(Some(RespValue::Status(
                self.line(until_zero(self.lua, &text.as_bytes())?)?,
            )));
        }
        if let Some(double) = as_number(&table.raw_get("double")?) {
            return Ok(Some(RespValue::Double(if double.is_nan() { f64::NAN } else { double })));
        }
        if let Value::String(digits) = table.raw_get("big_number")? {
            return Ok(Some(RespValue::BigNumber(self.line(&digits.as_bytes())?)));
        }
        if let Value::Table(verbatim) = table.raw_get("verbatim_string")?
            && let Value::String(name) = verbatim.raw_get("format")?
            && let Value::String(text) = verbatim.raw_get("string")?
        {
            let mut format = *b"   ";
            let name = name.as_bytes();
            let name = name.iter().take_while(|&&byte| byte != 0);
            format.iter_mut().zip(name).for_each(|(slot, &byte)| *slot = byte);
            return Ok(Some(RespValue::Verbatim { format, text: self.copy(&text.as_bytes())? }));
        }
        Ok(None)
    }

    fn aggregate(&mut self, table: &Table, depth: usize) -> Result<RespValue> {
        if let Value::Table(map) = table.raw_get("map")? {
            let mut pairs = Vec::new();
            for entry in cost::entries(self.lua, &map)? {
                let (key, value) = entry?;
                pairs.push((self.value(&key, depth)?, self.value(&value, depth)?));
            }
            return Ok(RespValue::Map(pairs));
        }
        let mut elements = Vec::new();
        if let Value::Table(set) = table.raw_get("set")? {
            for entry in cost::entries(self.lua, &set)? {
                elements.push(self.value(&entry?.0, depth)?);
            }
            return Ok(RespValue::Set(elements));
        }
        for element in table.sequence_values() {
            elements.push(self.value(&element?, depth)?);
        }
        meter::count_lookup(self.lua, table.clone(), elements.len() as u64)?;
        Ok(RespValue::Array(elements))
    }

    fn grow(&mut self, bytes: usize) -> Result<()> {
        self.bytes += bytes;
        meter::check_result(self.lua, self.bytes, self.elements * ELEMENT_OVERHEAD_BYTES)?;
        meter::charge(self.lua, cost::VALUE)?;
        meter::charge_light(self.lua, cost::copy(bytes))
    }

    fn copy<'b, T: From<&'b [u8]>>(&mut self, bytes: &'b [u8]) -> Result<T> {
        self.grow(bytes.len())?;
        Ok(bytes.into())
    }

    /// A line end within a status or an error would start another reply.
    fn line(&mut self, text: &[u8]) -> Result<Vec<u8>> {
        self.grow(text.len())?;
        Ok(text.iter().map(|byte| if is_line_end(byte) { b' ' } else { *byte }).collect())
    }
}

fn is_line_end(byte: &u8) -> bool {
    matches!(byte, b'\r' | b'\n')
}

pub(super) fn trim_line_ends(text: &[u8]) -> &[u8] {
    let text = &text[text.iter().take_while(|byte| is_line_end(byte)).count()..];
    &text[..text.len() - text.iter().rev().take_while(|byte| is_line_end(byte)).count()]
}
