//! A non-blocking logger: the calling thread formats a line and the `logger` thread writes it.
//!
//! A blocked stderr must not stop the server (S69). The queue is bounded, a line that does not fit
//! is dropped and counted, and the count is reported once the queue drains. Until the thread has
//! started, lines are written directly.
//!
//! The format is `time level n1 T7 L target message`, with the server id, the term and the role
//! letter, or a JSON object with the same fields. Those three come from [`set_context`], because
//! the thread that logs may not know them and must not take the server's mutex to find out.

use std::env;
use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread::{self, ThreadId};
use std::time::{Duration, Instant, SystemTime};

use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, bounded};
use log::{Level, LevelFilter};

use super::format::Line;
use crate::config::limits::{LOG_DROPPED_REPORT_MS, LOG_LINES_MAX};
use crate::config::times;

/// How often an idle `logger` thread checks for dropped lines.
const DROPPED_REPORT: Duration = Duration::from_millis(LOG_DROPPED_REPORT_MS);

/// This server's id.
static SERVER: AtomicU64 = AtomicU64::new(0);
/// The term and, in the low byte, the role letter. One atomic, so that they change together.
static TERM_AND_ROLE: AtomicU64 = AtomicU64::new(b'-' as u64);
/// Whether lines are JSON objects.
static IS_JSON: AtomicBool = AtomicBool::new(false);

/// Sets the server id, term and role letter shown in every subsequent line.
pub fn set_context(server: u32, term: u64, role: u8) {
    SERVER.store(u64::from(server), Ordering::Relaxed);
    TERM_AND_ROLE.store(term << 8 | u64::from(role), Ordering::Relaxed);
}

/// A handle to the installed logger, for running its thread and for flushing.
#[derive(Clone, Debug)]
pub struct Logger {
    sender: Sender<Item>,
    receiver: Receiver<Item>,
    state: Arc<State>,
}

/// State shared by both ends of the queue.
#[derive(Debug, Default)]
struct State {
    /// Whether the `logger` thread has started. Never cleared.
    running: AtomicBool,
    /// Lines dropped and not reported yet.
    dropped: AtomicU64,
    /// If set, the lines of all other threads are discarded.
    only_thread: OnceLock<ThreadId>,
}

#[derive(Debug)]
enum Item {
    /// A line, including its newline.
    Line(Vec<u8>),
    /// Requests a notification once all earlier lines are written.
    Flush(Sender<()>),
}

/// Makes every later line a JSON object, also that of a panic before the server has a hook of its
/// own.
pub fn use_json() {
    IS_JSON.store(true, Ordering::Relaxed);
    std::panic::set_hook(Box::new(|panic| print(Level::Error, &panic.to_string())));
}

/// Whether [`use_json`] has been called.
pub fn is_json() -> bool {
    IS_JSON.load(Ordering::Relaxed)
}

/// Writes a message directly to stderr, whatever `RUST_LOG` says: as it is, or as a JSON object.
/// This blocks if stderr does, so it is not for a server that is serving.
pub fn print(level: Level, message: &str) {
    // There is nowhere to report a failure of stderr.
    let _ = io::stderr().write_all(notice(level, message).as_bytes());
}

/// A line that does not come from the `log` macros.
fn notice(level: Level, message: &str) -> String {
    if is_json() { format_line(level, "raft_server", message) } else { format!("{message}\n") }
}

fn format_line(level: Level, target: &str, message: &str) -> String {
    let server = SERVER.load(Ordering::Relaxed);
    let state = TERM_AND_ROLE.load(Ordering::Relaxed);
    let time = times::format_millis(SystemTime::now());
    let line = Line { time, level, server, term: state >> 8, role: state as u8, target, message };
    (if is_json() { line.to_json() } else { line.to_text() }) + "\n"
}

/// Installs the global logger. `RUST_LOG` has env_logger's syntax and defaults to `info`, also when
/// it is empty, as after `RUST_LOG=${RUST_LOG}` in a script.
pub fn install() -> Result<Logger, log::SetLoggerError> {
    let logger = Logger::new(LOG_LINES_MAX);
    let filter = env::var("RUST_LOG").unwrap_or_default();
    let filter = if filter.trim().is_empty() { "info" } else { &filter };
    env_logger::Builder::new()
        .parse_filters(&without_invalid_directives(filter))
        .target(env_logger::Target::Pipe(Box::new(logger.queue())))
        .format(|out, record| {
            let line = format_line(record.level(), record.target(), &record.args().to_string());
            out.write_all(line.as_bytes())
        })
        .try_init()?;
    // env_logger takes a misspelled level for a module name, which silences everything else.
    let is_deliberate = filter.contains("raft_server") || filter.eq_ignore_ascii_case("off");
    if !is_deliberate && !log::log_enabled!(target: "raft_server", Level::Error) {
        let message = format!(
            "RUST_LOG={filter} hides all that this program logs; its levels are error, warn, info, \
             debug, trace and off"
        );
        print(Level::Warn, &message);
    }
    Ok(logger)
}

/// Reports and removes what env_logger would reject. Its own report would not be JSON.
fn without_invalid_directives(filter: &str) -> String {
    let (directives, pattern) = filter.split_at(filter.find('/').unwrap_or(filter.len()));
    let is_level = |level: &str| level.is_empty() || level.parse::<LevelFilter>().is_ok();
    let is_valid = |it: &&str| it.split_once('=').is_none_or(|(_, level)| is_level(level.trim()));
    let (valid, mut invalid): (Vec<_>, Vec<_>) = directives.split(',').partition(is_valid);
    let mut kept = valid.join(",");
    if pattern.matches('/').count() > 1 {
        invalid.push(pattern);
    } else {
        kept += pattern;
    }
    for part in invalid {
        print(Level::Warn, &format!("RUST_LOG: ignoring {part:?}, which is invalid"));
    }
    kept
}

impl Logger {
    /// The body of the `logger` thread. Runs until the process exits.
    pub fn run(&self) {
        self.write_to(&mut io::stderr());
    }

    /// Whether the `logger` thread has started. From then on, logging never blocks on stderr.
    pub fn is_running(&self) -> bool {
        self.state.running.load(Ordering::Acquire)
    }

    /// Discards what other threads log from here on, so that this thread writes the last line.
    pub fn silence_other_threads(&self) {
        self.state.only_thread.get_or_init(|| thread::current().id());
    }

    /// Waits until all earlier lines are written, or until `limit` has passed.
    pub fn flush(&self, limit: Duration) {
        if !self.is_running() {
            return; // lines are written directly
        }
        let deadline = Instant::now() + limit;
        let (done, written) = bounded(1);
        if self.sender.send_deadline(Item::Flush(done), deadline).is_ok() {
            let _best_effort = written.recv_deadline(deadline);
        }
    }

    fn new(lines_max: usize) -> Logger {
        let (sender, receiver) = bounded(lines_max);
        Logger { sender, receiver, state: Arc::default() }
    }

    fn queue(&self) -> Queue {
        Queue { sender: self.sender.clone(), state: self.state.clone() }
    }

    fn write_to(&self, sink: &mut impl Write) {
        self.state.running.store(true, Ordering::Release);
        loop {
            // Write errors are ignored: there is nowhere to report them.
            match self.receiver.recv_timeout(DROPPED_REPORT) {
                Ok(Item::Line(line)) => drop(sink.write_all(&line)),
                Ok(Item::Flush(done)) => drop(done.try_send(())),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
            // Wait for the queue to drain, so that a flood produces one report instead of many.
            if self.receiver.len() <= self.receiver.capacity().unwrap_or(usize::MAX) / 2 {
                self.report_dropped(sink);
            }
        }
    }

    fn report_dropped(&self, sink: &mut impl Write) {
        let count = self.state.dropped.swap(0, Ordering::Relaxed);
        if count > 0 {
            let message =
                format!("{count} log lines were dropped: stderr was not read fast enough");
            drop(sink.write_all(notice(Level::Warn, &message).as_bytes()));
        }
    }
}

/// The sending end of the queue. env_logger writes one line per call.
struct Queue {
    sender: Sender<Item>,
    state: Arc<State>,
}

impl Write for Queue {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        if self.state.only_thread.get().is_some_and(|only| *only != thread::current().id()) {
            return Ok(line.len());
        }
        if !self.state.running.load(Ordering::Acquire) {
            io::stderr().write_all(line)?;
        } else if self.sender.try_send(Item::Line(line.to_vec())).is_err() {
            self.state.dropped.fetch_add(1, Ordering::Relaxed);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests;
