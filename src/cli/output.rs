//! Printing without `println!`, which panics when the reader has closed the pipe.

use std::io::{self, Write};

use serde::Serialize;

/// Prints a command's result to stdout.
pub fn print_lines(lines: &[String]) -> io::Result<()> {
    let mut stdout = io::stdout().lock();
    for line in lines {
        writeln!(stdout, "{line}")?;
    }
    stdout.flush()
}

/// Confirms a completed action on stdout. A write error must not make the action look failed.
pub fn confirm(line: &str) {
    let _ = writeln!(io::stdout(), "{line}");
}

/// Prints progress or a warning to stderr. A write error must not stop the command.
pub fn note(line: &str) {
    let _ = writeln!(io::stderr(), "{line}");
}

/// Writes `value` as one line of JSON.
pub fn write_json(value: &impl Serialize, output: &mut impl Write) -> io::Result<()> {
    let text = serde_json::to_string(value).expect("the value serializes to JSON");
    writeln!(output, "{text}")
}
