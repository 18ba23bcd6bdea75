//! One benchmark client: a non-blocking connection and its in-flight requests.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, Read, Write};
use std::time::{Duration, Instant};

use mio::net::TcpStream;

use super::stats::Stats;
use super::wire::{BorrowedReply, ErrorClass, Protocol};
use super::workload::{Outcome, Request, Workload};
use crate::cli::client::{Rejection, Stream};

/// State shared by all clients. They run on one thread, so it needs no lock.
pub struct Shared {
    pub workload: Workload,
    pub stats: Stats,
    pub protocol: Protocol,
    /// The most requests that a client has in flight. A closed loop always has that many.
    pub pipeline: usize,
    pub is_open_loop: bool,
}

pub enum State {
    /// Disconnected until this time.
    Backoff(Instant),
    /// Connecting since this time.
    Connecting(TcpStream, Instant),
    /// In the TLS handshake or AUTH since this time.
    Establishing(Stream<TcpStream>, Instant),
    Connected(Stream<TcpStream>),
}

/// Why a connection ends.
#[derive(Debug)]
pub enum Closed {
    /// It failed, timed out or violated the protocol.
    Failed(String),
    /// The client closed it with nothing in flight.
    Drained,
    /// TLS or authentication failed, or the user lacks a right.
    Denied(String),
}

impl From<io::Error> for Closed {
    fn from(error: io::Error) -> Closed {
        let text = error.to_string();
        if Rejection::is_denial(&error) { Closed::Denied(text) } else { Closed::Failed(text) }
    }
}

pub struct Client {
    pub state: State,
    /// The position of the server that the client is connected or connecting to.
    pub server: usize,
    /// How many servers the client has given up on since it last used its preferred server.
    pub failures: usize,
    /// Send no more requests, and disconnect once all replies have arrived.
    pub draining: bool,
    /// A request has been sent on this connection.
    has_sent: bool,
    /// Oldest first, which is the order of the replies.
    in_flight: VecDeque<Request>,
    output: Vec<u8>,
    /// Bytes of `output` that have been sent.
    sent_bytes: usize,
    /// The start of a reply whose end has not arrived.
    partial_reply: Vec<u8>,
}

impl Client {
    /// The client connects at the driver's first sweep.
    pub fn new(now: Instant) -> Client {
        Client {
            state: State::Backoff(now),
            server: 0,
            failures: 0,
            draining: false,
            has_sent: false,
            in_flight: VecDeque::new(),
            output: Vec::new(),
            sent_bytes: 0,
            partial_reply: Vec::new(),
        }
    }

    /// Fills the pipeline of a new connection.
    pub fn fill_pipeline(&mut self, shared: &mut Shared) -> Result<(), Closed> {
        self.refill(shared, Instant::now());
        self.send()
    }

    /// Records the replies that have arrived, and sends a new request for each.
    ///
    /// `until_eof`: the server has closed the connection and no further event will report it, so
    /// keep reading after a short read.
    pub fn receive(
        &mut self,
        buffer: &mut [u8],
        until_eof: bool,
        shared: &mut Shared,
    ) -> Result<(), Closed> {
        while let State::Connected(stream) = &mut self.state {
            let count = match stream.read(buffer) {
                Ok(0) => return Err(Closed::Failed("the server closed the connection".to_owned())),
                Ok(count) => count,
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(error) => return Err(error.into()),
            };
            let may_have_more = count == buffer.len() || stream.has_input();
            let read = &buffer[..count];
            if self.partial_reply.is_empty() {
                let used = self.take_replies(read, shared)?;
                self.partial_reply.extend_from_slice(&read[used..]);
            } else {
                let mut bytes = std::mem::take(&mut self.partial_reply);
                bytes.extend_from_slice(read);
                let used = self.take_replies(&bytes, shared)?;
                bytes.drain(..used);
                self.partial_reply = bytes;
            }
            if !may_have_more && !until_eof {
                break;
            }
        }
        self.send()?;
        if self.draining && self.in_flight.is_empty() { Err(Closed::Drained) } else { Ok(()) }
    }

    /// Consumes all complete replies and returns their total length.
    fn take_replies(&mut self, bytes: &[u8], shared: &mut Shared) -> Result<usize, Closed> {
        let now = Instant::now();
        let mut used = 0;
        loop {
            let (length, reply) = match shared.protocol.reply(&bytes[used..]) {
                Ok(None) => return Ok(used),
                Ok(Some(reply)) => reply,
                Err(_) => {
                    let start = &bytes[used..bytes.len().min(used + 60)];
                    let text = String::from_utf8_lossy(start).into_owned();
                    shared.stats.failures.keep_example("nonsense", || text);
                    if let Some(request) = self.in_flight.pop_front() {
                        shared.stats.record(&request, Outcome::InvalidReply, now);
                    }
                    return Err(Closed::Failed("protocol error".to_owned()));
                }
            };
            used += length;
            if let BorrowedReply::Error(error) = reply
                && let Some(denial) = Rejection::in_reply(error)
            {
                return Err(Closed::Denied(denial.to_string()));
            }
            let Some(request) = self.in_flight.pop_front() else {
                return Err(Closed::Failed(format!("unsolicited reply {}", excerpt(reply))));
            };
            let outcome = shared.workload.classify(&request, reply);
            shared.stats.record(&request, outcome, now);
            if let Some(kind) = failure_kind(outcome) {
                shared.stats.failures.keep_example(kind, || excerpt(reply));
                // The server would refuse the next request too, in a busy loop.
                self.draining |= outcome == Outcome::Failed(ErrorClass::Refused);
            }
            self.refill(shared, now);
        }
    }

    /// In a closed loop, queues requests until the pipeline is full.
    fn refill(&mut self, shared: &mut Shared, now: Instant) {
        while !shared.is_open_loop
            && self.can_take_request(shared)
            && self.queue_request(shared, now, now)
        {}
    }

    pub fn can_take_request(&self, shared: &Shared) -> bool {
        let is_connected = matches!(self.state, State::Connected(_));
        is_connected && !self.draining && self.in_flight.len() < shared.pipeline
    }

    /// Queues one request. Returns `false` if the workload is exhausted.
    pub fn queue_request(&mut self, shared: &mut Shared, due_at: Instant, now: Instant) -> bool {
        let is_first = !std::mem::replace(&mut self.has_sent, true);
        let request = shared.workload.next_request(now, is_first, &mut self.output);
        self.in_flight.extend(request.map(|request| Request { due_at, ..request }));
        request.is_some()
    }

    /// Writes as much as the socket accepts.
    pub fn send(&mut self) -> Result<(), Closed> {
        let State::Connected(stream) = &mut self.state else { return Ok(()) };
        while self.sent_bytes < self.output.len() {
            match stream.write(&self.output[self.sent_bytes..]) {
                Ok(count) => self.sent_bytes += count,
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error.into()),
            }
        }
        self.output.clear();
        self.sent_bytes = 0;
        Ok(())
    }

    pub fn in_flight_count(&self) -> usize {
        self.in_flight.len()
    }

    pub fn has_timed_out(&self, now: Instant, timeout: Duration) -> bool {
        self.in_flight.front().is_some_and(|request| now - request.sent_at > timeout)
    }

    /// Closes the connection, counts its in-flight requests as lost, and backs off until `until`.
    pub fn disconnect(&mut self, stats: &mut Stats, now: Instant, until: Instant) {
        for request in self.in_flight.drain(..) {
            stats.record(&request, Outcome::Lost, now);
        }
        *self = Client { server: self.server, failures: self.failures, ..Client::new(until) };
    }
}

fn failure_kind(outcome: Outcome) -> Option<&'static str> {
    match outcome {
        Outcome::Done | Outcome::Absent | Outcome::Lost => None,
        Outcome::Failed(ErrorClass::Refused) => Some("refused"),
        Outcome::Failed(ErrorClass::Unknown) => Some("unknown"),
        Outcome::Failed(ErrorClass::InvalidRequest) => Some("wrong"),
        Outcome::InvalidReply => Some("nonsense"),
    }
}

fn excerpt(reply: BorrowedReply<'_>) -> String {
    let (sign, text) = match reply {
        BorrowedReply::Text(text) => ("+", text),
        BorrowedReply::Error(text) => ("-", text),
        BorrowedReply::Integer(digits) => (":", digits),
        BorrowedReply::Nil => ("_", &b""[..]),
    };
    let shown = &text[..text.len().min(100)];
    format!("{sign}{}", String::from_utf8_lossy(shown))
}
