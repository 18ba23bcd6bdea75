//! The replies to one client, in the order of its requests, whichever thread completes them.
//!
//! The thread that completes a reply (whichever that is: see `applier`) writes it, without
//! blocking. What the socket does not take is left to a writer thread that exists only while there
//! is a remainder. So a client that does not read holds up no other. The server is faster than any
//! network, so a long remainder is not the client's fault: at the bound, replies are held back and
//! no more requests are read, until the client has read some. Only when the socket takes nothing
//! for long is the connection cut.
//!
//! Replies that are held back take little memory, as most only point to values in the store. The
//! size of the others is counted before the server is asked for them (`Query::answer_bytes_max`).

use std::collections::VecDeque;
use std::io::{self, Write};
use std::iter;
use std::net::{Shutdown, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use parking_lot::{Condvar, Mutex, MutexGuard};

use crate::config::Limits;
use crate::gateway::Slot;
use crate::kv::FrozenQuery;
use crate::protocol::{CloseReason, Dialect, Reply};
use crate::transport::socket;

/// Bytes that the writer thread writes at once: bytes that have left no longer count as unread.
const WRITE_BYTES_MAX: usize = 256 * 1024;

/// A feed waits while its client has more bytes than this unread.
const PUSH_UNREAD_BYTES_MAX: usize = 256 * 1024;

/// For how many bytes of replies, and for how many requests, a connection at rest keeps memory:
/// thousands of connections may have had one long reply each, or many short ones.
const ROOM_BYTES_KEPT: usize = 16 * 1024;
const ROOM_REQUESTS_KEPT: usize = 64;

/// Stack of the writer threads, in bytes: they only write.
const WRITER_STACK_BYTES: usize = 64 * 1024;

/// The sending half of a client connection.
pub struct Output {
    address: String,
    socket: TcpStream,
    limits: Arc<Limits>,
    state: Mutex<State>,
    /// Signalled when replies have left, for the reader that waits for room or for the end.
    progress: Condvar,
}

#[derive(Default)]
struct State {
    /// The slot of the oldest request whose reply has not been printed.
    first: u64,
    /// Requests in order, each with its reply once it is known.
    waiting: VecDeque<Waiting>,
    /// What the requests in `waiting` weigh, in bytes: see `Expected`.
    waiting_bytes: usize,
    /// Printed replies that the socket has not taken yet.
    unsent: Vec<u8>,
    /// A writer thread exists, and this many bytes are in its hands.
    writer_bytes: Option<usize>,
    /// The socket is of no use any more: replies are dropped.
    broken: bool,
    /// The client's reader has ended: nothing is pushed to it any more.
    ended: bool,
    /// What the client calls itself.
    name: Vec<u8>,
    /// What the last WATCH found, until its reader takes it.
    watched: Option<Watched>,
    /// Long queries, to be answered by a thread of this connection.
    long_queries: VecDeque<(Slot, FrozenQuery)>,
    /// That thread exists.
    has_query_thread: bool,
    /// A thread that feeds this client exists.
    has_feed_thread: bool,
}

/// What a WATCH found: the index it looked at, and which of its keys existed.
pub type Watched = (u64, Vec<bool>);

impl State {
    /// Bytes of replies that the socket has not taken.
    fn unread_bytes(&self) -> usize {
        self.unsent.len() + self.writer_bytes.unwrap_or(0)
    }

    fn is_printed(&self, slot: Slot) -> bool {
        self.first > slot.0
    }

    /// Another thread works for the connection.
    fn has_helpers(&self) -> bool {
        self.has_query_thread || self.has_feed_thread || self.writer_bytes.is_some()
    }

    /// Replies are held back until the client has read some.
    fn holds_back(&self) -> bool {
        self.waiting.front().is_some_and(|waiting| waiting.due.is_some())
    }

    /// The reader may go on, if only to see that the connection is over.
    fn has_room(&self, limits: &Limits) -> bool {
        let has_room = self.waiting.len() < limits.pipeline_commands
            && self.waiting_bytes < limits.pipeline_bytes
            && !self.holds_back();
        has_room || self.broken
    }

    /// Every request is answered and every reply has left.
    fn is_done(&self) -> bool {
        self.waiting.is_empty() && self.unsent.is_empty() && self.writer_bytes.is_none()
    }

    /// A long reply, or a long row of requests, must not hold its memory until the client goes.
    fn free_room(&mut self) {
        if self.unsent.is_empty() && self.waiting.is_empty() {
            self.unsent.shrink_to(ROOM_BYTES_KEPT);
            self.waiting.clear(); // so the next one lies in the same place, which is in the caches
            self.waiting.shrink_to(ROOM_REQUESTS_KEPT);
        }
    }

    /// A reply has become known. One to a run is a list of replies, or the same for all requests.
    fn answer(&mut self, slot: Slot, reply: Reply) {
        let position = slot.0.checked_sub(self.first).and_then(|at| usize::try_from(at).ok());
        let position = position.filter(|at| *at < self.waiting.len());
        let position = position.expect("a request is answered once, after it was expected");
        let mut waiting = self.waiting.range_mut(position..);
        let first = waiting.next().expect("it was just looked for");
        let mut others = waiting.take_while(|waiting| waiting.joins).peekable();
        match reply {
            Reply::List(replies) if others.peek().is_some() => {
                for (waiting, reply) in iter::once(first).chain(others).zip(replies) {
                    waiting.due = Some(Due::Reply(reply));
                }
            }
            reply => {
                others.for_each(|waiting| waiting.due = Some(Due::Reply(reply.clone())));
                first.due = Some(Due::Reply(reply));
            }
        }
    }

    /// Prints the replies due from the front on, and holds the rest back while more than so many
    /// bytes are unread.
    fn print_due(&mut self, unread_bytes_max: usize) {
        while self.broken || self.unread_bytes() <= unread_bytes_max {
            let Some(waiting) = self.waiting.pop_front_if(|waiting| waiting.due.is_some()) else {
                return;
            };
            self.first += 1;
            self.waiting_bytes -= waiting.bytes;
            match waiting.due {
                _ if self.broken => {}
                Some(Due::Reply(reply)) => waiting.dialect.print(&reply, &mut self.unsent),
                Some(Due::Farewell(reason)) => reason.farewell(waiting.dialect, &mut self.unsent),
                None => unreachable!("only what is due was popped"),
            }
        }
    }
}

struct Waiting {
    dialect: Dialect,
    bytes: usize,
    joins: bool,
    due: Option<Due>,
}

/// What is to be sent in its turn.
#[derive(Clone, Debug)]
pub enum Due {
    /// A reply.
    Reply(Reply),
    /// The last words before the connection is closed.
    Farewell(CloseReason),
}

/// A request that has been read.
#[derive(Clone, Debug)]
pub struct Expected {
    /// How to print what is due.
    pub dialect: Dialect,
    /// What the request weighs, in bytes: itself, and its reply as far as that is known.
    pub bytes: usize,
    /// It is done as one with the request before it, and so is its reply: see `kv::run`.
    pub joins: bool,
    /// What is due, if it is known at once.
    pub due: Option<Due>,
}

impl Output {
    /// The output of a connection; `address` is for its threads and log lines.
    pub fn new(address: String, socket: TcpStream, limits: Arc<Limits>) -> Arc<Output> {
        let state = Mutex::new(State::default());
        Arc::new(Output { address, socket, limits, state, progress: Condvar::new() })
    }

    /// Takes requests that were read. Returns the slot of the first; the others follow it one by
    /// one. Replies that are due already leave at once if it is their turn.
    pub fn expect(self: &Arc<Output>, requests: impl IntoIterator<Item = Expected>) -> Slot {
        let mut state = self.state.lock();
        let slot = Slot(state.first + state.waiting.len() as u64);
        for Expected { dialect, bytes, joins, due } in requests {
            state.waiting_bytes += bytes;
            state.waiting.push_back(Waiting { dialect, bytes, joins, due });
        }
        self.print_and_flush(state);
        slot
    }

    /// Takes replies that have become known. Those whose turn it is leave in one write. Each slot
    /// is one that `expect` has given out, and is completed once.
    pub fn complete(self: &Arc<Output>, replies: impl IntoIterator<Item = (Slot, Reply)>) {
        let mut state = self.state.lock();
        for (slot, reply) in replies {
            state.answer(slot, reply);
        }
        self.print_and_flush(state);
    }

    /// Prints what is due from the front on, and sends it as far as the socket takes it.
    fn print_and_flush(self: &Arc<Output>, mut state: MutexGuard<'_, State>) {
        let first = state.first;
        state.print_due(self.limits.unread_reply_bytes);
        if state.first > first {
            self.flush(state);
        }
    }

    /// Answers a long query from a frozen view of the store. A thread of this connection does it,
    /// one query after the other, so it holds up no other client.
    pub fn answer_later(self: &Arc<Output>, slot: Slot, query: FrozenQuery) {
        let mut state = self.state.lock();
        if state.broken {
            return;
        }
        state.long_queries.push_back((slot, query));
        if std::mem::replace(&mut state.has_query_thread, true) {
            return;
        }
        drop(state);
        let output = Arc::clone(self);
        let thread = thread::Builder::new().name(format!("client-query-{}", self.address));
        if let Err(error) = thread.spawn(move || output.answer_long_queries()) {
            log::warn!("no thread to answer client {}: {error}", self.address);
            self.state.lock().has_query_thread = false;
            self.cut();
        }
    }

    /// The body of the thread that answers long queries: ends when there is none. It does not wait
    /// until the client reads: each query holds a whole old store, and its answer is counted.
    fn answer_long_queries(self: &Arc<Output>) {
        loop {
            let mut state = self.state.lock();
            let next = if state.broken { None } else { state.long_queries.pop_front() };
            let Some((slot, query)) = next else {
                state.has_query_thread = false;
                drop(state);
                self.progress.notify_all();
                return;
            };
            drop(state);
            self.complete([(slot, Reply::from(query.answer()))]);
        }
    }

    /// Takes what a WATCH has found, for the reader in `wait_for_watch`. To be called before
    /// `complete`.
    pub fn note_watched(&self, watched: Watched) {
        self.state.lock().watched = Some(watched);
    }

    /// Waits until the WATCH in this slot is answered, and returns what it found; `None` if it
    /// could not be executed, or the connection is cut.
    pub fn wait_for_watch(&self, slot: Slot) -> Option<Watched> {
        self.wait_until(|state| state.is_printed(slot)).watched.take()
    }

    /// Waits until the reply to this slot has been printed, or never will be.
    pub fn wait_until_printed(&self, slot: Slot) {
        drop(self.wait_until(|state| state.is_printed(slot)));
    }

    /// Whether every request has been answered.
    pub fn is_answered(&self) -> bool {
        self.state.lock().waiting.is_empty()
    }

    /// Waits until every request is answered, or the connection is cut.
    pub fn wait_until_answered(&self) {
        drop(self.wait_until(|state| state.waiting.is_empty()));
    }

    /// Sends the changes of a feed, which answer no request. Waits first until the client has read
    /// most of what it was sent before.
    pub fn push(self: &Arc<Output>, dialect: Dialect, replies: impl IntoIterator<Item = Reply>) {
        let mut state = self.state.lock();
        for reply in replies {
            while !state.broken && !state.ended && state.unread_bytes() > PUSH_UNREAD_BYTES_MAX {
                self.flush_locked(&mut state);
                if state.unread_bytes() > PUSH_UNREAD_BYTES_MAX && !state.broken {
                    self.progress.wait(&mut state);
                }
            }
            if state.broken || state.ended {
                return;
            }
            dialect.print(&reply, &mut state.unsent);
        }
        self.flush(state);
    }

    /// Closes the connection once everything printed has left: its reader wakes up.
    pub fn close(&self) {
        let has_left = |state: &State| state.unread_bytes() == 0 && !state.holds_back();
        self.give_up(&mut self.wait_until(has_left));
    }

    /// A thread that feeds this client is about to start, or has ended.
    pub fn set_feeding(&self, feeding: bool) {
        self.state.lock().has_feed_thread = feeding;
        self.progress.notify_all();
    }

    /// Waits until no other thread works for this connection: each holds its socket open.
    pub fn wait_for_helpers(&self) {
        let mut state = self.state.lock();
        while state.has_helpers() {
            self.progress.wait(&mut state);
        }
    }

    /// Whether the connection can end without waiting: neither for a reply nor for a thread.
    pub fn needs_nobody(&self) -> bool {
        let state = self.state.lock();
        (state.broken || state.is_done()) && !state.has_helpers()
    }

    /// Whether the client is on this host: it has connected over loopback, or from the very address
    /// that it has connected to. A server may listen on an outer address only; what it sends to
    /// that address never leaves the host.
    pub fn is_local(&self) -> bool {
        let addresses = (self.socket.peer_addr(), self.socket.local_addr());
        let (Ok(peer), Ok(ours)) = addresses else { return false };
        let peer = peer.ip().to_canonical();
        peer.is_loopback() || peer == ours.ip().to_canonical()
    }

    /// The client's reader has ended.
    pub fn end(&self) {
        self.state.lock().ended = true;
        self.progress.notify_all();
    }

    /// Whether nothing is to be pushed to this client any more.
    pub fn is_over(&self) -> bool {
        let state = self.state.lock();
        state.ended || state.broken
    }

    /// Sets what the client calls itself.
    pub fn set_name(&self, name: &[u8]) {
        let mut state = self.state.lock();
        state.name = name.to_owned();
    }

    /// What the client calls itself; empty if it has not said.
    pub fn name(&self) -> Vec<u8> {
        self.state.lock().name.clone()
    }

    /// The connection itself, to read from it.
    pub fn socket(&self) -> &TcpStream {
        &self.socket
    }

    /// The address of the client, for thread names and log lines.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Whether the connection has few enough unanswered requests for its reader to go on.
    pub fn has_room(&self) -> bool {
        self.state.lock().has_room(&self.limits)
    }

    /// Waits until the reader may go on.
    pub fn wait_for_room(&self) {
        drop(self.wait_until(|state| state.has_room(&self.limits)));
    }

    /// Waits until every request is answered and every reply has left, or cannot.
    pub fn wait_until_done(&self) {
        drop(self.wait_until(State::is_done));
    }

    /// Whether every request is answered and every reply has left, or cannot. What a feed has told
    /// need not leave: its client asks another server for the rest.
    pub fn is_done(&self) -> bool {
        let state = self.state.lock();
        let is_feed = state.has_feed_thread && state.waiting.is_empty();
        state.broken || state.is_done() || is_feed
    }

    /// Whether the connection has been cut.
    pub fn is_broken(&self) -> bool {
        self.state.lock().broken
    }

    /// Cuts the connection: nothing more is sent, and its reader wakes up.
    pub fn cut(&self) {
        self.give_up(&mut self.state.lock());
    }

    /// Waits until this holds, or the connection is cut.
    fn wait_until(&self, holds: impl Fn(&State) -> bool) -> MutexGuard<'_, State> {
        let mut state = self.state.lock();
        self.progress.wait_while(&mut state, |state| !state.broken && !holds(state));
        state
    }

    /// Sends what has been printed, as far as the socket takes it.
    fn flush(self: &Arc<Output>, mut state: MutexGuard<'_, State>) {
        self.flush_locked(&mut state);
        drop(state);
        self.progress.notify_all();
    }

    fn flush_locked(self: &Arc<Output>, state: &mut State) {
        self.send(state);
        let has_remainder = !state.unsent.is_empty() || state.holds_back();
        if has_remainder && state.writer_bytes.is_none() && !state.broken {
            self.start_writer(state);
        }
    }

    /// Gives the socket what it takes without waiting.
    fn send(&self, state: &mut State) {
        if state.writer_bytes.is_none() && !state.broken {
            match socket::send_nonblocking(&self.socket, &state.unsent) {
                Ok(sent) => {
                    state.unsent.drain(..sent);
                    state.free_room();
                }
                Err(_gone) => self.give_up(state),
            }
        }
    }

    fn start_writer(self: &Arc<Output>, state: &mut State) {
        let output = Arc::clone(self);
        let thread = thread::Builder::new()
            .name(format!("client-out-{}", self.address))
            .stack_size(WRITER_STACK_BYTES);
        match thread.spawn(move || output.write_remainder()) {
            Ok(_) => state.writer_bytes = Some(0),
            Err(error) => {
                log::warn!("no thread to write to client {}: {error}", self.address);
                self.give_up(state);
            }
        }
    }

    /// The body of the writer thread: blocks on the socket until nothing is left.
    fn write_remainder(&self) {
        loop {
            let chunk = {
                let mut state = self.state.lock();
                if state.unsent.is_empty() {
                    // Only a little at a time of what was held back: others wait for the lock.
                    state.print_due(WRITE_BYTES_MAX);
                }
                let chunk = std::mem::take(&mut state.unsent);
                if chunk.is_empty() || state.broken {
                    state.free_room();
                    state.writer_bytes = None;
                    drop(state);
                    self.progress.notify_all();
                    return;
                }
                state.writer_bytes = Some(chunk.len());
                chunk
            };
            if !self.write_in_time(&chunk) {
                self.cut();
            }
        }
    }

    /// Blocks until the socket has taken all of it. Returns `false` if the client has gone, or
    /// takes nothing for too long.
    fn write_in_time(&self, mut chunk: &[u8]) -> bool {
        // As long as a client has to send a request that it has begun.
        let patience = Duration::from_millis(self.limits.request_arrival_ms);
        if self.socket.set_write_timeout(Some(patience)).is_err() {
            return false;
        }
        while !chunk.is_empty() {
            match (&self.socket).write(&chunk[..chunk.len().min(WRITE_BYTES_MAX)]) {
                Ok(count @ 1..) => {
                    chunk = &chunk[count..];
                    self.state.lock().writer_bytes = Some(chunk.len());
                    self.progress.notify_all();
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    let address = &self.address;
                    log::warn!(
                        "client {address} does not read its replies: closing its connection"
                    );
                    return false;
                }
                _gone => return false,
            }
        }
        true
    }

    fn give_up(&self, state: &mut State) {
        state.broken = true;
        state.unsent = Vec::new();
        state.long_queries = VecDeque::new();
        let _already_closed = self.socket.shutdown(Shutdown::Both);
        self.progress.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::net::TcpListener;

    use super::*;
    use crate::kv::StateMachine;
    use crate::kv::command::{Bytes, Outcome, Query};

    /// A connection, and the client at its other end.
    fn connected(limits: Limits) -> (Arc<Output>, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").expect("there is a port");
        let address = listener.local_addr().expect("it is bound");
        let client = TcpStream::connect(address).expect("somebody listens");
        let (socket, _) = listener.accept().expect("somebody has come");
        socket::prepare_for_client(&socket).expect("it is open");
        (Output::new("test".to_owned(), socket, Arc::new(limits)), client)
    }

    fn expected(count: usize) -> Vec<Expected> {
        vec![Expected { dialect: Dialect::UNKNOWN, bytes: 1, joins: false, due: None }; count]
    }

    fn long_reply() -> Reply {
        Reply::Value(Bytes::from(vec![b'x'; 1 << 20]))
    }

    /// What is done as one is answered as one: by a list, or by one answer that holds for all. A
    /// reply that is a list, such as that of MGET, is not taken apart.
    #[test]
    fn each_request_of_a_run_gets_a_reply() {
        let (output, mut client) = connected(Limits::default());
        let mut asked = expected(7);
        for place in [1, 3, 4] {
            asked[place].joins = true;
        }
        let first = output.expect(asked).0;
        let list =
            |texts: &[&'static str]| Reply::List(texts.iter().map(|it| Reply::Text(it)).collect());
        let replies = [Reply::Ok, list(&["a", "b", "c"]), list(&["d", "e"]), Reply::Ok];
        output.complete([0, 2, 5, 6].map(|at| Slot(first + at)).into_iter().zip(replies));
        let expected = "+OK\r\n+OK\r\n+a\r\n+b\r\n+c\r\n*2\r\n+d\r\n+e\r\n+OK\r\n";
        let mut received = vec![0; expected.len()];
        client.read_exact(&mut received).expect("it is sent");
        assert_eq!(String::from_utf8_lossy(&received), expected);
    }

    /// Thousands of unused connections stay open: one long reply, or many short ones, must not cost
    /// a megabyte for ever.
    #[test]
    fn a_connection_at_rest_keeps_little_room() {
        let (output, mut client) = connected(Limits::default());
        let mut received = vec![0; (1 << 20) + "+\n".len()];
        let mut ask = |count: usize, reply: &Reply, bytes: usize| {
            let first = output.expect(expected(count)).0;
            output.complete((first..).take(count).map(|slot| (Slot(slot), reply.clone())));
            client.read_exact(&mut received[..bytes]).expect("it is sent");
        };
        ask(1, &long_reply(), (1 << 20) + "+\n".len());
        ask(1000, &Reply::Ok, 1000 * "+OK\n".len());
        let state = output.wait_until(State::is_done);
        assert!(state.unsent.capacity() <= ROOM_BYTES_KEPT, "{}", state.unsent.capacity());
        assert!(state.waiting.capacity() < 1000, "{}", state.waiting.capacity());
    }

    /// A server that stops would wait for seconds for a client that reads its feed slowly, or not.
    #[test]
    fn nobody_waits_for_the_reader_of_a_feed() {
        let (output, client) = connected(Limits::default());
        let more_than_the_kernel_takes = Reply::Value(Bytes::from(vec![b'x'; 32 << 20]));
        output.push(Dialect::UNKNOWN, [more_than_the_kernel_takes]);
        assert!(!output.is_done(), "these could be replies");
        output.set_feeding(true);
        assert!(output.is_done());
        output.expect(expected(1));
        assert!(!output.is_done(), "a request waits for its reply");
        drop(client);
    }

    /// A long query holds the store as it was when the query was asked. A client that does not read
    /// must not prolong that: all that changes meanwhile would be kept twice.
    #[test]
    fn a_long_question_waits_for_no_client_to_read() {
        let (output, client) = connected(Limits { unread_reply_bytes: 0, ..Limits::default() });
        let count = 64; // more than the kernel takes
        let first = output.expect(expected(count)).0;
        output.complete((first..).take(count).map(|slot| (Slot(slot), long_reply())));
        assert!(output.state.lock().holds_back());
        let slot = output.expect(expected(1));
        let query = Query::Keys { pattern: Bytes::from(b"*".to_vec()) };
        let Outcome::Frozen(frozen) = StateMachine::default().query(&query, 0, 1000) else {
            panic!("a question about all keys is answered elsewhere");
        };
        output.answer_later(slot, *frozen);
        let mut state = output.state.lock();
        let is_asked = |state: &mut State| state.has_query_thread;
        output.progress.wait_while_for(&mut state, is_asked, Duration::from_secs(20));
        assert!(!state.has_query_thread, "it is answered");
        assert!(state.holds_back(), "nothing has been read");
        drop((state, client));
    }
}
