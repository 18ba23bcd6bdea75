//! Standard output, and the request to stop.
//!
//! One thread prints everything, so that a reader that has stalled holds up neither a server's log
//! nor Ctrl-C.

use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use crossbeam_channel::{Sender, bounded};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};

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
        for signal in [SIGINT, SIGTERM, SIGHUP] {
            signal_hook::flag::register(signal, Arc::clone(&must_stop))?;
        }
        let (queue, outputs) = bounded(QUEUE_LINES_MAX);
        let is_closed = Arc::clone(&must_stop);
        thread::Builder::new().name("console".to_owned()).spawn(move || {
            for output in outputs {
                match output {
                    Output::Line(line) => {
                        let result = writeln!(io::stdout(), "{line}");
                        is_closed.fetch_or(result.is_err(), Ordering::Relaxed);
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

    /// Whether a signal has arrived, or the reader has left (`| head`).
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
