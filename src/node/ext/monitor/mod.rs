//! MONITOR: shows each request to the clients that have asked for that.
//!
//! A connection must not lock another one. So it puts the line for each request into the queue of
//! every monitor, and that monitor's own thread passes the line on. Nobody waits for a monitor.
//!
//! 1. [`commands::begin`] adds a [`MonitorQueue`] to the [`Monitors`], and starts the thread.
//! 2. Each connection has a [`Monitoring`](connection::Monitoring). While the server has a monitor,
//!    the connection parses through its `next_request`, which calls [`Monitors::publish`].
//! 3. The thread takes the lines from its queue, and `push_lines` adds them to the monitor's
//!    replies. A monitor that reads too slowly, or has lost its right, is disconnected.
//! 4. After RESET or the end of the connection, the thread ends and removes the queue.

pub(crate) mod commands;
pub(crate) mod connection;

use std::fmt::Write;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use crate::config::limits::{MONITOR_ARGUMENTS_MAX, MONITOR_REQUEST_BYTES_MAX, MONITORS_MAX};
use crate::config::memory::Pool;
use crate::kv::bytes::Bytes;
use crate::kv::database::Database;
use crate::locks::{Mutex, RwLock};
use crate::node::context::Setup;
use crate::node::notifier::Notifier;
use crate::node::services::memory::shares::PoolLimit;
use crate::node::services::stats::slow_log;

/// How much of an argument is shown once the earlier ones have used up the limit.
const LATE_ARGUMENT_BYTES_MAX: usize = 128;

pub fn start(setup: &Setup) -> Arc<Monitors> {
    Arc::new(Monitors { queues: RwLock::default(), limit: setup.limit(Pool::Monitors) })
}

/// The monitors of one server. Its locks are taken after a connection's, never before.
#[derive(Default)]
pub struct Monitors {
    pub queues: RwLock<Vec<Arc<MonitorQueue>>>,
    /// A monitor that falls this far behind is disconnected.
    limit: PoolLimit,
}

/// The lines that one monitor has yet to take.
pub struct MonitorQueue {
    /// The lines and their size; `None` once a line has been dropped.
    pending: Mutex<Option<(Vec<Bytes>, usize)>>,
    notifier: Notifier,
}

impl Monitors {
    /// A queue that gets every later line; `None` if there are too many.
    pub fn add(&self, notifier: Notifier) -> Option<Arc<MonitorQueue>> {
        let mut queues = self.queues.write();
        (queues.len() < MONITORS_MAX).then(|| {
            let queue =
                Arc::new(MonitorQueue { pending: Mutex::new(Some((Vec::new(), 0))), notifier });
            queues.push(Arc::clone(&queue));
            queue
        })
    }

    /// Shows a request to every monitor. `arguments` come from [`excerpt`].
    pub(super) fn publish(&self, database: Database, address: &str, arguments: &[Bytes]) {
        let time = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let seconds = time.as_secs();
        let micros = time.subsec_micros();
        let mut line = format!("{seconds}.{micros:06} [{} {address}]", database.number());
        arguments.iter().for_each(|argument| append_quoted(argument, &mut line));
        let line = Bytes::from(line);
        self.queues.read().iter().for_each(|queue| queue.push(&line, &self.limit));
    }

    /// The queues share their lines, so the longest has them all.
    pub fn bytes(&self) -> usize {
        let bytes = |queue: &Arc<MonitorQueue>| queue.pending.lock().as_ref().map(|it| it.1);
        self.queues.read().iter().filter_map(bytes).max().unwrap_or(0)
    }
}

impl MonitorQueue {
    fn push(&self, line: &Bytes, limit: &PoolLimit) {
        let mut pending = self.pending.lock();
        match &mut *pending {
            Some((lines, bytes)) if limit.allows(*bytes) => {
                lines.push(line.clone());
                *bytes += size_of::<Bytes>() + line.len();
            }
            _ => *pending = None,
        }
        drop(pending);
        self.notifier.notify();
    }

    /// Empties the queue. `None` if it has overflowed.
    pub(super) fn take(&self) -> Option<Vec<Bytes>> {
        self.pending.lock().as_mut().map(|pending| std::mem::take(pending).0)
    }
}

/// What a monitor sees of a request: no passwords, and only the start of a large one.
pub(super) fn excerpt(words: &[Bytes]) -> Vec<Bytes> {
    let mut bytes_left = MONITOR_REQUEST_BYTES_MAX;
    let kept = words.iter().take(MONITOR_ARGUMENTS_MAX).map(|word| {
        let shown = word.len().min(bytes_left.max(LATE_ARGUMENT_BYTES_MAX));
        bytes_left = bytes_left.saturating_sub(shown);
        slow_log::shown_argument(&word[..shown], word.len())
    });
    slow_log::shown_request(kept.collect(), words.len())
}

/// Quotes as Redis does, so that no argument can end the line or control a terminal.
fn append_quoted(argument: &[u8], line: &mut String) {
    line.push_str(" \"");
    for &byte in argument {
        match byte {
            b'"' | b'\\' => line.extend(['\\', byte.into()]),
            b' '..=b'~' => line.push(byte.into()),
            0x07 => line.push_str("\\a"),
            0x08 => line.push_str("\\b"),
            _ => write!(line, "{}", byte.escape_ascii()).expect("writing to memory cannot fail"),
        }
    }
    line.push('"');
}
