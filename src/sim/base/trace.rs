//! The trace: one line for each event of a run.

use std::io::{self, Write};

use super::Micros;

/// Records events from a given step on. Nothing is formatted before that step, so a passing run
/// pays nothing. A failing seed is run again with the trace on.
#[derive(Clone, Debug)]
pub struct Trace {
    /// The first step to record.
    from: u64,
    /// Print each line instead of keeping it.
    print: bool,
    lines: Vec<String>,
}

impl Trace {
    /// Records nothing.
    pub fn off() -> Trace {
        Trace { from: u64::MAX, print: false, lines: Vec::new() }
    }

    /// Keeps the lines from `step` on; see [`Trace::lines`].
    pub fn from(step: u64) -> Trace {
        Trace { from: step, print: false, lines: Vec::new() }
    }

    /// Prints the lines from `step` on to stdout as they occur.
    pub fn printed(step: u64) -> Trace {
        Trace { from: step, print: true, lines: Vec::new() }
    }

    /// Whether events of this step are recorded.
    pub fn is_on(&self, step: u64) -> bool {
        step >= self.from
    }

    pub(crate) fn is_ever_on(&self) -> bool {
        self.from < u64::MAX
    }

    /// Adds a line.
    pub fn record(&mut self, now: Micros, step: u64, line: String) {
        let line = format!("{:>12.6} {step:>7}  {line}", now as f64 / 1e6);
        if self.print {
            // `println!` panics on a closed pipe, which would be reported as a failed assertion.
            let _ = writeln!(io::stdout(), "{line}");
        } else {
            self.lines.push(line);
        }
    }

    /// The lines that were kept.
    pub fn lines(&self) -> &[String] {
        &self.lines
    }
}
