//! Catches errors, for `pcall` and at the end of a script.

use mlua::{Error, Lua, Result, Value};

use super::libraries::arguments::as_number;
use super::libraries::error_value;
use super::{Conversions, base, meter};

/// The least cost of raising and catching an error.
const ERROR_STEPS: u64 = 200;

/// The cost of a new interpreter, and of compiling scripts again.
const REPLACEMENT_STEPS: u64 = 2_000_000;

/// To name the functions in a traceback, `mlua` reads their code, for up to 22 frames.
const TRACEBACK_STEPS_PER_INSTRUCTION: u64 = 8;

/// `mlua` also counts the stack frames. Each pair is a depth, and the steps that reaching it adds.
const TRACEBACK_STEPS_BY_DEPTH: [(usize, u64); 2] = [(100, 5_000), (1_000, 100_000)];

/// A traceback has at most this many lines, unless a name contains a line end.
const TRACEBACK_LINES_MAX: usize = 24;

/// Returns whether the script may continue, and the error value that it may see. As in Redis,
/// `pcall` returns the text of a table `{err = text}`.
pub(super) fn caught(lua: &Lua, (error, wants_text): (Value, bool)) -> Result<(bool, Value)> {
    let visible = visible(lua, error).and_then(|value| match &value {
        Value::Table(table) if wants_text => {
            let text: Value = table.raw_get("err")?;
            Ok(if text.is_string() { text } else { value })
        }
        _ => Ok(value),
    });
    // An error from here would get a traceback at each level of nested calls of `pcall`.
    if meter::meter(lua).halt.is_some() {
        return Ok((false, Value::Nil));
    }
    Ok((true, visible?))
}

/// Charges for an error, and removes what differs between servers.
fn visible(lua: &Lua, error: Value) -> Result<Value> {
    if let Value::Error(error) = &error {
        note_failure(lua, error);
        meter::allocate(lua, traceback_bytes(error))?;
    }
    meter::charge_light(lua, steps(lua, error.is_error()))?;
    let value = error_value(lua, without_sign_of_nan(lua, error)?)?;
    if let Value::String(text) = &value {
        meter::count_string(lua, text)?;
        note_overflow(lua, &text.as_bytes())?;
    }
    Ok(value)
}

/// The garbage that `mlua` leaves when it builds a traceback, which it copies for each further
/// line. A line holds the name of a function, and that can be as long as a script.
fn traceback_bytes(error: &Error) -> usize {
    let Error::CallbackError { traceback, .. } = error else { return 0 };
    traceback.len() * traceback.lines().take(TRACEBACK_LINES_MAX).count()
}

/// Lua's own `error` prints a number with the C library, where the sign of a NaN depends on the
/// processor. The sign must not change the steps either, so this comes before the charge.
fn without_sign_of_nan(lua: &Lua, error: Value) -> Result<Value> {
    let (Value::String(text), Conversions::Libc) = (&error, Conversions::of(lua)) else {
        return Ok(error);
    };
    match text.as_bytes().strip_suffix(b"-nan") {
        Some(start @ ([] | [.., b':', b' '])) => {
            lua.create_string([start, b"nan"].concat()).map(Value::String)
        }
        _ => Ok(error),
    }
}

/// After a stack overflow, Lua allows 20,000 nested calls in place of 16,384. The next script must
/// not find that, so the interpreter is replaced.
pub(super) fn note_overflow(lua: &Lua, message: &[u8]) -> Result<()> {
    let is_overflow = message.ends_with(b"stack overflow") || message == b"error in error handling";
    if is_overflow && !std::mem::replace(&mut meter::meter(lua).is_tainted, true) {
        meter::charge(lua, REPLACEMENT_STEPS)?;
    }
    Ok(())
}

/// `mlua` can run out of references, and how many are left depends on earlier scripts. A new
/// interpreter has the most, so only its failure counts.
pub(super) fn note_failure(lua: &Lua, error: &Error) {
    match error {
        Error::CallbackError { cause, .. } | Error::BadArgument { cause, .. } => {
            note_failure(lua, cause)
        }
        Error::StackError => meter::retry_if_reused(lua),
        _ => {}
    }
}

fn steps(lua: &Lua, has_traceback: bool) -> u64 {
    let meter = meter::meter(lua);
    // Lua reads the failing function to name a variable, and may have read a string as a number.
    let code_len = meter.code_len_max as u64;
    let mut steps = ERROR_STEPS + code_len + 2 * meter.numeral_len_max() as u64;
    if has_traceback {
        steps += code_len * TRACEBACK_STEPS_PER_INSTRUCTION;
        for (depth, more) in TRACEBACK_STEPS_BY_DEPTH {
            steps += lua.inspect_stack(depth, |_| more).unwrap_or(0);
        }
    }
    steps
}

/// The message handler of a script. It runs before the stack is unwound.
pub(super) fn note_position(lua: &Lua, error: Value) -> Result<Value> {
    let position = meter::position(lua);
    meter::meter(lua).error_position = position;
    Ok(error)
}

/// The reply to a script that has ended with `error`, worded as in Redis. `script` is its digest,
/// or the name of a function.
pub(super) fn reply(lua: &Lua, script: &str, error: Value) -> Result<Vec<u8>> {
    let mut reply = text(lua, error)?;
    if let Some((name, line)) = meter::meter(lua).error_position.take() {
        reply.extend_from_slice(format!(" script: {script}, on @{name}:{line}.").as_bytes());
    }
    Ok(reply)
}

/// The code and the message of an error.
pub(super) fn text(lua: &Lua, error: Value) -> Result<Vec<u8>> {
    let (code, text) = match visible(lua, error)? {
        Value::Table(table) => match table.raw_get::<Value>("err")? {
            text if text.is_string() || as_number(&text).is_some() => ("", text),
            _ => ("ERR unknown error", Value::String(lua.create_string("")?)),
        },
        other => ("ERR ", other),
    };
    let mut reply = code.as_bytes().to_vec();
    if let Value::String(text) = base::text(lua, &text)? {
        reply.extend_from_slice(&text.as_bytes());
    }
    Ok(reply)
}
