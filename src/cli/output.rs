//! Printing without `println!`, which panics when the reader has closed the pipe.

use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, Ordering};

use crate::node::logging::logger;
use serde::Serialize;

static IS_READER_REQUIRED: AtomicBool = AtomicBool::new(false);

/// Makes a closed pipe an error. A command that is given `-` is one stage of a pipeline, whose next
/// stage needs all of the output.
pub fn require_reader() {
    IS_READER_REQUIRED.store(true, Ordering::Relaxed);
}

/// Standard output. Once the reader has left (`| head`), the rest is discarded, so that the command
/// runs to its end and its exit code still gives its result.
#[derive(Default)]
pub struct Stdout {
    is_closed: bool,
}

impl Stdout {
    fn attempt(&mut self, write: impl FnOnce(io::Stdout) -> io::Result<()>) -> io::Result<()> {
        if self.is_closed {
            return Ok(());
        }
        match write(io::stdout()) {
            Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(error),
            Err(error) if IS_READER_REQUIRED.load(Ordering::Relaxed) => {
                Err(io::Error::other(error))
            }
            result => {
                self.is_closed = result.is_err();
                Ok(())
            }
        }
    }
}

impl Write for Stdout {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.attempt(|mut stdout| stdout.write_all(bytes)).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.attempt(|mut stdout| stdout.flush())
    }
}

/// Prints a command's result to stdout.
pub fn print_lines(lines: &[String]) -> io::Result<()> {
    let mut stdout = Stdout::default();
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
    logger::print(log::Level::Info, line);
}

pub fn warn(text: &str) {
    note(&format!("raft-server: warning: {text}"));
}

/// Writes `value` as one line of JSON.
pub fn write_json(value: &impl Serialize, output: &mut impl Write) -> io::Result<()> {
    let text = serde_json::to_string(value).expect("the value serializes to JSON");
    writeln!(output, "{text}")
}

/// The shortest text that parses as the same score of a sorted set.
pub fn score_text(score: f64) -> String {
    format!("{score:?}").trim_end_matches(".0").to_owned()
}
