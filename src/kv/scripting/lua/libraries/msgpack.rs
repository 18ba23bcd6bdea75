//! The `cmsgpack` library: MessagePack without its binary and extension types, as in Redis.

use mlua::{Lua, Result, Table, Value};

use super::arguments::{self, Arguments, Multiple, as_number};
use super::cost::{self, Buffer};
use super::numbers;
use crate::config::limits::{LUA_DOCUMENT_DEPTH_MAX, SCRIPT_CALL_VALUES_MAX};
use crate::kv::scripting::lua::meter;

/// The nesting at which `cmsgpack.pack` writes nil in place of a table, as in Redis.
/// Part of the log format.
const LUA_MSGPACK_DEPTH_MAX: usize = 16;

const UNPACKERS: [(&str, Multiple); 3] = [
    ("unpack", |call| unpack(call, 0, 0)),
    ("unpack_one", |call| unpack(call, 1, call.integer_or(2, 0)?)),
    ("unpack_limit", |call| unpack(call, call.integer(2)?, call.integer_or(3, 0)?)),
];

pub(super) fn library(lua: &Lua) -> Result<Table> {
    let library = lua.create_table()?;
    arguments::define(lua, &library, &[("pack", pack)], &UNPACKERS)?;
    library.raw_set("_NAME", "cmsgpack")?;
    library.raw_set("_VERSION", "lua-cmsgpack 0.4.0")?;
    Ok(library)
}

fn pack(call: &Arguments<'_>) -> Result<Value> {
    if call.count() == 0 {
        return Err(call.bad(0, "MessagePack pack needs input."));
    }
    let mut packer = Packer { lua: call.lua, output: Buffer::new(call.lua) };
    for value in call.all() {
        packer.value(value, 0)?;
    }
    packer.output.finish()
}

struct Packer<'a> {
    lua: &'a Lua,
    output: Buffer<'a>,
}

impl Packer<'_> {
    fn value(&mut self, value: &Value, depth: usize) -> Result<()> {
        meter::charge(self.lua, cost::VALUE)?;
        match value {
            Value::Boolean(boolean) => self.output.push(&[0xc2 + u8::from(*boolean)]),
            Value::String(text) => self.string(&text.as_bytes()),
            Value::Table(table) if depth < LUA_MSGPACK_DEPTH_MAX => self.table(table, depth + 1),
            _ => match as_number(value) {
                Some(number) => self.number(number),
                None => self.output.push(&[0xc0]),
            },
        }
    }

    /// Writes a tag, and then the low `bytes` of `bits`.
    fn tagged(&mut self, tag: u8, bits: u64, bytes: usize) -> Result<()> {
        self.output.push(&[tag])?;
        self.output.push(&bits.to_be_bytes()[8 - bytes..])
    }

    fn string(&mut self, text: &[u8]) -> Result<()> {
        match text.len() as u64 {
            length @ ..32 => self.output.push(&[0xa0 | length as u8]),
            length @ ..0x100 => self.tagged(0xd9, length, 1),
            length @ ..0x1_0000 => self.tagged(0xda, length, 2),
            length => self.tagged(0xdb, length, 4),
        }?;
        self.output.push(text)
    }

    fn number(&mut self, number: f64) -> Result<()> {
        let integer = numbers::to_signed(number);
        if integer as f64 != number {
            return match f64::from(number as f32) == number {
                true => self.tagged(0xca, numbers::single_bits(number).into(), 4),
                false => self.tagged(0xcb, numbers::double_bits(number), 8),
            };
        }
        let (tag, bytes) = match integer {
            -32..0x80 => (integer as u8, 0),
            0x80..0x100 => (0xcc, 1),
            0x100..0x1_0000 => (0xcd, 2),
            0x1_0000..0x1_0000_0000 => (0xce, 4),
            0x1_0000_0000.. => (0xcf, 8),
            -0x80..-32 => (0xd0, 1),
            -0x8000..-0x80 => (0xd1, 2),
            -0x8000_0000..-0x8000 => (0xd2, 4),
            _ => (0xd3, 8),
        };
        self.tagged(tag, integer as u64, bytes)
    }

    /// A table is an array if its keys are exactly 1 to n.
    fn table(&mut self, table: &Table, depth: usize) -> Result<()> {
        let mut count = 0;
        let mut greatest = 0;
        for entry in cost::entries(self.lua, table)? {
            count += 1;
            greatest = match entry?.0 {
                Value::Integer(key @ 1..) => greatest.max(key as u64),
                _ => u64::MAX,
            };
        }
        let is_array = greatest == count;
        let (short_tag, long_tag) = if is_array { (0x90, 0xdc) } else { (0x80, 0xde) };
        match count {
            ..16 => self.output.push(&[short_tag | count as u8]),
            16..0x1_0000 => self.tagged(long_tag, count, 2),
            _ => self.tagged(long_tag + 1, count, 4),
        }?;
        if is_array {
            meter::count_lookup(self.lua, table.clone(), count)?;
            return table.sequence_values().try_for_each(|element| self.value(&element?, depth));
        }
        for entry in cost::entries(self.lua, table)? {
            let (key, value) = entry?;
            self.value(&key, depth)?;
            self.value(&value, depth)?;
        }
        Ok(())
    }
}

/// Unless all of the input is asked for, the first result is the next offset, or -1 at the end.
fn unpack(call: &Arguments<'_>, limit: i64, offset: i64) -> Result<Vec<Value>> {
    let input = call.string(1)?;
    let shown = offset as i32;
    let length = input.len();
    if offset < 0 || limit < 0 {
        let text =
            format!("Invalid request to unpack with offset of {shown} and limit of {limit}.");
        return Err(call.fail(text));
    }
    let Some(rest) = usize::try_from(offset).ok().and_then(|offset| input.get(offset..)) else {
        return Err(call.fail(format!("Start offset {shown} greater than input length {length}.")));
    };
    let wants_all = limit == 0 && offset == 0;
    let mut unpacker = Unpacker { call, rest };
    let mut values = Vec::new();
    while !unpacker.rest.is_empty() && (wants_all || (values.len() as i64) < limit) {
        if call.count() + values.len() >= SCRIPT_CALL_VALUES_MAX {
            return Err(call.fail(TOO_MANY_VALUES));
        }
        values.push(unpacker.value(call.count() + values.len())?);
    }
    if !wants_all {
        let left = unpacker.rest.len();
        values.insert(0, Value::Number(if left == 0 { -1.0 } else { (length - left) as f64 }));
    }
    Ok(values)
}

const TOO_MANY_VALUES: &str = "stack overflow (too many return values at once; \
    use unpack_one or unpack_limit instead.)";

struct Unpacker<'a> {
    call: &'a Arguments<'a>,
    rest: &'a [u8],
}

/// An array or a map whose elements are still being read.
struct Open {
    table: Table,
    is_map: bool,
    length: u64,
    filled: u64,
    /// The key of a map's next value.
    key: Option<Value>,
}

enum Item {
    Complete(Value),
    Open(Open),
}

impl<'a> Unpacker<'a> {
    /// Reads one value, while `held` arguments and earlier results are in use.
    fn value(&mut self, held: usize) -> Result<Value> {
        let mut stack: Vec<Open> = Vec::new();
        loop {
            let mut value = match self.item()? {
                Item::Complete(value) => value,
                Item::Open(open) => {
                    stack.push(open);
                    let objects = held + 2 * stack.len();
                    if stack.len() > LUA_DOCUMENT_DEPTH_MAX || objects > SCRIPT_CALL_VALUES_MAX {
                        return Err(self.call.fail(TOO_MANY_VALUES));
                    }
                    continue;
                }
            };
            loop {
                let Some(mut open) = stack.pop() else { return Ok(value) };
                open.add(self.call.lua, value)?;
                if open.filled < open.length {
                    stack.push(open);
                    break;
                }
                value = Value::Table(open.table);
            }
        }
    }

    fn take(&mut self, bytes: u64) -> Result<&'a [u8]> {
        let taken = usize::try_from(bytes).ok().and_then(|bytes| self.rest.split_off(..bytes));
        taken.ok_or_else(|| self.call.fail("Missing bytes in input."))
    }

    fn unsigned(&mut self, bytes: u64) -> Result<u64> {
        Ok(self.take(bytes)?.iter().fold(0, |bits, &byte| bits << 8 | u64::from(byte)))
    }

    fn item(&mut self) -> Result<Item> {
        meter::charge(self.call.lua, 2 * cost::VALUE)?;
        let tag = self.unsigned(1)?;
        let number = match tag {
            0x00..=0x7f | 0xe0.. => f64::from(tag as i8),
            0x80..=0x9f => return self.open(tag < 0x90, tag & 0xf),
            0xa0..=0xbf => return self.string(tag & 0x1f),
            0xc0 => return Ok(Item::Complete(Value::Nil)),
            0xc2 | 0xc3 => return Ok(Item::Complete(Value::Boolean(tag == 0xc3))),
            0xca => f32::from_bits(self.unsigned(4)? as u32).into(),
            0xcb => f64::from_bits(self.unsigned(8)?),
            // Redis reads the upper half of the 64-bit range as negative numbers.
            0xcc..=0xcf => self.unsigned(1 << (tag - 0xcc))? as i64 as f64,
            0xd0..=0xd3 => {
                let bytes = 1 << (tag - 0xd0);
                let unused = 64 - 8 * bytes;
                ((self.unsigned(bytes)? << unused) as i64 >> unused) as f64
            }
            0xd9..=0xdb => {
                let length = self.unsigned(1 << (tag - 0xd9))?;
                return self.string(length);
            }
            0xdc..=0xdf => {
                let length = self.unsigned(2 << (tag & 1))?;
                return self.open(tag >= 0xde, length);
            }
            _ => return Err(self.call.fail("Bad data format in input.")),
        };
        Ok(Item::Complete(Value::Number(number)))
    }

    fn string(&mut self, length: u64) -> Result<Item> {
        cost::string(self.call.lua, self.take(length)?).map(Item::Complete)
    }

    fn open(&self, is_map: bool, length: u64) -> Result<Item> {
        let table = cost::table(self.call.lua)?;
        Ok(match length {
            0 => Item::Complete(Value::Table(table)),
            _ => Item::Open(Open { table, is_map, length, filled: 0, key: None }),
        })
    }
}

impl Open {
    fn add(&mut self, lua: &Lua, value: Value) -> Result<()> {
        let key = match self.key.take() {
            None if self.is_map => {
                self.key = Some(value);
                return Ok(());
            }
            None => Value::Integer(self.filled as i64 + 1),
            Some(key) => key,
        };
        self.filled += 1;
        meter::store(lua, &self.table, normalized(key), value)
    }
}

/// Converts a key to the form in which `mlua` reads it from Lua, so that the meter recognizes an
/// index.
fn normalized(key: Value) -> Value {
    match key {
        Value::Number(number) if (number as i64 as f64).to_bits() == number.to_bits() => {
            Value::Integer(number as i64)
        }
        other => other,
    }
}
