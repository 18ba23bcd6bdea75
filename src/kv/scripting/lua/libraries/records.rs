//! The `struct` library: binary records described by a format string.
//!
//! Sizes and the default byte order are those of x86-64 on every platform.

use mlua::{Lua, Result, Table, Value};

use super::arguments::{self, Arguments, to_number, until_zero};
use super::cost::{self, Buffer};
use super::numbers;
use crate::config::limits::SCRIPT_CALL_VALUES_MAX;
use crate::kv::scripting::lua::meter;

const INTEGER_BYTES_MAX: usize = 32;

pub(super) fn library(lua: &Lua) -> Result<Table> {
    let library = lua.create_table()?;
    arguments::define(lua, &library, &[("pack", pack), ("size", size)], &[("unpack", unpack)])?;
    Ok(library)
}

/// A format string, as it is read.
struct Format<'a> {
    call: &'a Arguments<'a>,
    rest: &'a [u8],
    is_big_endian: bool,
    alignment: usize,
}

struct Field {
    option: u8,
    bytes: usize,
    /// The bytes before the field that align it.
    padding: usize,
}

impl<'a> Format<'a> {
    fn new(call: &'a Arguments<'a>, text: &'a [u8]) -> Result<Self> {
        meter::charge(call.lua, text.len() as u64 * cost::VALUE)?;
        Ok(Format { call, rest: until_zero(call.lua, text)?, is_big_endian: false, alignment: 1 })
    }

    fn count_or(&mut self, default: usize) -> Result<usize> {
        let mut count = None;
        while let [digit @ b'0'..=b'9', rest @ ..] = self.rest {
            let sum = count.unwrap_or(0) * 10 + u64::from(digit - b'0');
            if sum > i32::MAX as u64 {
                return Err(self.call.fail("integral size overflow"));
            }
            count = Some(sum);
            self.rest = rest;
        }
        Ok(count.map_or(default, |count| count as usize))
    }

    /// The next option, for a field that would start at `offset`.
    fn next(&mut self, offset: usize) -> Result<Option<Field>> {
        let Some(&option) = self.rest.split_off_first() else { return Ok(None) };
        let bytes = match option {
            b'b' | b'B' | b'x' => 1,
            b'h' | b'H' => 2,
            b'f' => 4,
            b'l' | b'L' | b'T' | b'd' => 8,
            b'c' => self.count_or(1)?,
            b'i' | b'I' => self.count_or(4)?,
            _ => 0,
        };
        if option != b'c' && bytes > INTEGER_BYTES_MAX {
            let message =
                format!("integral size {bytes} is larger than limit of {INTEGER_BYTES_MAX}");
            return Err(self.call.fail(message));
        }
        let unit = if option == b'c' { 1 } else { bytes.clamp(1, self.alignment) };
        let padding = (unit - (offset & (unit - 1))) & (unit - 1);
        Ok(Some(Field { option, bytes, padding }))
    }

    /// Applies an option that describes no field.
    fn control(&mut self, option: u8) -> Result<()> {
        match option {
            b' ' => {}
            b'<' | b'>' => self.is_big_endian = option == b'>',
            b'!' => match self.count_or(8)? {
                alignment if alignment.is_power_of_two() => self.alignment = alignment,
                other => {
                    return Err(self.call.fail(format!("alignment {other} is not a power of 2")));
                }
            },
            _ => {
                let reason = format!("invalid format option '{}'", char::from(option));
                return Err(self.call.bad(1, &reason));
            }
        }
        Ok(())
    }

    fn write(&self, output: &mut Buffer<'_>, bits: u64, length: usize) -> Result<()> {
        let mut bytes = [0; INTEGER_BYTES_MAX];
        bytes[..8].copy_from_slice(&bits.to_le_bytes());
        if self.is_big_endian {
            bytes[..length].reverse();
        }
        output.push(&bytes[..length])
    }

    fn read(&self, bytes: &[u8]) -> u64 {
        let append = |bits: u64, &byte: &u8| bits << 8 | u64::from(byte);
        match self.is_big_endian {
            true => bytes.iter().fold(0, append),
            false => bytes.iter().rev().fold(0, append),
        }
    }
}

fn is_number(option: u8) -> bool {
    b"bBhHlLTiIfd".contains(&option)
}

fn pack(call: &Arguments<'_>) -> Result<Value> {
    let text = call.string(1)?;
    // Redis reports a missing value as nil.
    let call = &Arguments::new(call.lua, [call.all(), &[Value::Nil]].concat());
    let mut format = Format::new(call, &text)?;
    let mut output = Buffer::new(call.lua);
    let mut position = 1;
    while let Some(Field { option, bytes, padding }) = format.next(output.len())? {
        output.fill(0, padding)?;
        match option {
            b'x' => output.push(&[0])?,
            b'c' | b's' => {
                position += 1;
                let string = call.string(position)?;
                let field = if bytes == 0 { Some(&string[..]) } else { string.get(..bytes) };
                output.push(field.ok_or_else(|| call.bad(position + 1, "string too short"))?)?;
                output.fill(0, usize::from(option == b's'))?;
            }
            _ if is_number(option) => {
                position += 1;
                let number = call.number(position)?;
                let bits = match option {
                    b'f' => numbers::single_bits(number).into(),
                    b'd' => numbers::double_bits(number),
                    _ => numbers::to_unsigned(number),
                };
                format.write(&mut output, bits, bytes)?;
            }
            _ => format.control(option)?,
        }
    }
    output.finish()
}

fn unpack(call: &Arguments<'_>) -> Result<Vec<Value>> {
    let text = call.string(1)?;
    let data = call.string(2)?;
    let mut format = Format::new(call, &text)?;
    let mut offset = match call.integer_or(3, 1)? {
        0 => return Err(call.bad(3, "offset must be 1 or greater")),
        start => usize::try_from(start).map_or(data.len() + 1, |start| start - 1),
    };
    let take = |offset: usize, bytes: usize| {
        let field = data.get(offset..).and_then(|rest| rest.get(..bytes));
        field.ok_or_else(|| call.bad(2, "data string too short"))
    };
    let mut values = Vec::new();
    while let Some(Field { option, mut bytes, padding }) = format.next(offset)? {
        offset += padding;
        let field = take(offset, bytes)?;
        if call.count() + values.len() >= SCRIPT_CALL_VALUES_MAX {
            return Err(call.fail("stack overflow (too many results)"));
        }
        match option {
            b'x' => {}
            b'c' => {
                if bytes == 0 {
                    let length = to_number(call.lua, &values.pop().unwrap_or_default())?
                        .ok_or_else(|| call.fail("format 'c0' needs a previous size"))?;
                    bytes = usize::try_from(numbers::to_unsigned(length)).unwrap_or(usize::MAX);
                }
                values.push(cost::string(call.lua, take(offset, bytes)?)?);
            }
            b's' => {
                let Some(length) = memchr::memchr(0, &data[offset..]) else {
                    meter::charge(call.lua, cost::copy(data.len()))?;
                    return Err(call.fail("unfinished string in data"));
                };
                values.push(cost::string(call.lua, take(offset, length)?)?);
                bytes = length + 1;
            }
            _ if is_number(option) => {
                values.push(Value::Number(number(option, format.read(field), bytes)));
            }
            _ => format.control(option)?,
        }
        offset += bytes;
    }
    values.push(Value::Number(offset as f64 + 1.0));
    Ok(values)
}

fn number(option: u8, bits: u64, bytes: usize) -> f64 {
    match option {
        b'f' => f32::from_bits(bits as u32).into(),
        b'd' => f64::from_bits(bits),
        _ if option.is_ascii_uppercase() => bits as f64,
        _ => {
            let unused = 64 - 8 * bytes.clamp(1, 8);
            ((bits << unused) as i64 >> unused) as f64
        }
    }
}

fn size(call: &Arguments<'_>) -> Result<Value> {
    let text = call.string(1)?;
    let mut format = Format::new(call, &text)?;
    let mut size = 0usize;
    while let Some(Field { option, bytes, padding }) = format.next(size)? {
        match option {
            b's' => return Err(call.bad(1, "option 's' has no fixed size")),
            b'c' if bytes == 0 => return Err(call.bad(1, "option 'c0' has no fixed size")),
            _ if option.is_ascii_alphanumeric() => size = size.saturating_add(padding + bytes),
            _ => format.control(option)?,
        }
    }
    Ok(Value::Number(size as f64))
}
