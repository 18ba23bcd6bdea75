//! Runs Lua 5.1 scripts so that every server gets the same result.
//!
//! This module knows nothing of the store: a script reaches it through a [`Host`].

mod host;
mod libraries;
mod meter;

pub(crate) use host::{Host, Limit, Reply, Resp};

/// The SHA-1 of a script's text.
pub(crate) type Digest = [u8; 20];

/// One call of a script.
pub(crate) struct Invocation<'a> {
    /// Identifies `text` in the cache of compiled scripts.
    pub(crate) digest: &'a Digest,
    pub(crate) text: &'a [u8],
    pub(crate) keys: &'a [&'a [u8]],
    pub(crate) arguments: &'a [&'a [u8]],
    /// For `math.random`.
    pub(crate) seed: u64,
}

/// What compiling a script costs.
pub(crate) fn compile_steps(text: &[u8]) -> u64 {
    20 * text.len() as u64
}

/// Compiles a script without running it. The error is worded as in Redis, with its code.
pub(crate) fn check(_digest: &Digest, text: &[u8]) -> Result<(), Vec<u8>> {
    let compiled = mlua::Lua::new().load(text).into_function();
    compiled.map(drop).map_err(|error| format!("ERR Error compiling script: {error}").into())
}

/// Runs a script, and subtracts its work from `steps_left`. An error in the script is a
/// [`Reply::Error`]. After a [`Limit`], the caller must undo what the script has written.
pub(crate) fn run(
    _invocation: &Invocation<'_>,
    _steps_left: &mut u64,
    _host: &mut dyn Host,
) -> Result<Reply, Limit> {
    Err(Limit::Steps)
}
