//! The `redis` table, through which a script reaches the server.

mod from_reply;
mod to_reply;

use std::cell::Cell;
use std::rc::Rc;

use mlua::{Lua, MultiValue, Result, Table, Value};

use super::arguments::{self, Arguments, as_number, until_zero};
use super::cost::{self, Buffer};
use super::{errors, numbers};
use crate::kv::bytes::Bytes;
use crate::kv::redis_version::RedisVersion;
use crate::kv::scripting::lua::{Host, Resp, RespValue, meter};

const CONSTANTS: [(&str, i64); 10] = [
    ("LOG_DEBUG", 0),
    ("LOG_VERBOSE", 1),
    ("LOG_NOTICE", 2),
    ("LOG_WARNING", 3),
    ("REPL_NONE", 0),
    ("REPL_AOF", 1),
    ("REPL_SLAVE", 2),
    ("REPL_REPLICA", 2),
    ("REPL_ALL", 3),
    ("REDIS_VERSION_NUM", 0), // set later; this place decides the order of `pairs(redis)`
];

/// The numbers of functions in `commands.lua`. The first is `redis.call`.
const PCALL: i64 = 2;
const ACL_CHECK_CMD: i64 = 3;
const LOG: i64 = 4;

/// The steps for one line of `redis.log`.
const LOG_STEPS: u64 = 1_000;

pub(super) struct Library {
    table: Table,
    /// Holds the function that `commands.lua` calls.
    slot: Table,
    resp: Rc<Cell<Resp>>,
    /// The version that `table` shows.
    version: Cell<RedisVersion>,
}

impl Library {
    pub(super) fn new(lua: &Lua) -> Result<Self> {
        let table = lua.create_table()?;
        for (name, value) in CONSTANTS {
            table.raw_set(name, value)?;
        }
        let version = Cell::new(RedisVersion::OLD);
        set_version(&table, version.get())?;
        arguments::define(
            lua,
            &table,
            &[
                ("error_reply", error_reply),
                ("status_reply", status_reply),
                ("sha1hex", sha1hex),
                ("replicate_commands", |_| Ok(Value::Boolean(true))),
                ("breakpoint", |_| Ok(Value::Boolean(false))),
            ],
            &[("set_repl", set_repl), ("debug", |_| Ok(Vec::new()))],
        )?;
        let resp = Rc::new(Cell::new(Resp::Two));
        let shared = Rc::clone(&resp);
        let setresp = arguments::closure(lua, Box::new(move |call| setresp(call, &shared)))?;
        table.raw_set("setresp", setresp)?;
        let slot = lua.create_sequence_from([false])?;
        let wrappers = lua.load(include_str!("commands.lua")).set_name(errors::LIBRARY_CHUNK);
        wrappers.call::<()>((&table, &slot))?;
        Ok(Library { table, slot, resp, version })
    }

    pub(super) fn table(&self) -> &Table {
        &self.table
    }

    /// The function that borrows the host exists only while the script runs.
    pub(super) fn with_host<R>(
        &self,
        lua: &Lua,
        host: &mut dyn Host,
        script: impl FnOnce() -> Result<R>,
    ) -> Result<R> {
        self.resp.set(Resp::Two);
        if self.version.get() != host.redis_version() {
            set_version(&self.table, host.redis_version())?;
            self.version.set(host.redis_version());
        }
        let mut link = Link { host, resp: &self.resp, words: Words::new() };
        lua.scope(|scope| {
            let function = scope.create_function_mut(|lua, all| link.dispatch(lua, all))?;
            self.slot.raw_seti(1, function)?;
            script()
        })
    }

    pub(super) fn to_reply(&self, lua: &Lua, result: &Value) -> Result<RespValue> {
        to_reply::convert(lua, result, self.resp.get())
    }
}

/// The text goes first, because only it can fail, for lack of memory.
fn set_version(table: &Table, version: RedisVersion) -> Result<()> {
    table.raw_set("REDIS_VERSION", version.text)?;
    table.raw_set("REDIS_VERSION_NUM", version.number)
}

/// The running script's connection to the server.
struct Link<'a> {
    host: &'a mut dyn Host,
    resp: &'a Cell<Resp>,
    words: Words,
}

impl Link<'_> {
    /// Takes the number of a function in `commands.lua`, and its arguments. With a negative number,
    /// it takes their count and a table of them.
    fn dispatch(&mut self, lua: &Lua, mut all: MultiValue) -> Result<Value> {
        meter::charge(lua, cost::TABLE)?;
        let function = all.pop_front().and_then(|number| number.as_integer()).unwrap_or(0);
        if function == LOG {
            return self.log(&Arguments::new(lua, all.into_vec())).map(|()| Value::Nil);
        }
        let refusal = match (all.front(), all.back()) {
            (Some(&Value::Integer(count)), Some(Value::Table(packed))) if function < 0 => {
                self.words.read(lua, &mut (1..=count).map(|index| packed.raw_get(index)))?
            }
            _ => self.words.read(lua, &mut all.into_iter().map(Ok))?,
        };
        let reply = match refusal {
            Some(text) => RespValue::Error(text.into()),
            None if function.abs() == ACL_CHECK_CMD => {
                let words = &self.words.all;
                let verdict = meter::lend(lua, self.host, |host| Ok(host.is_permitted(words)))?;
                verdict.map_or_else(RespValue::Error, RespValue::Boolean)
            }
            None => {
                meter::lend(lua, self.host, |host| host.call(&self.words.all, self.resp.get()))?
            }
        };
        match reply {
            RespValue::Error(text) if function.abs() != PCALL => Err(errors::reply(text)),
            reply => from_reply::convert(lua, reply, self.resp.get()),
        }
    }

    fn log(&mut self, call: &Arguments<'_>) -> Result<()> {
        meter::charge(call.lua, call.count() as u64 * cost::VALUE)?;
        if call.count() < 2 {
            return Err(errors::reply("ERR redis.log() requires two arguments or more."));
        }
        let Some(level) = call.try_number(1)? else {
            return Err(errors::reply("ERR First argument must be a number (log level)."));
        };
        let level @ 0..=3 = numbers::to_signed(level) else {
            return Err(errors::reply("ERR Invalid debug level."));
        };
        let mut message = Buffer::new(call.lua);
        for (index, value) in call.all()[1..].iter().enumerate() {
            if let Some(text) = arguments::to_string(call.lua, value)? {
                message.fill(b' ', usize::from(index > 0))?;
                message.push(&text)?;
            }
        }
        meter::charge_light(call.lua, LOG_STEPS + cost::scan(message.len()))?;
        self.host.log(level as u8, message.bytes());
        Ok(())
    }
}

/// The words of a command. The list serves all commands of a script.
struct Words {
    all: Vec<Bytes>,
    /// The sum of their lengths.
    bytes: usize,
}

impl Words {
    /// Starts with enough capacity for an ordinary command.
    fn new() -> Words {
        Words { all: Vec::with_capacity(16), bytes: 0 }
    }

    /// Returns the text of an error if the arguments do not form a command.
    fn read(
        &mut self,
        lua: &Lua,
        values: &mut dyn Iterator<Item = Result<Value>>,
    ) -> Result<Option<&'static str>> {
        self.all.clear();
        self.bytes = 0;
        let mut refusal = None;
        let mut steps = 0;
        for value in values {
            let value = value?;
            steps += cost::VALUE;
            if let Value::String(text) = &value {
                self.push(lua, &text.as_bytes())?;
            } else if let Some(number) = as_number(&value) {
                steps += numbers::steps(number);
                self.push(lua, numbers::argument(number).as_bytes())?;
            } else {
                refusal = Some("ERR Lua redis lib command arguments must be strings or integers");
            }
        }
        meter::charge(lua, steps)?;
        let no_command = "ERR Please specify at least one argument for this redis lib call";
        Ok(refusal.or(self.all.is_empty().then_some(no_command)))
    }

    fn push(&mut self, lua: &Lua, word: &[u8]) -> Result<()> {
        self.bytes += word.len();
        // A short word is paid for as an argument, and their number is bounded.
        if word.len() > 64 {
            meter::check_buffer(lua, self.bytes)?;
            meter::charge_light(lua, cost::copy(word.len()))?;
        }
        self.all.push(word.into());
        Ok(())
    }
}

fn wrong_reply_argument(lua: &Lua) -> Result<Value> {
    errors::reply_table(lua, b"ERR wrong number or type of arguments").map(Value::Table)
}

/// The first word is the error's code. A single word gets the code `ERR`.
fn error_reply(call: &Arguments<'_>) -> Result<Value> {
    let [Value::String(text)] = call.all() else { return wrong_reply_argument(call.lua) };
    let text = text.as_bytes();
    meter::charge(call.lua, cost::scan(text.len()))?;
    let text = until_zero(call.lua, text.strip_prefix(b"-").unwrap_or(&text))?;
    let (code, message) = match memchr::memchr(b' ', text) {
        Some(space) => (&text[..space], &text[space + 1..]),
        None => (&b"ERR"[..], text),
    };
    let text = [code, b" ", to_reply::trim_line_ends(message)].concat();
    errors::reply_table(call.lua, &text).map(Value::Table)
}

fn status_reply(call: &Arguments<'_>) -> Result<Value> {
    let [text @ Value::String(_)] = call.all() else { return wrong_reply_argument(call.lua) };
    from_reply::tagged(call.lua, "ok", text.clone())
}

fn sha1hex(call: &Arguments<'_>) -> Result<Value> {
    let [value] = call.all() else { return Err(errors::reply("ERR wrong number of arguments")) };
    let text = arguments::to_string(call.lua, value)?;
    let bytes = text.as_deref().unwrap_or_default();
    // The padding adds a block, and the digest has to be printed.
    meter::charge_light(call.lua, cost::scan(bytes.len() + 256))?;
    cost::string(call.lua, sha1_smol::Sha1::from(bytes).digest().to_string().as_bytes())
}

fn setresp(call: &Arguments<'_>, resp: &Cell<Resp>) -> Result<Vec<Value>> {
    if call.count() != 1 {
        return Err(errors::reply("ERR redis.setresp() requires one argument."));
    }
    resp.set(match call.try_number(1)?.map(numbers::to_signed) {
        Some(2) => Resp::Two,
        Some(3) => Resp::Three,
        _ => return Err(errors::reply("ERR RESP version must be 2 or 3.")),
    });
    Ok(Vec::new())
}

/// Has no effect: every server runs the whole script.
fn set_repl(call: &Arguments<'_>) -> Result<Vec<Value>> {
    if call.count() != 1 {
        return Err(errors::reply("ERR redis.set_repl() requires one argument."));
    }
    match call.try_number(1)?.map_or(0, numbers::to_signed) {
        0..=3 => Ok(Vec::new()),
        _ => Err(errors::reply(
            "ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.",
        )),
    }
}
