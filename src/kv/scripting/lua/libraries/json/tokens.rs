//! Splits JSON text into tokens. As in Redis, a zero byte ends the text, and numbers are whatever
//! C's `strtod` reads.

use mlua::{Lua, Result, Value};

use crate::kv::scripting::lua::libraries::{arguments, cost};
use crate::kv::scripting::lua::meter;

pub(super) enum Token {
    ObjectBegin,
    ObjectEnd,
    ArrayBegin,
    ArrayEnd,
    Colon,
    Comma,
    End,
    Scalar(Value),
    Invalid(&'static str),
}

impl Token {
    /// The name in error messages.
    pub(super) fn name(&self) -> &'static str {
        match self {
            Token::ObjectBegin => "T_OBJ_BEGIN",
            Token::ObjectEnd => "T_OBJ_END",
            Token::ArrayBegin => "T_ARR_BEGIN",
            Token::ArrayEnd => "T_ARR_END",
            Token::Colon => "T_COLON",
            Token::Comma => "T_COMMA",
            Token::End => "T_END",
            Token::Scalar(Value::String(_)) => "T_STRING",
            Token::Scalar(Value::Boolean(_)) => "T_BOOLEAN",
            Token::Scalar(Value::LightUserData(_)) => "T_NULL",
            Token::Scalar(_) => "T_NUMBER",
            Token::Invalid(reason) => reason,
        }
    }
}

pub(super) struct Tokens<'a> {
    lua: &'a Lua,
    length: usize,
    rest: &'a [u8],
    /// The offset of the latest token, or of the error within it.
    start: usize,
    /// Accept infinities, NaN, hexadecimal numbers, a plus sign and leading zeros.
    is_lenient: bool,
    unescaped: Vec<u8>,
}

impl<'a> Tokens<'a> {
    pub(super) fn new(lua: &'a Lua, text: &'a [u8], is_lenient: bool) -> Self {
        Tokens { lua, length: text.len(), rest: text, start: 0, is_lenient, unescaped: Vec::new() }
    }

    pub(super) fn column(&self) -> usize {
        self.start + 1
    }

    pub(super) fn next(&mut self) -> Result<Token> {
        while let [b' ' | b'\t' | b'\n' | b'\r', rest @ ..] = self.rest {
            self.rest = rest;
        }
        self.start = self.length - self.rest.len();
        let (token, length) = match self.rest {
            [] | [0, ..] => (Token::End, 0),
            [b'{', ..] => (Token::ObjectBegin, 1),
            [b'}', ..] => (Token::ObjectEnd, 1),
            [b'[', ..] => (Token::ArrayBegin, 1),
            [b']', ..] => (Token::ArrayEnd, 1),
            [b':', ..] => (Token::Colon, 1),
            [b',', ..] => (Token::Comma, 1),
            [b'"', ..] => return self.string(),
            [b'-' | b'0'..=b'9', ..] => return self.number(),
            rest if rest.starts_with(b"true") => (Token::Scalar(Value::Boolean(true)), 4),
            rest if rest.starts_with(b"false") => (Token::Scalar(Value::Boolean(false)), 5),
            rest if rest.starts_with(b"null") => (Token::Scalar(Value::NULL), 4),
            rest if self.is_lenient && is_nonstandard_number(rest) => return self.number(),
            _ => (Token::Invalid("invalid token"), 0),
        };
        self.rest = &self.rest[length..];
        Ok(token)
    }

    fn invalid(&mut self, reason: &'static str) -> Token {
        self.start = self.length - self.rest.len();
        Token::Invalid(reason)
    }

    fn string(&mut self) -> Result<Token> {
        self.rest = &self.rest[1..];
        self.unescaped.clear();
        loop {
            let plain = memchr::memchr3(b'"', b'\\', 0, self.rest).unwrap_or(self.rest.len());
            self.unescaped.extend_from_slice(&self.rest[..plain]);
            self.rest = &self.rest[plain..];
            let (character, length) = match self.rest {
                [b'"', rest @ ..] => {
                    self.rest = rest;
                    return cost::string(self.lua, &self.unescaped).map(Token::Scalar);
                }
                [b'\\', byte @ (b'"' | b'\\' | b'/'), ..] => (char::from(*byte), 2),
                [b'\\', b'b', ..] => ('\x08', 2),
                [b'\\', b't', ..] => ('\t', 2),
                [b'\\', b'n', ..] => ('\n', 2),
                [b'\\', b'f', ..] => ('\x0c', 2),
                [b'\\', b'r', ..] => ('\r', 2),
                [b'\\', b'u', ..] => match unicode_escape(self.rest) {
                    Some(escape) => escape,
                    None => return Ok(self.invalid("invalid unicode escape code")),
                },
                [b'\\', ..] => return Ok(self.invalid("invalid escape code")),
                _ => return Ok(self.invalid("unexpected end of string")),
            };
            meter::charge(self.lua, 2)?;
            self.unescaped.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
            self.rest = &self.rest[length..];
        }
    }

    fn number(&mut self) -> Result<Token> {
        let (text, rest) = self.rest.split_at(number_length(self.rest));
        if text.is_empty() || !self.is_lenient && is_nonstandard_number(self.rest) {
            return Ok(self.invalid("invalid number"));
        }
        self.rest = rest;
        // With more digits than fit in 64 bits, rounding can need big integers.
        let steps = if text.len() < 20 { cost::VALUE } else { 32 * text.len() as u64 };
        meter::charge(self.lua, steps)?;
        let number = match str::from_utf8(text).ok().and_then(|text| text.parse().ok()) {
            Some(decimal) => Some(decimal),
            None => arguments::to_number(self.lua, &cost::string(self.lua, text)?)?,
        };
        Ok(number.map_or(Token::Invalid("invalid number"), |n| Token::Scalar(Value::Number(n))))
    }
}

/// The character at the start of `text`, and the length of its one or two escapes.
fn unicode_escape(text: &[u8]) -> Option<(char, usize)> {
    let unit = |at: usize| {
        let digits = text.get(at..at + 6)?.strip_prefix(b"\\u")?;
        digits.iter().try_fold(0, |unit, &digit| Some(unit << 4 | char::from(digit).to_digit(16)?))
    };
    match unit(0)? {
        high @ 0xd800..0xdc00 => {
            let low = unit(6).filter(|low| (0xdc00..0xe000).contains(low))?;
            Some((char::from_u32(0x1_0000 + ((high & 0x3ff) << 10 | low & 0x3ff))?, 12))
        }
        single => Some((char::from_u32(single)?, 6)),
    }
}

fn starts_with_word(text: &[u8], word: &str) -> bool {
    text.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word.as_bytes()))
}

fn is_nonstandard_number(text: &[u8]) -> bool {
    let unsigned = text.strip_prefix(b"-").unwrap_or(text);
    text.starts_with(b"+")
        || matches!(unsigned, [b'0', b'x' | b'X' | b'0'..=b'9', ..])
        || starts_with_word(unsigned, "inf")
        || starts_with_word(unsigned, "nan")
}

/// How many bytes `strtod` would read.
fn number_length(text: &[u8]) -> usize {
    let sign = usize::from(matches!(text, [b'+' | b'-', ..]));
    let text = &text[sign..];
    if let Some(word) = ["infinity", "inf", "nan"].iter().find(|word| starts_with_word(text, word))
    {
        return sign + word.len();
    }
    if let [b'0', b'x' | b'X', digits @ ..] = text
        && let length @ 1.. = digits_length(digits, u8::is_ascii_hexdigit, b'p')
    {
        return sign + 2 + length;
    }
    match digits_length(text, u8::is_ascii_digit, b'e') {
        0 => 0,
        length => sign + length,
    }
}

/// The length of digits with an optional point and an optional exponent.
fn digits_length(text: &[u8], is_digit: fn(&u8) -> bool, exponent_mark: u8) -> usize {
    let run = |from: usize, is_digit: fn(&u8) -> bool| {
        text[from..].iter().take_while(|byte| is_digit(byte)).count()
    };
    let whole = run(0, is_digit);
    let has_point = text.get(whole) == Some(&b'.');
    let fraction = if has_point { run(whole + 1, is_digit) } else { 0 };
    if whole + fraction == 0 {
        return 0;
    }
    let mantissa = whole + usize::from(has_point) + fraction;
    if text.get(mantissa).map(u8::to_ascii_lowercase) != Some(exponent_mark) {
        return mantissa;
    }
    let exponent = mantissa + 1 + usize::from(matches!(text.get(mantissa + 1), Some(b'+' | b'-')));
    match run(exponent, u8::is_ascii_digit) {
        0 => mantissa,
        digits => exponent + digits,
    }
}
