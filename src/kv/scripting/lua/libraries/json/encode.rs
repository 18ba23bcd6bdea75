//! `cjson.encode`.
//!
//! The encoder recurses once for each level of nesting. All other work is done in functions of its
//! own, and errors are boxed, so that the frames on that path stay small.

use mlua::{Error, Result, Table, Value};

use super::{INT_MAX, Settings, Switch};
use crate::config::limits::LUA_DOCUMENT_DEPTH_MAX;
use crate::kv::scripting::lua::libraries::arguments::{Arguments, as_number, type_name};
use crate::kv::scripting::lua::libraries::cost::{self, Buffer};
use crate::kv::scripting::lua::libraries::numbers;
use crate::kv::scripting::lua::meter;

pub(super) fn encode(call: &Arguments<'_>, settings: Settings) -> Result<Value> {
    let mut encoder = Encoder { call, settings, output: Buffer::new(call.lua) };
    if let Some(table) = encoder.scalar(call.get(1).cloned().unwrap_or_default())? {
        encoder.table(&table, 1).map_err(|error| *error)?;
    }
    encoder.output.finish()
}

struct Encoder<'a> {
    call: &'a Arguments<'a>,
    settings: Settings,
    output: Buffer<'a>,
}

type Boxed<T> = std::result::Result<T, Box<Error>>;

/// How far a table has been written.
struct Progress<'t> {
    table: &'t Table,
    written: i64,
    shape: Shape<'t>,
}

enum Shape<'t> {
    Array { length: i64 },
    Object(Box<dyn Iterator<Item = Result<(Value, Value)>> + 't>),
}

impl<'a> Encoder<'a> {
    fn table(&mut self, table: &Table, depth: usize) -> Boxed<()> {
        let mut progress = self.open(table, depth)?;
        while let Some(subtable) = self.advance(&mut progress)? {
            self.table(&subtable, depth + 1)?;
        }
        Ok(())
    }

    fn open<'t>(&mut self, table: &'t Table, depth: usize) -> Boxed<Box<Progress<'t>>>
    where
        'a: 't,
    {
        if depth > LUA_DOCUMENT_DEPTH_MAX || depth as i64 > self.settings.encode_depth_max {
            let text = format!("Cannot serialise, excessive nesting ({depth})");
            return Err(self.call.fail(text).into());
        }
        meter::charge(self.call.lua, cost::TABLE)?;
        let (bracket, shape) = match self.array_length(table)? {
            0 => (b"{", Shape::Object(Box::new(cost::entries(self.call.lua, table)?))),
            length => (b"[", Shape::Array { length }),
        };
        self.output.push(bracket)?;
        Ok(Box::new(Progress { table, written: 0, shape }))
    }

    /// Zero if the table is to be written as an object. As in Redis, an index must fit a C `int`.
    fn array_length(&self, table: &Table) -> Result<i64> {
        let mut count = 0;
        let mut greatest = 0;
        for entry in cost::entries(self.call.lua, table)? {
            let Value::Integer(key @ 1..=INT_MAX) = entry?.0 else { return Ok(0) };
            count += 1;
            greatest = greatest.max(key);
        }
        let Settings { sparse_ratio, sparse_safe, convert_sparse, .. } = self.settings;
        if sparse_ratio == 0 || greatest <= sparse_safe.max(count * sparse_ratio) {
            meter::count_lookup(self.call.lua, table.clone(), greatest as u64)?;
            return Ok(greatest);
        }
        match convert_sparse {
            Switch::Off => Err(self.refuse("table", "excessively sparse array")),
            _ => Ok(0),
        }
    }

    /// Writes elements until one is a table, which it returns, or until the closing bracket.
    fn advance(&mut self, progress: &mut Progress<'_>) -> Boxed<Option<Table>> {
        loop {
            let (key, value) = match &mut progress.shape {
                Shape::Array { length } if progress.written == *length => {
                    return Ok(self.output.push(b"]").map(|()| None)?);
                }
                Shape::Array { .. } => (None, progress.table.raw_get(progress.written + 1)?),
                Shape::Object(entries) => match entries.next().transpose()? {
                    Some((key, value)) => (Some(key), value),
                    None => return Ok(self.output.push(b"}").map(|()| None)?),
                },
            };
            self.output.fill(b',', usize::from(progress.written > 0))?;
            progress.written += 1;
            if let Some(key) = key {
                self.key(&key)?;
            }
            if let Some(table) = self.scalar(value)? {
                return Ok(Some(table));
            }
        }
    }

    fn key(&mut self, key: &Value) -> Result<()> {
        if let Value::String(text) = key {
            self.string(&text.as_bytes())?;
        } else if let Some(number) = as_number(key) {
            self.output.push(b"\"")?;
            self.number(number)?;
            self.output.push(b"\"")?;
        } else {
            return Err(self.refuse(type_name(key), "table key must be a number or string"));
        }
        self.output.push(b":")
    }

    /// Writes a value, unless it is a table, which it returns.
    fn scalar(&mut self, value: Value) -> Result<Option<Table>> {
        meter::charge(self.call.lua, cost::VALUE)?;
        match value {
            Value::Table(table) => return Ok(Some(table)),
            Value::String(text) => self.string(&text.as_bytes()),
            Value::Integer(integer) => self.number(integer as f64),
            Value::Number(number) => self.number(number),
            Value::Boolean(true) => self.output.push(b"true"),
            Value::Boolean(false) => self.output.push(b"false"),
            _ if value.is_nil() || value.is_null() => self.output.push(b"null"),
            _ => Err(self.refuse(type_name(&value), "type not supported")),
        }?;
        Ok(None)
    }

    fn number(&mut self, number: f64) -> Result<()> {
        match self.settings.encode_invalid_numbers {
            Switch::Off if !number.is_finite() => {
                Err(self.refuse("number", "must not be NaN or Inf"))
            }
            Switch::Null if !number.is_finite() => self.output.push(b"null"),
            _ => {
                meter::charge(self.call.lua, numbers::steps(number))?;
                let text = numbers::general(number, self.settings.precision as usize, false);
                self.output.push(text.as_bytes())
            }
        }
    }

    fn string(&mut self, mut text: &[u8]) -> Result<()> {
        const HEX: &[u8; 16] = b"0123456789abcdef";
        let needs_escape = |byte: &u8| matches!(byte, ..0x20 | b'"' | b'\\' | b'/' | 0x7f);
        meter::charge_light(self.call.lua, cost::scan(text.len()))?;
        self.output.push(b"\"")?;
        while let Some(index) = text.iter().position(needs_escape) {
            meter::charge(self.call.lua, 2)?;
            self.output.push(&text[..index])?;
            match text[index] {
                byte @ (b'"' | b'\\' | b'/') => self.output.push(&[b'\\', byte]),
                0x08 => self.output.push(b"\\b"),
                b'\t' => self.output.push(b"\\t"),
                b'\n' => self.output.push(b"\\n"),
                0x0c => self.output.push(b"\\f"),
                b'\r' => self.output.push(b"\\r"),
                byte => {
                    let high = HEX[usize::from(byte >> 4)];
                    let low = HEX[usize::from(byte & 0xf)];
                    self.output.push(&[b'\\', b'u', b'0', b'0', high, low])
                }
            }?;
            text = &text[index + 1..];
        }
        self.output.push(text)?;
        self.output.push(b"\"")
    }

    fn refuse(&self, kind: &str, reason: &str) -> Error {
        self.call.fail(format!("Cannot serialise {kind}: {reason}"))
    }
}
