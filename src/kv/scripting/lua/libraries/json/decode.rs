//! `cjson.decode`: builds Lua values from tokens, without recursion.
//!
//! Tables grow key by key, as in Redis. Their layout, and with it the order in which
//! `cjson.encode` writes them again, depends on that.

use mlua::{Error, Result, Table, Value};

use super::tokens::{Token, Tokens};
use super::{Settings, Switch};
use crate::config::limits::LUA_DOCUMENT_DEPTH_MAX;
use crate::kv::scripting::lua::libraries::arguments::Arguments;
use crate::kv::scripting::lua::libraries::cost;
use crate::kv::scripting::lua::meter;

/// An element takes 16 bytes, and an array grows by doubling.
const APPEND_BYTES: usize = 32;

pub(super) fn decode(call: &Arguments<'_>, settings: Settings) -> Result<Value> {
    let text = call.string(1)?;
    if let [0, _, ..] | [_, 0, ..] = *text {
        return Err(call.fail("JSON parser does not support UTF-16 or UTF-32"));
    }
    meter::charge_light(call.lua, cost::scan(text.len()))?;
    let tokens = Tokens::new(call.lua, &text, settings.decode_invalid_numbers == Switch::On);
    let depth_max = LUA_DOCUMENT_DEPTH_MAX.min(settings.decode_depth_max as usize);
    Decoder { call, tokens, depth_max, stack: Vec::new() }.document()
}

struct Decoder<'a> {
    call: &'a Arguments<'a>,
    tokens: Tokens<'a>,
    depth_max: usize,
    /// The tables that are not complete yet, each with the place of its next value.
    stack: Vec<(Table, Place)>,
}

enum Place {
    Index(usize),
    Key(Value),
}

/// What follows a value or an opening bracket.
enum Next {
    /// A value that starts with this token.
    Start(Token),
    /// A value that has been read to its end.
    Complete(Value),
}

impl Decoder<'_> {
    fn document(&mut self) -> Result<Value> {
        let mut next = Next::Start(self.tokens.next()?);
        loop {
            next = match next {
                Next::Start(token) => self.start(token)?,
                Next::Complete(value) => match self.stack.pop() {
                    Some((table, place)) => self.store(table, place, value)?,
                    None => match self.tokens.next()? {
                        Token::End => return Ok(value),
                        other => return Err(self.unexpected("the end", &other)),
                    },
                },
            };
        }
    }

    fn start(&mut self, token: Token) -> Result<Next> {
        let is_object = match token {
            Token::Scalar(value) => return Ok(Next::Complete(value)),
            Token::ObjectBegin => true,
            Token::ArrayBegin => false,
            other => return Err(self.unexpected("value", &other)),
        };
        if self.stack.len() == self.depth_max {
            let depth = self.depth_max + 1;
            let at = self.tokens.column();
            let text = format!("Found too many nested data structures ({depth}) at character {at}");
            return Err(self.call.fail(text));
        }
        let table = cost::table(self.call.lua)?;
        match (is_object, self.tokens.next()?) {
            (true, Token::ObjectEnd) | (false, Token::ArrayEnd) => {
                Ok(Next::Complete(Value::Table(table)))
            }
            (true, key) => self.member(table, key),
            (false, first) => {
                self.stack.push((table, Place::Index(1)));
                Ok(Next::Start(first))
            }
        }
    }

    fn member(&mut self, object: Table, key: Token) -> Result<Next> {
        let Token::Scalar(key @ Value::String(_)) = key else {
            return Err(self.unexpected("object key string", &key));
        };
        match self.tokens.next()? {
            Token::Colon => self.stack.push((object, Place::Key(key))),
            other => return Err(self.unexpected("colon", &other)),
        }
        self.tokens.next().map(Next::Start)
    }

    fn store(&mut self, table: Table, place: Place, value: Value) -> Result<Next> {
        meter::charge(self.call.lua, 2 * cost::VALUE)?;
        match &place {
            Place::Index(index) => {
                meter::allocate(self.call.lua, APPEND_BYTES)?;
                table.raw_seti(*index, value)?;
            }
            Place::Key(key) => meter::store(self.call.lua, &table, key.clone(), value)?,
        }
        match (place, self.tokens.next()?) {
            (Place::Index(_), Token::ArrayEnd) | (Place::Key(_), Token::ObjectEnd) => {
                Ok(Next::Complete(Value::Table(table)))
            }
            (Place::Index(index), Token::Comma) => {
                self.stack.push((table, Place::Index(index + 1)));
                self.tokens.next().map(Next::Start)
            }
            (Place::Key(_), Token::Comma) => {
                let key = self.tokens.next()?;
                self.member(table, key)
            }
            (Place::Index(_), other) => Err(self.unexpected("comma or array end", &other)),
            (Place::Key(_), other) => Err(self.unexpected("comma or object end", &other)),
        }
    }

    fn unexpected(&self, expected: &str, found: &Token) -> Error {
        let found = found.name();
        let column = self.tokens.column();
        self.call.fail(format!("Expected {expected} but found {found} at character {column}"))
    }
}
