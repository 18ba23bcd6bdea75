//! The sandbox keeps Lua's meaning, gives one result after any history, and stops in time.

mod c_library;
mod charges;
mod conversions;
mod determinism;
mod functions;
mod language;
mod limits;
mod ordinary;
pub(crate) mod random;

use super::{Conversions, Host, INTERPRETER, Invocation, Limit, Program, Resp, RespValue};
use crate::config::limits::SCRIPT_STEPS_MAX;
use crate::kv::bytes::Bytes;

/// The memory of an entry, unless a test sets another.
pub(super) const ENTRY_BYTES: usize = 384 << 20;

/// Answers `FAIL` with an error, and any other command with the number of commands so far.
#[derive(Default)]
struct Counter {
    calls: i64,
    restarts: u32,
    is_version_6: bool,
    /// Only the conversions are those of version 7.
    has_old_charges: bool,
    charges_cache_misses: bool,
    entry_bytes: Option<usize>,
}

impl Host for Counter {
    fn call(&mut self, words: &[Bytes], _: Resp) -> Result<RespValue, Limit> {
        self.calls += 1;
        Ok(if *words[0] == *b"FAIL" {
            RespValue::Error("NO luck".into())
        } else {
            RespValue::Integer(self.calls)
        })
    }

    fn is_permitted(&self, _: &[Bytes]) -> Result<bool, Vec<u8>> {
        Ok(true)
    }

    fn log(&mut self, _: u8, _: &[u8]) {}

    fn restart(&mut self) {
        self.calls = 0;
        self.restarts += 1;
    }
}

impl Counter {
    /// Returns the result as text, and the steps used. All scripts have the same digest.
    fn run(&mut self, steps: u64, seed: u64, text: &str) -> (String, u64) {
        let digest = &[0xab; 20];
        let text = text.as_bytes();
        let mut steps_left = steps;
        let conversions = if self.is_version_6 { Conversions::Libc } else { Conversions::Portable };
        let has_budget = !self.is_version_6 && !self.has_old_charges;
        let entry_bytes = has_budget.then_some(self.entry_bytes.unwrap_or(ENTRY_BYTES));
        let invocation = Invocation {
            program: Program::Script { digest, text },
            keys: &[b"key"],
            arguments: &[b"7"],
            seed,
            conversions,
            entry_bytes,
            charges_cache_misses: self.charges_cache_misses,
        };
        let result = super::run(&invocation, &mut steps_left, self);
        (result.map_or_else(|limit| format!("{limit:?}"), |it| render(&it)), steps - steps_left)
    }
}

fn render(reply: &RespValue) -> String {
    match reply {
        RespValue::Bulk(text) => String::from_utf8_lossy(text).into_owned(),
        RespValue::Error(text) => String::from_utf8_lossy(text).into_owned(),
        RespValue::Integer(integer) => integer.to_string(),
        RespValue::Array(items) => items.iter().map(render).collect::<Vec<_>>().join(" "),
        other => format!("{other:?}"),
    }
}

/// The result of a script and its steps.
pub(crate) fn measure(text: &str) -> (String, u64) {
    Counter::default().run(SCRIPT_STEPS_MAX, 0, text)
}

fn measure_at_version_6(text: &str) -> (String, u64) {
    Counter { is_version_6: true, ..Counter::default() }.run(SCRIPT_STEPS_MAX, 0, text)
}

fn run(text: &str) -> String {
    measure(text).0
}

/// Makes the next script the first of its interpreter.
pub(crate) fn forget_history() {
    INTERPRETER.take();
}

/// Runs lines of the form `script => part of its result`.
#[track_caller]
fn check(lines: &str) {
    let mut differences = String::new();
    for line in lines.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let (script, expected) = line.split_once(" => ").expect("an expected result");
        let actual = run(script);
        if !actual.contains(expected) {
            differences += &format!("\n{line}\n    got {actual}");
        }
    }
    assert!(differences.is_empty(), "{differences}");
}
