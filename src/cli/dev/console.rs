//! Standard output, and the request to stop.
//!
//! One thread prints everything, so that a reader that has stalled holds up neither a server's log
//! nor Ctrl-C.

use std::io::{self, ErrorKind, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use crossbeam_channel::{Sender, bounded};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};

use crate::cli::signals::is_ignored;

/// Lines that wait for the reader. Further ones are dropped, and found only in the log files.
const QUEUE_LINES_MAX: usize = 10_000;

/// How long the last lines may take.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

enum Output {
    Line(String),
    /// Answered when all earlier lines have been written.
    Flush(Sender<()>),
}

#[derive(Clone)]
pub struct Console {
    queue: Sender<Output>,
    must_stop: Arc<AtomicBool>,
}

impl Console {
    pub fn start() -> io::Result<Console> {
        let must_stop = Arc::new(AtomicBool::new(false));
        let outlives_reader = is_ignored(SIGHUP);
        for signal in [SIGINT, SIGTERM].into_iter().chain((!outlives_reader).then_some(SIGHUP)) {
            signal_hook::flag::register(signal, Arc::clone(&must_stop))?;
        }
        let (queue, outputs) = bounded(QUEUE_LINES_MAX);
        let is_closed = Arc::clone(&must_stop);
        thread::Builder::new().name("console".to_owned()).spawn(move || {
            for output in outputs {
                match output {
                    Output::Line(line) => {
                        // A closed terminal gives another error. The shell then sends SIGHUP,
                        // unless the user has kept the cluster with `disown`.
                        let result = writeln!(io::stdout(), "{line}");
                        let has_left = result.is_err_and(|it| it.kind() == ErrorKind::BrokenPipe);
                        is_closed.fetch_or(has_left && !outlives_reader, Ordering::Relaxed);
                    }
                    Output::Flush(done) => drop(done),
                }
            }
        })?;
        Ok(Console { queue, must_stop })
    }

    pub fn say(&self, line: impl Into<String>) {
        let _queue_is_full = self.queue.try_send(Output::Line(line.into()));
    }

    /// Whether a signal has arrived, or the reader of a pipe has left (`| head`) without `nohup`.
    pub fn must_stop(&self) -> bool {
        self.must_stop.load(Ordering::Relaxed)
    }

    pub fn finish(self) {
        let (done, is_done) = bounded(0);
        if self.queue.try_send(Output::Flush(done)).is_ok() {
            let _disconnected_or_late = is_done.recv_timeout(FLUSH_TIMEOUT);
        }
    }
}
