//! `string.format`, with the output of the GNU C library's `printf`.

use mlua::{Result, Value};

use crate::kv::scripting::lua::libraries::arguments::{Arguments, until_zero};
use crate::kv::scripting::lua::libraries::cost::{self, Buffer};
use crate::kv::scripting::lua::libraries::numbers;
use crate::kv::scripting::lua::meter;

/// Lua copies a string of this length whole. A shorter one ends at its first zero byte.
const LONG_STRING_BYTES: usize = 100;

pub(super) fn format(call: &Arguments<'_>) -> Result<Value> {
    let template = call.string(1)?;
    let mut rest = &template[..];
    let mut output = Buffer::new(call.lua);
    let mut position = 1;
    while let Some(escape) = memchr::memchr(b'%', rest) {
        meter::charge(call.lua, cost::VALUE)?;
        output.push(&rest[..escape])?;
        rest = &rest[escape + 1..];
        if let [b'%', after @ ..] = rest {
            output.push(b"%")?;
            rest = after;
            continue;
        }
        position += 1;
        if position > call.count() {
            return Err(call.bad(position, "no value"));
        }
        Directive::parse(call, &mut rest)?.write(call, position, &mut output)?;
    }
    output.push(rest)?;
    output.finish()
}

/// What follows a `%`.
struct Directive<'a> {
    flags: &'a [u8],
    width: usize,
    precision: Option<usize>,
    conversion: u8,
}

impl<'a> Directive<'a> {
    fn parse(call: &Arguments<'_>, rest: &mut &'a [u8]) -> Result<Self> {
        let count = rest.iter().take(6).take_while(|byte| b"-+ #0".contains(byte)).count();
        if count == 6 {
            return Err(call.fail("invalid format (repeated flags)"));
        }
        let flags = rest.split_off(..count).unwrap_or_default();
        let width = two_digits(rest);
        let precision = rest.starts_with(b".").then(|| {
            *rest = &rest[1..];
            two_digits(rest)
        });
        match rest.split_off_first().copied().unwrap_or(0) {
            b'0'..=b'9' => Err(call.fail("invalid format (width or precision too long)")),
            conversion => Ok(Directive { flags, width, precision, conversion }),
        }
    }

    fn has(&self, flag: u8) -> bool {
        self.flags.contains(&flag)
    }

    fn write(&self, call: &Arguments<'_>, position: usize, output: &mut Buffer<'_>) -> Result<()> {
        match self.conversion {
            b'c' => self.character(call.number(position)?, output),
            b'd' | b'i' | b'o' | b'u' | b'x' | b'X' => {
                meter::charge(call.lua, 2 * cost::VALUE)?;
                self.integer(call.number(position)?, output)
            }
            b'e' | b'E' | b'f' | b'g' | b'G' => {
                let number = call.number(position)?;
                let digits = self.precision.unwrap_or(0) as u64;
                meter::charge(
                    call.lua,
                    (cost::FRACTION + numbers::steps(number)) * (2 + digits / 8),
                )?;
                self.float(number, output)
            }
            b'q' => {
                let text = call.string(position)?;
                meter::charge(call.lua, text.len() as u64)?;
                quote(&text, output)
            }
            b's' => {
                let text = call.string(position)?;
                if self.precision.is_none() && text.len() >= LONG_STRING_BYTES {
                    return output.push(&text);
                }
                let shown = &text[..text.len().min(self.precision.unwrap_or(usize::MAX))];
                self.pad("", until_zero(call.lua, shown)?, false, output)
            }
            0 => Err(call.fail("invalid option '%' to 'format'")),
            other => {
                Err(call.fail([&b"invalid option '%"[..], &[other], b"' to 'format'"].concat()))
            }
        }
    }

    /// Fills the width with spaces, or with zeros between the prefix and the body.
    fn pad(&self, prefix: &str, body: &[u8], zeros: bool, output: &mut Buffer<'_>) -> Result<()> {
        let missing = self.width.saturating_sub(prefix.len() + body.len());
        let (before, between, after) = match (self.has(b'-'), zeros && self.has(b'0')) {
            (true, _) => (0, 0, missing),
            (false, true) => (0, missing, 0),
            (false, false) => (missing, 0, 0),
        };
        output.fill(b' ', before)?;
        output.push(prefix.as_bytes())?;
        output.fill(b'0', between)?;
        output.push(body)?;
        output.fill(b' ', after)
    }

    fn sign(&self, is_negative: bool) -> &'static str {
        match is_negative {
            true => "-",
            false if self.has(b'+') => "+",
            false if self.has(b' ') => " ",
            false => "",
        }
    }

    fn character(&self, number: f64, output: &mut Buffer<'_>) -> Result<()> {
        match i32::try_from(numbers::to_signed(number)).unwrap_or(0) as u8 {
            // Lua drops a zero byte and whatever `printf` has written after it.
            0 if self.has(b'-') => Ok(()),
            0 => output.fill(b' ', self.width.saturating_sub(1)),
            byte => self.pad("", &[byte], false, output),
        }
    }

    fn integer(&self, number: f64, output: &mut Buffer<'_>) -> Result<()> {
        let signed = numbers::to_signed(number);
        let unsigned = numbers::to_unsigned(number);
        let is_marked = self.has(b'#') && unsigned != 0;
        let (prefix, digits) = match self.conversion {
            b'o' => ("", format!("{unsigned:o}")),
            b'u' => ("", unsigned.to_string()),
            b'x' => (if is_marked { "0x" } else { "" }, format!("{unsigned:x}")),
            b'X' => (if is_marked { "0X" } else { "" }, format!("{unsigned:X}")),
            _ => (self.sign(signed < 0), signed.unsigned_abs().to_string()),
        };
        let mut digits = match self.precision {
            Some(precision) => format!("{:0>precision$}", digits.trim_start_matches('0')),
            None => digits,
        };
        if self.conversion == b'o' && self.has(b'#') && !digits.starts_with('0') {
            digits.insert(0, '0');
        }
        self.pad(prefix, digits.as_bytes(), self.precision.is_none(), output)
    }

    fn float(&self, number: f64, output: &mut Buffer<'_>) -> Result<()> {
        let magnitude = number.abs();
        let precision = self.precision.unwrap_or(6);
        let mut body = match (numbers::non_finite(magnitude), self.conversion) {
            (Some(name), _) => name.to_owned(),
            (None, b'f') => format!("{magnitude:.precision$}"),
            (None, b'e' | b'E') => numbers::scientific(magnitude, precision),
            (None, _) => numbers::general(magnitude, precision, self.has(b'#')),
        };
        if self.has(b'#') && number.is_finite() && !body.contains('.') {
            body.insert(body.find('e').unwrap_or(body.len()), '.');
        }
        if self.conversion.is_ascii_uppercase() {
            body.make_ascii_uppercase();
        }
        let sign = self.sign(number.is_sign_negative() && !number.is_nan());
        self.pad(sign, body.as_bytes(), number.is_finite(), output)
    }
}

fn two_digits(rest: &mut &[u8]) -> usize {
    let count = rest.iter().take(2).take_while(|byte| byte.is_ascii_digit()).count();
    let digits = rest.split_off(..count).unwrap_or_default();
    digits.iter().fold(0, |number, digit| number * 10 + usize::from(digit - b'0'))
}

fn quote(text: &[u8], output: &mut Buffer<'_>) -> Result<()> {
    output.push(b"\"")?;
    for &byte in text {
        match byte {
            b'"' | b'\\' | b'\n' => output.push(&[b'\\', byte]),
            b'\r' => output.push(b"\\r"),
            0 => output.push(b"\\000"),
            _ => output.push(&[byte]),
        }?;
    }
    output.push(b"\"")
}
