//! A client thread: reads one client's requests from a blocking socket and submits them.
//!
//! It does not wait for the replies, which [`client_writer`] sends. A client may therefore send a
//! long pipeline before it reads anything.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::thread;
use std::time::{Duration, Instant};

use super::client_driver::{self, Next};
use super::client_writer;
use crate::node::client::read_ahead::ReadAheadStatus;
use crate::node::client::{Client, Connection, TurnReport};
use crate::node::context::Node;
use crate::node::ext::pubsub::arrival_order::await_earlier_input;
use crate::node::fast_path;
use crate::node::notifier::{Wakeups, notifier};

/// The stack is only reserved; an idle client uses a few pages of it.
const STACK_BYTES: usize = 256 * 1024;

const READ_BYTES: usize = 16 * 1024;

/// Without fast paths, thousands of idle connections can each have a buffer. Beyond this many
/// connections, a new buffer has [`FIRST_READ_BYTES`] until a read fills it.
const FULL_BUFFERS_MAX: usize = 32;
const FIRST_READ_BYTES: usize = 1024;

/// A blocked read cannot be woken, but a refusal needs this thread to find the end of its pipeline.
/// While one may arrive, no read blocks for longer than this.
const REFUSAL_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// The interval while the client is blocked on a key. Thousands can be, and they are seldom
/// refused.
const BLOCKED_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How often an idle thread that may own many empty pages checks whether it should free them.
const COLLECTION_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How often a socket that is not being read is checked for an error.
const HALF_CLOSED_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// A thread cannot wait for its socket and its notifier at once. While it reads ahead, it checks an
/// empty socket after this time, and then at intervals that double.
const READ_AHEAD_INTERVAL_MIN: Duration = Duration::from_micros(500);

/// Starts the blocking driver: this thread and the client's writer.
pub fn start(node: &Arc<Node>, client: &Arc<Client>) -> io::Result<()> {
    let (reader, reader_wakeups) = notifier();
    let (writer, writer_wakeups) = notifier();
    client.use_blocking_driver(reader, writer);
    let are_many = node.clients.count() > FULL_BUFFERS_MAX;
    // Allocated here, because the new thread would take whole pages for its first block of a size.
    let buffer = vec![0; if are_many { FIRST_READ_BYTES } else { READ_BYTES }];
    spawn("client-write", node, client, move |node, client| {
        client_writer::run(node, client, &writer_wakeups)
    })?;
    spawn("client", node, client, move |node, client| run(node, client, &reader_wakeups, buffer))
}

fn spawn(
    name: &str,
    node: &Arc<Node>,
    client: &Arc<Client>,
    body: impl FnOnce(&Arc<Node>, &Arc<Client>) + Send + 'static,
) -> io::Result<()> {
    let node = Arc::clone(node);
    let client = Arc::clone(client);
    let thread = thread::Builder::new().name(format!("{name}-{}", client.id.0));
    let counted_body = move || {
        node.memory.gauge.client_threads.fetch_add(1, Relaxed);
        body(&node, &client);
        node.memory.gauge.client_threads.fetch_sub(1, Relaxed);
    };
    thread.stack_size(STACK_BYTES).spawn(counted_body).map(drop)
}

fn run(node: &Arc<Node>, client: &Arc<Client>, wakeups: &Wakeups, buffer: Vec<u8>) {
    let mut received = Vec::new();
    let mut requests = Vec::new();
    let mut input = Input {
        buffer,
        timeout: None,
        is_checking: false,
        has_read_much: false,
        may_own_empty_pages: false,
        read_ahead_at: Instant::now(),
    };
    loop {
        let now = Instant::now();
        let (next, report) =
            client_driver::advance(node, client, &mut received, now, &mut requests);
        if report.is_publishing {
            await_earlier_input(&node.clients, client); // ext::pubsub
        }
        client_driver::submit(node, &mut requests);
        client.turns.end();
        if report.has_output {
            fast_path::send_own_replies(node, client); // replies to PING and the like
        }
        if !node.memory.budget.is_plentiful(0) {
            // The budget covers neither these buffers nor the thread's free pages.
            received = Vec::new();
            requests = Vec::new();
            mimalloc::collect(true);
        }
        match next {
            Next::Read { deadline } => match client_driver::poller_if_busy(node) {
                None => input.read(node, client, &report, deadline, &mut received),
                Some(poller) => return client.use_polling_driver(poller),
            },
            Next::Continue => {}
            Next::Wait => input.wait(node, client, wakeups, now),
            Next::Close => return client_driver::close(node, client),
        }
    }
}

struct Input {
    buffer: Vec<u8>,
    /// The socket's current read timeout.
    timeout: Option<Duration>,
    /// See [`REFUSAL_CHECK_INTERVAL`].
    is_checking: bool,
    /// A read has filled the whole buffer since the connection was last idle.
    has_read_much: bool,
    /// The log may still have had this thread's large requests when it last freed its pages.
    may_own_empty_pages: bool,
    /// When the connection last had input to read ahead, or no reason to look for any.
    read_ahead_at: Instant,
}

impl Input {
    /// Blocks until the thread is woken, or must look at the socket again.
    fn wait(&mut self, node: &Node, client: &Client, wakeups: &Wakeups, now: Instant) {
        self.buffer.resize(READ_BYTES, 0);
        let status = client_driver::read_ahead(node, client, &mut self.buffer);
        if status != ReadAheadStatus::Drained {
            self.read_ahead_at = now;
        }
        let timeout = match status {
            ReadAheadStatus::More => return,
            ReadAheadStatus::Drained => READ_AHEAD_INTERVAL_MIN.max(now - self.read_ahead_at),
            ReadAheadStatus::Postponed(time) => time.saturating_duration_since(now),
            ReadAheadStatus::Idle if client.may_leave_unnoticed() => HALF_CLOSED_CHECK_INTERVAL,
            ReadAheadStatus::Idle => {
                wakeups.wait();
                return;
            }
        };
        wakeups.wait_timeout(timeout.min(HALF_CLOSED_CHECK_INTERVAL));
        client.check_presence();
    }

    /// Blocks until bytes arrive, the input ends, or the deadline passes.
    fn read(
        &mut self,
        node: &Node,
        client: &Client,
        report: &TurnReport,
        deadline: Option<Instant>,
        received: &mut Vec<u8>,
    ) {
        // A zero timeout is not allowed, and bytes that have already arrived are not late.
        let until = |deadline: Instant| deadline.saturating_duration_since(Instant::now());
        let timeout = deadline.map(|deadline| until(deadline).max(Duration::from_millis(1)));
        // Kept until a read times out, which saves a busy client a system call per request.
        self.is_checking |= report.may_be_refused;
        let interval =
            if report.is_blocked_on_keys { BLOCKED_CHECK_INTERVAL } else { REFUSAL_CHECK_INTERVAL };
        let refusal_check = self.is_checking.then_some(interval);
        let collection_check = self.may_own_empty_pages.then_some(COLLECTION_CHECK_INTERVAL);
        let timeout = [timeout, refusal_check, collection_check].into_iter().flatten().min();
        if timeout != self.timeout && client.socket.tcp().set_read_timeout(timeout).is_ok() {
            self.timeout = timeout;
        }
        let bytes_max = client_driver::read_bytes_max(node, client, report.is_unauthenticated)
            .unwrap_or(READ_BYTES)
            .min(self.buffer.len());
        match client.turns.receive(&client.socket, &mut self.buffer[..bytes_max]) {
            Ok(0) => client.end_of_input(),
            Ok(bytes) => {
                received.extend_from_slice(&self.buffer[..bytes]);
                self.has_read_much |= bytes == READ_BYTES;
                if bytes == self.buffer.len() {
                    self.buffer.resize(READ_BYTES, 0);
                }
            }
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
                self.is_checking = false;
                // Only this thread can return the pages of the requests that it has parsed. Without
                // fast paths, so many threads can be idle that their pages would take all memory.
                if std::mem::take(&mut self.has_read_much) && !node.config.tuning.fast_paths {
                    mimalloc::collect(true);
                    self.may_own_empty_pages = true;
                }
                if self.may_own_empty_pages {
                    node.memory.defragmenter.collect_if_due();
                }
                if deadline.is_some_and(|deadline| until(deadline).is_zero()) {
                    client.with_connection(Connection::read_timed_out);
                }
            }
            Err(error) => client_driver::read_failed(node, client, &error),
        }
    }
}
