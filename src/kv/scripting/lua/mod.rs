//! Runs Lua 5.1 scripts so that every server gets the same result, within a bounded time.
//!
//! A script is part of a log entry, and each server executes it when it applies the entry, now or
//! in a replay years later. State machine replication (§2 of the Raft paper) requires that they all
//! compute the same, so even a script that is *stopped* must be stopped at the same point. Lua by
//! itself promises neither:
//!
//! | what could differ between servers | remedy | where |
//! |---|---|---|
//! | how far a script gets in a second | count steps, not time | `meter` |
//! | one instruction can take hours | guards charge it by its operands | `compiler`, `guards` |
//! | so can a function written in C | metered libraries in Rust | `libraries` |
//! | addresses, in `tostring` | objects are numbered | `base` |
//! | addresses, in the order of `next` | objects cannot be keys | `meter::tables` |
//! | when garbage is collected | only at computed points; no weak tables | `meter` |
//! | what earlier scripts have left | all shared tables are read-only | `globals` |
//! | what earlier calls have left in a library | it is restored | `meter::library` |
//! | the C library's `sin`, `pow`, `rand` and NaN | `libm`, and a seed from the entry | `math` |
//! | its `strtod` and `sprintf` | numbers are read and printed in Rust | `conversions` |
//!
//! Creating an interpreter takes far longer than a short script, so each thread keeps one, with the
//! scripts that it has compiled. Two limits in it depend on that history: the memory in use, and
//! the number of references that `mlua` has left. A script that comes near either is undone and run
//! again in a new interpreter, whose verdict is the same everywhere. A script that stays clear of
//! them would have done so there too. A long script moves early, so that little work is repeated.
//!
//! Every charge, limit and message here decides outcomes, and so do the versions of Lua, `mlua` and
//! `libm`. Changing one needs a new cluster version.
//!
//! This module knows nothing of the store: a script reaches it through a [`Host`].

mod base;
mod c_library;
mod compiler;
mod conversions;
mod errors;
mod globals;
mod guards;
mod host;
mod interpreter;
mod libraries;
mod math;
mod meter;
mod registration;
#[cfg(test)]
pub(crate) mod tests;

use std::cell::Cell;

use crate::config::limits::COMPILED_BYTES_MAX;
use crate::kv::bytes::Bytes;
use crate::kv::library::Library;
pub(crate) use conversions::Conversions;
pub(crate) use host::{Host, Limit, Remainder, Resp, RespValue};
use interpreter::Interpreter;
pub(crate) use interpreter::LoadOutcome;
use meter::Halt;
pub(crate) use meter::{STEPS_PER_MS, light_steps};

thread_local! {
    /// Only a cache: no result depends on whether it exists, or on what it has run.
    static INTERPRETER: Cell<Option<Interpreter>> = const { Cell::new(None) };
    /// The memory for the compiled scripts in it. A full cache is emptied.
    static CACHE_BYTES_MAX: Cell<usize> = const { Cell::new(COMPILED_BYTES_MAX) };
}

/// Limits the compiled scripts that this thread keeps.
pub(crate) fn limit_script_cache(bytes_max: usize) {
    CACHE_BYTES_MAX.set(bytes_max);
    if script_cache_bytes() > bytes_max {
        INTERPRETER.take();
    }
}

/// The memory of the compiled scripts that this thread keeps.
pub(crate) fn script_cache_bytes() -> usize {
    let interpreter = INTERPRETER.take();
    let bytes = interpreter.as_ref().map_or(0, Interpreter::cache_bytes);
    INTERPRETER.set(interpreter);
    bytes
}

/// The SHA-1 of a script's text.
pub(crate) type Digest = [u8; 20];

/// The code that a call runs.
#[derive(Clone, Copy)]
pub(crate) enum Program<'a> {
    /// `digest` identifies `text` in the cache of compiled scripts.
    Script {
        digest: &'a Digest,
        text: &'a [u8],
    },
    Function {
        library: &'a Library,
        position: usize,
        reset: Reset,
    },
}

/// How a library gets its original state back after a call has changed it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Reset {
    /// It is loaded again.
    #[default]
    Reload,
    /// The old values are put back, if that is possible.
    Undo,
}

/// One call of a script or a function.
pub(crate) struct Invocation<'a> {
    pub(crate) program: Program<'a>,
    pub(crate) keys: &'a [&'a [u8]],
    pub(crate) arguments: &'a [&'a [u8]],
    /// For `math.random`.
    pub(crate) seed: u64,
    pub(crate) conversions: Conversions,
    /// The memory of the whole entry. `None` selects the charges and limits of cluster version 6.
    pub(crate) entry_bytes: Option<usize>,
    /// Colliding strings cost more once they exceed the processor's cache.
    pub(crate) charges_cache_misses: bool,
}

/// The steps to charge before [`check`]. [`run`] charges a fixed share of them, because whether it
/// compiles depends on the cache.
pub(crate) fn compile_steps(text: &[u8]) -> u64 {
    compiler::compile_steps(text)
}

/// An upper bound on the memory of compiling a text of this length, which takes these steps.
pub(crate) fn compile_bytes(text_len: usize, steps: u64) -> usize {
    compiler::compile_bytes(text_len, steps)
}

/// The conversions decide how scripts are compiled, so an interpreter serves only one kind.
fn take_interpreter(conversions: Conversions) -> Interpreter {
    let cached = INTERPRETER.take().filter(|it| it.conversions() == conversions);
    cached.unwrap_or_else(|| Interpreter::new(conversions))
}

/// Compiles a script without running it. The error is worded as in Redis, with its code.
pub(crate) fn check(digest: &Digest, text: &[u8], conversions: Conversions) -> Result<(), Vec<u8>> {
    let mut interpreter = take_interpreter(conversions);
    let result = interpreter.load(digest, text).map(drop);
    INTERPRETER.set(interpreter.into_reusable());
    result
}

/// Compiles a function library, and runs its top level.
pub(crate) fn load_library(
    name: &Bytes,
    text: &Bytes,
    conversions: Conversions,
    reset: Reset,
) -> LoadOutcome {
    let attempt = |mut interpreter: Interpreter, is_new| {
        let outcome = interpreter.load_library(name, text, reset, is_new);
        INTERPRETER.set(interpreter.into_reusable());
        outcome
    };
    attempt(take_interpreter(conversions), false)
        .or_else(|_| attempt(Interpreter::new(conversions), true))
        .expect("a new interpreter needs no retry")
}

/// Runs a script, and subtracts its work from `steps_left`. An error in the script is a
/// [`RespValue::Error`]. After a [`Limit`], the caller must undo what the script has written.
pub(crate) fn run(
    invocation: &Invocation<'_>,
    steps_left: &mut u64,
    host: &mut dyn Host,
) -> Result<RespValue, Limit> {
    let mut interpreter = take_interpreter(invocation.conversions);
    let mut result = interpreter.run(invocation, steps_left, host, false);
    INTERPRETER.set(interpreter.into_reusable());
    if result == Err(Halt::Retry) {
        host.restart();
        let mut interpreter = Interpreter::new(invocation.conversions);
        result = interpreter.run(invocation, steps_left, host, true);
        INTERPRETER.set(interpreter.into_reusable());
    }
    result.map_err(|halt| match halt {
        Halt::Limit(limit) => limit,
        Halt::Retry => Limit::Memory,
    })
}
