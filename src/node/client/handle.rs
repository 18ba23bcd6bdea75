//! A client as all threads see it: its [`Connection`], its socket, and how to wake its driver.

use std::io::{self, ErrorKind};
use std::net::{Shutdown, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::thread;
use std::time::{Duration, Instant};

use super::{ClientSocket, Connection, PollEvent, PollQueue};
use crate::locks::{Condvar, Mutex, MutexGuard};
use crate::node::clock;
use crate::node::ext::pubsub::arrival_order::InputTurns;
use crate::node::ext::redelivery::receipts;
use crate::node::notifier::Notifier;
use crate::node::services::stats::Stats;
use crate::server::gateway::answer::Answer;
use crate::server::gateway::{ClientId, Slot};

/// The most that is passed to one write call.
const WRITE_BYTES_MAX: usize = 256 * 1024;

/// A write that blocks or encrypts keeps a buffer, so it is this short unless memory is plentiful.
const SHORT_WRITE_BYTES_MAX: usize = 16 * 1024;

/// A longer reply is encoded at once, because its memory is not charged until then.
const LEFT_REPLY_BYTES_MAX: usize = 16 * 1024;

pub struct Client {
    /// Never reused while the process runs.
    pub id: ClientId,
    pub address: SocketAddr,
    /// Whether the client is on this host.
    pub is_local: bool,
    pub socket: ClientSocket,
    /// When it was accepted.
    pub opened: Instant,
    /// The progress of its own thread, if it has one, for `arrival_order`.
    pub turns: InputTurns,
    pub stats: Arc<Stats>,
    /// Held from probing a blocked client's socket until the result has been acted on. Only one
    /// thread sees the socket's error, so another must not conclude meanwhile that there is none.
    pub probing: Mutex<()>,
    pub(super) was_probed: AtomicBool,
    /// By how much the kernel has enlarged the receive buffer.
    pub input_growth_bytes: AtomicUsize,
    pub is_input_size_fixed: AtomicBool,
    state: Mutex<State>,
    write_ended: Condvar,
}

struct State {
    connection: Connection,
    driver: Driver,
    /// An answer that the connection has yet to take, and when it arrived.
    left_answer: Option<(Slot, Answer, Instant)>,
    /// A thread is writing output to the socket, outside the lock.
    is_writing: bool,
    /// Since when every write has found the socket full, whichever thread tried.
    full_since: Option<Instant>,
    /// Like `full_since`, but it starts again while the client is still sending.
    stalled_since: Option<Instant>,
}

impl State {
    fn take_left_answer(&mut self, address: SocketAddr) {
        let Some((slot, answer, arrived_at)) = self.left_answer.take() else { return };
        self.connection.meter().set_time(arrived_at);
        self.connection.accept_answer(slot, answer);
        self.connection.publish(address);
    }
}

/// The threads that serve the socket.
enum Driver {
    None,
    Blocking { reader: Notifier, writer: Notifier },
    Polling { queue: Arc<PollQueue>, is_scheduled: bool },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flushed {
    /// There is nothing more to do.
    Done,
    /// There is more to send, or the connection can now continue or close.
    More,
    /// The socket took nothing: it is full, or a blocking write timed out.
    Stalled,
}

impl Client {
    /// A client without a driver.
    pub fn new(
        id: ClientId,
        address: SocketAddr,
        socket: ClientSocket,
        connection: Connection,
        stats: Arc<Stats>,
    ) -> Client {
        let is_local = socket.is_local(address);
        let state = Mutex::new(State {
            connection,
            driver: Driver::None,
            left_answer: None,
            is_writing: false,
            full_since: None,
            stalled_since: None,
        });
        let opened = clock::now();
        let turns = InputTurns::default(); // ext::pubsub
        Client {
            id,
            address,
            is_local,
            socket,
            opened,
            turns,
            stats,
            probing: Mutex::new(()),
            was_probed: AtomicBool::new(false),
            input_growth_bytes: AtomicUsize::new(0),
            is_input_size_fixed: AtomicBool::new(false),
            state,
            write_ended: Condvar::new(),
        }
    }

    /// Locks the state for access to the connection. That first takes the answer that was left for
    /// it, so no thread can tell that the answer has waited.
    fn lock(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock();
        if state.left_answer.is_some() {
            state.take_left_answer(self.address);
        }
        state
    }

    /// Leaves a short reply for the client's polling thread to encode, which takes that work from
    /// the applier. The caller then wakes the driver. Returns any other answer.
    pub fn leave_answer(&self, slot: Slot, answer: Answer, now: Instant) -> Option<(Slot, Answer)> {
        let is_short =
            matches!(&answer, Answer::Done(it) if it.heap_bytes() <= LEFT_REPLY_BYTES_MAX);
        let mut state = self.lock();
        let is_polled = matches!(state.driver, Driver::Polling { .. });
        if !(is_short && is_polled && state.connection.is_memory_plentiful()) {
            return Some((slot, answer));
        }
        state.left_answer = Some((slot, answer, now));
        None
    }

    /// Locks the connection. `access` must not lock the server or do I/O.
    pub fn with_connection<R>(&self, access: impl FnOnce(&mut Connection) -> R) -> R {
        let connection = &mut self.lock().connection;
        let result = access(connection);
        connection.publish(self.address);
        result
    }

    /// Like [`with_connection`](Self::with_connection), and says since when the socket is full.
    /// `access` may read the socket without blocking.
    pub fn with_connection_and_stall<R>(
        &self,
        access: impl FnOnce(&mut Connection, Option<Instant>) -> R,
    ) -> R {
        let State { connection, full_since, .. } = &mut *self.lock();
        let result = access(connection, *full_since);
        connection.charge_memory();
        result
    }

    /// Locks the connection, and says whether a thread is writing its output. `access` may query
    /// the socket without blocking.
    pub fn with_connection_and_writer<R>(
        &self,
        access: impl FnOnce(&mut Connection, bool) -> R,
    ) -> R {
        let State { connection, is_writing, .. } = &mut *self.lock();
        access(connection, *is_writing)
    }

    /// Takes the gateway's answers. The caller then wakes the driver. Returns whether it must also
    /// pass the client to the threads for slow reads.
    pub fn deliver_answers(
        &self,
        answers: impl IntoIterator<Item = (Slot, Answer)>,
        now: Instant,
    ) -> bool {
        self.with_connection(|connection| {
            connection.meter().set_time(now);
            answers.into_iter().for_each(|(slot, answer)| connection.accept_answer(slot, answer));
            connection.needs_slow_read_thread()
        })
    }

    /// Runs `work` on a temporary thread, so that it delays no other client. If there is no thread,
    /// aborts the connection and returns `false`.
    pub fn spawn(
        self: &Arc<Self>,
        purpose: &str,
        work: impl FnOnce(&Arc<Client>) + Send + 'static,
    ) -> bool {
        let client = Arc::clone(self);
        let thread = thread::Builder::new().name(format!("client-{purpose}-{}", self.id.0));
        let spawned = thread.spawn(move || work(&client));
        if let Err(error) = &spawned {
            log::warn!("closing client {}: cannot start a thread: {error}", self.address);
            self.abort();
        }
        spawned.is_ok()
    }

    /// Passes the next chunk of output to `write`, which is called without the lock. `buffer` is
    /// scratch space.
    pub fn flush(
        &self,
        buffer: &mut Vec<u8>,
        write: impl FnOnce(&ClientSocket, &[u8]) -> io::Result<usize>,
    ) -> Flushed {
        let mut state = self.lock();
        if state.is_writing {
            return Flushed::Done; // that thread will see the new output
        }
        // ext::feed
        if state.connection.wants_changes() {
            state.connection.pull_changes();
        }
        if state.connection.unsent_bytes() == 0 {
            return if state.connection.wants_changes() { Flushed::More } else { Flushed::Done };
        }
        state.is_writing = true;
        if state.connection.disconnect.is_client_gone {
            drop(state);
            return self.finish_write(Err(ErrorKind::BrokenPipe.into()), 0);
        }
        let can_block = matches!(state.driver, Driver::Blocking { .. });
        let connection = &mut state.connection;
        let is_short =
            (can_block || self.socket.tls().is_some()) && !connection.is_memory_plentiful();
        connection
            .copy_output(buffer, if is_short { SHORT_WRITE_BYTES_MAX } else { WRITE_BYTES_MAX });
        if can_block {
            connection.charge_write_buffer(buffer.len());
        }
        if connection.awaits_receipt() {
            connection.with_pops(|pops, view| receipts::before_write(self, pops, view));
        }
        drop(state);
        self.finish_write(write(&self.socket, buffer), buffer.len())
    }

    /// Writes what the socket accepts without blocking, and leaves the rest to the driver.
    pub fn send_what_fits(&self, buffer: &mut Vec<u8>) {
        loop {
            let flushed = self.flush(buffer, ClientSocket::send_nonblocking);
            let (has_output, is_waiting) =
                self.with_connection(|it| (it.has_output(), it.is_waiting()));
            match flushed {
                Flushed::More if has_output => {}
                Flushed::Done if !has_output && !is_waiting => return,
                _ => return self.wake(),
            }
        }
    }

    /// For how long the socket has accepted no output, and the client has sent next to nothing.
    pub fn stalled_for(&self) -> Duration {
        self.lock().stalled_since.map_or(Duration::ZERO, clock::since)
    }

    /// If a thread is writing output, waits until it has noted the result.
    pub fn wait_for_write(&self) {
        let mut state = self.state.lock();
        if state.is_writing {
            self.write_ended.wait(&mut state);
        }
    }

    fn finish_write(&self, written: io::Result<usize>, offered_bytes: usize) -> Flushed {
        let mut state = self.lock();
        state.is_writing = false;
        self.write_ended.notify_all();
        let connection = &mut state.connection;
        let written = written.map_err(|error| error.kind());
        let is_stalled =
            matches!(written, Ok(0) | Err(ErrorKind::WouldBlock | ErrorKind::TimedOut));
        if is_stalled || written.is_ok_and(|bytes| bytes < offered_bytes) {
            connection.on_socket_full();
        }
        match written {
            _ if is_stalled => {}
            Ok(bytes) => {
                self.stats.output_bytes.fetch_add(bytes as u64, Relaxed);
                connection.consume(bytes);
            }
            Err(ErrorKind::Interrupted) => {}
            Err(kind) => {
                connection.on_socket_error(kind);
                connection.lose_client(kind);
                connection.discard_output();
            }
        }
        connection.set_tls_buffer_bytes(self.socket.buffered_bytes());
        connection.charge_write_buffer(0);
        if is_stalled {
            let now = clock::now();
            if connection.is_still_sending() || state.stalled_since.is_none() {
                state.stalled_since = Some(now);
            }
            state.full_since.get_or_insert(now);
            return Flushed::Stalled;
        }
        state.full_since = None;
        state.stalled_since = None;
        let connection = &state.connection;
        if connection.is_closed() {
            self.socket.shut_down(Shutdown::Both); // also ends a blocking read
            return Flushed::More;
        }
        if connection.has_output() || connection.is_waiting() {
            Flushed::More
        } else {
            Flushed::Done
        }
    }

    /// Call it after a change that may have closed the connection, which its driver cannot notice.
    pub fn wake_or_abort(&self) {
        if self.with_connection(|it| it.is_closed()) { self.abort() } else { self.wake() }
    }

    /// Acts on the socket's error, if it has one. Only one call can see each error.
    pub fn check_socket(&self) {
        if let Some(error) = self.socket.take_error() {
            self.socket_failed(error.kind());
        }
    }

    /// Call it with every error that is taken from the socket outside a write.
    pub fn socket_failed(&self, kind: ErrorKind) {
        receipts::socket_failed(self, kind);
        self.with_connection(|connection| {
            connection.meter().set_time(clock::now());
            connection.lose_client(kind);
        });
        self.wake_or_abort();
    }

    /// Closes the connection without sending the remaining replies.
    pub fn abort(&self) {
        self.with_connection(|connection| {
            connection.meter().set_time(clock::now());
            connection.abort();
        });
        // Also ends a blocking read or write.
        self.socket.shut_down_stream(Shutdown::Both);
        self.wake();
    }

    // ---- The driver. ----

    /// From now on these two threads serve the client.
    pub fn use_blocking_driver(&self, reader: Notifier, writer: Notifier) {
        self.state.lock().driver = Driver::Blocking { reader, writer };
    }

    /// From now on this polling thread serves the client. A writer thread ends.
    pub fn use_polling_driver(self: &Arc<Self>, queue: &Arc<PollQueue>) {
        self.state.lock().driver = Driver::Polling { queue: Arc::clone(queue), is_scheduled: true };
        queue.clients.fetch_add(1, Relaxed);
        queue.push(PollEvent::Register(Arc::clone(self)));
        queue.wake();
    }

    /// The connection is over. A writer thread ends.
    pub fn remove_driver(&self) {
        self.state.lock().driver = Driver::None;
    }

    /// Whether a polling thread serves the client.
    pub fn is_polled(&self) -> bool {
        matches!(self.state.lock().driver, Driver::Polling { .. })
    }

    /// The polling thread has received this client's event, so the next wake-up needs a new one.
    pub fn unschedule(&self) {
        if let Driver::Polling { is_scheduled, .. } = &mut self.state.lock().driver {
            *is_scheduled = false;
        }
    }

    /// Wakes those of the driver's threads that have something to do.
    pub fn wake(&self) {
        wake_all([self]);
    }

    /// Like [`wake`](Self::wake), but while output is unsent it wakes only the writer, which wakes
    /// the reader after its next write. A reader that woke itself would spin.
    pub(crate) fn wake_from_reader(&self) {
        let state = self.state.lock();
        let writer = match &state.driver {
            Driver::Blocking { writer, .. } if state.connection.unsent_bytes() > 0 => {
                writer.clone()
            }
            _ => {
                drop(state);
                return self.wake();
            }
        };
        drop(state);
        writer.notify();
    }
}

/// Like [`Client::wake`] for each client, but interrupts each polling thread only once.
pub fn wake_all<'a>(clients: impl IntoIterator<Item = &'a Client>) {
    let mut pollers: Vec<Arc<PollQueue>> = Vec::new();
    for client in clients {
        let mut state = client.state.lock();
        let State { connection, driver, is_writing, .. } = &mut *state;
        match driver {
            Driver::Blocking { reader, writer } => {
                let reader = connection.is_waiting().then(|| reader.clone());
                let writer = (connection.has_output() && !*is_writing).then(|| writer.clone());
                drop(state); // the woken threads need the lock
                writer.iter().chain(&reader).for_each(Notifier::notify);
            }
            Driver::Polling { queue, is_scheduled: is_scheduled @ false } => {
                *is_scheduled = true;
                queue.push(PollEvent::Ready(client.id));
                if !pollers.iter().any(|known| Arc::ptr_eq(known, queue)) {
                    pollers.push(Arc::clone(queue));
                }
            }
            Driver::Polling { .. } | Driver::None => {}
        }
    }
    pollers.iter().for_each(|poller| poller.wake());
}
