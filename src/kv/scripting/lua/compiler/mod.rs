//! Turns a script's text into a function whose work the meter can see.
//!
//! Lua's own compiler translates the text. Its bytecode is then rewritten, so that each instruction
//! that could be slow or nondeterministic first calls a guard, and is loaded again. Scripts cannot
//! load bytecode themselves.

mod bytecode;
mod guard;
mod instrument;
mod numerals;
mod scopes;
mod source;

use mlua::chunk::ChunkMode;
use mlua::{Error, Function, Lua, Table};

use super::meter::{self, Constants};
use super::{Conversions, Reset};
use bytecode::Prototype;
pub(super) use guard::Guard;
pub(super) use source::{OPERAND_MARKER, compile_bytes, compile_steps};

/// What the meter needs to know of a script before each run.
#[derive(Clone, Copy)]
pub(super) struct Profile {
    constants: Constants,
    /// The number of instructions in the longest function.
    code_len_max: usize,
    name_len_max: usize,
}

impl Profile {
    /// Adds the script to the account of the current run.
    pub(super) fn count(self, lua: &Lua) -> mlua::Result<()> {
        meter::count_constants(lua, self.constants)?;
        meter::count_name(lua, self.name_len_max)?;
        let longest = &mut meter::meter(lua).code_len_max;
        *longest = self.code_len_max.max(*longest);
        Ok(())
    }
}

/// Compiles `text` with `environment` as its global variables. The error is Lua's message.
pub(super) fn compile(
    lua: &Lua,
    name: &str,
    text: &[u8],
    environment: &Table,
) -> Result<(Function, Profile), String> {
    compile_with(lua, name, text, environment, &|_| {})
}

/// Compiles a function library, which also has guards for its upvalues.
pub(super) fn compile_library(
    lua: &Lua,
    text: &[u8],
    environment: &Table,
    reset: Reset,
) -> Result<(Function, Profile), String> {
    compile_with(lua, "@user_function", text, environment, &|main| scopes::mark(main, reset))
}

fn compile_with(
    lua: &Lua,
    name: &str,
    text: &[u8],
    environment: &Table,
    prepare: &dyn Fn(&mut Prototype<'_>),
) -> Result<(Function, Profile), String> {
    let parse = |text: &[u8]| {
        let chunk = lua.load(source::without_folding(text)).set_name(name);
        chunk.set_mode(ChunkMode::Text).into_function().map_err(message)
    };
    let conversions = Conversions::of(lua);
    let plain = match conversions {
        Conversions::Libc => parse(text),
        Conversions::Portable => numerals::parse_exactly(text, parse),
    };
    let plain = plain?.dump(false);
    let (header, mut main) = bytecode::read(&plain).ok_or("unreadable bytecode")?;
    prepare(&mut main);
    let mut strings = Vec::new();
    let name_len_max = main.name_len_max();
    let code_len_max = instrument_all(&mut main, conversions, &mut strings)?;
    let profile = Profile { constants: Constants::of(strings), code_len_max, name_len_max };

    let chunk = lua.load(bytecode::write(header, &main)).set_name(name);
    let chunk = chunk.set_mode(ChunkMode::Binary).set_environment(environment.clone());
    Ok((chunk.into_function().map_err(message)?, profile))
}

/// Instruments a function and those within it. Collects the strings that they bring into the
/// interpreter, and returns the length of the longest. Lua nests at most 200 functions.
fn instrument_all<'a>(
    function: &mut Prototype<'a>,
    conversions: Conversions,
    strings: &mut Vec<&'a [u8]>,
) -> Result<usize, &'static str> {
    strings.extend(function.strings());
    instrument::instrument(function, conversions)?;
    let mut code_len_max = function.code.len();
    for inner in &mut function.functions {
        code_len_max = code_len_max.max(instrument_all(inner, conversions, strings)?);
    }
    Ok(code_len_max)
}

fn message(error: Error) -> String {
    match error {
        Error::SyntaxError { message, .. } | Error::RuntimeError(message) => message,
        other => other.to_string(),
    }
}
