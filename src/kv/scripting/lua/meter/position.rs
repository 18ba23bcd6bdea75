//! Finds the line of the script that an error is reported at.

use mlua::{Error, Lua};

use super::{Phase, meter, shared};

/// The global variable in which a script notes the line of each tail call. Such a call removes the
/// caller from the stack, and several library functions are written in Lua.
pub(in crate::kv::scripting::lua) const LINE_OF_TAIL_CALL: &str = "(line)";

/// How many frames of library functions can lie above the script's.
const LEVELS_MAX: usize = 8;

/// The name of the chunk and the line that the script has reached.
pub(in crate::kv::scripting::lua) fn position(lua: &Lua) -> Option<(String, usize)> {
    for level in 1..=LEVELS_MAX {
        let position = lua.inspect_stack(level, |frame| {
            let source = frame.source();
            if source.what == "tail" {
                let line = shared(lua).environment.raw_get(LINE_OF_TAIL_CALL).ok()?;
                let is_script = matches!(meter(lua).phase, Phase::Script);
                return Some((
                    if is_script { "user_script" } else { "user_function" }.into(),
                    line,
                ));
            }
            let line = frame.current_line().filter(|&line| line > 0)?;
            let name = source.short_src.filter(|name| name != "[library]")?;
            Some((name.into_owned(), line))
        })?;
        if position.is_some() {
            return position.filter(|&(_, line)| line > 0);
        }
    }
    None
}

/// `chunk:line: ` for the function at this level of the stack, or nothing if that is unknown. Where
/// a tail call has removed that function, `follows_tail_call` selects the script's position.
pub(in crate::kv::scripting::lua) fn prefix(
    lua: &Lua,
    level: usize,
    follows_tail_call: bool,
) -> String {
    let found = lua.inspect_stack(level, |frame| {
        let source = frame.source();
        if source.what == "tail" && follows_tail_call {
            return position(lua);
        }
        Some((source.short_src?.into_owned(), frame.current_line().filter(|&line| line > 0)?))
    });
    found.flatten().map_or(String::new(), |(chunk, line)| format!("{chunk}:{line}: "))
}

/// An error that the script sees as a string that starts with its position.
pub(in crate::kv::scripting::lua) fn fail(lua: &Lua, message: &str) -> Error {
    match position(lua) {
        Some((name, line)) => Error::runtime(format!("{name}:{line}: {message}")),
        None => Error::runtime(message),
    }
}
