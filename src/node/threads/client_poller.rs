//! A polling thread: serves its share of the clients while many connections are open.
//!
//! This is the one departure from blocking sockets. Each round reads from every socket that is
//! ready and submits all requests together. The clients therefore share one lock, one frame to each
//! peer and one ReadIndex request. An idle client costs no thread. [`Pollers`] keeps that so
//! when there are several such threads.
//!
//! Readiness is edge-triggered: the system reports a socket once, and the poller must remember that
//! it may hold more. Input that waits inside TLS is never reported at all.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::mem;
use std::os::fd::AsRawFd;
use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::time::{Duration, Instant};

use foldhash::HashMap;
use mio::unix::SourceFd;
use mio::{Events, Interest, Poll, Token, Waker};

use super::client_driver::{self, Next};
use crate::node::client::read_ahead::ReadAheadStatus;
use crate::node::client::{
    Client, ClientSocket, Connection, Flushed, PollEvent, PollQueue, Pollers, REQUESTS_MAX,
    Submission,
};
use crate::node::context::Node;
use crate::node::error::ServeError;
use crate::node::ext::pubsub::arrival_order::HeldPublishers;
use crate::node::spawner::Spawner;
use crate::node::{clock, fast_path};
use crate::server::gateway::ClientId;

const READ_BYTES: usize = 64 * 1024;

/// Sockets reported per round.
const EVENTS_MAX: usize = 1024;

/// Client ids start at 1.
const WAKER: Token = Token(0);

/// The state of a polling thread.
pub struct Poller {
    /// `None` in the simulator, which reports the events of its sockets itself.
    poll: Option<Poll>,
    queue: Arc<PollQueue>,
    entries: HashMap<ClientId, Entry>,
    /// Clients to be served in the next round without waiting for an event.
    runnable: Vec<ClientId>,
    /// Each entry's `deadline`, ordered.
    deadlines: BTreeSet<(Instant, ClientId)>,
    requests: Vec<Submission>,
    publishers: HeldPublishers,
    received: Vec<u8>,
    read_buffer: Vec<u8>,
    write_buffer: Vec<u8>,
}

struct Entry {
    client: Arc<Client>,
    next: Next,
    /// The socket may hold unread bytes.
    is_readable: bool,
    /// The client has shut down its side, so reading must continue until that is seen.
    is_read_closed: bool,
    is_runnable: bool,
    /// The client is one of the [`HeldPublishers`].
    is_held: bool,
    /// As of the client's last turn.
    is_unauthenticated: bool,
    /// While the socket is full: when the client is disconnected for not reading.
    write_deadline: Option<Instant>,
    /// When a waiting connection may take the input that its socket has.
    read_ahead_at: Option<Instant>,
}

impl Entry {
    fn read_deadline(&self) -> Option<Instant> {
        if let Next::Read { deadline } = self.next { deadline } else { None }
    }

    fn deadline(&self) -> Option<Instant> {
        self.read_deadline().into_iter().chain(self.write_deadline).chain(self.read_ahead_at).min()
    }

    fn can_read(&self) -> bool {
        self.is_readable && matches!(self.next, Next::Read { .. })
    }

    /// Reads once, or reports that the deadline has passed.
    fn read(&mut self, node: &Node, received: &mut Vec<u8>, buffer: &mut [u8], now: Instant) {
        let is_late = self.read_deadline().is_some_and(|deadline| deadline <= now);
        // Bytes that have already arrived are not late, even if this process was paused.
        if !self.can_read() && !is_late {
            return;
        }
        let client = &self.client;
        let bytes_max = client_driver::read_bytes_max(node, client, self.is_unauthenticated)
            .unwrap_or(READ_BYTES);
        match client.socket.receive_nonblocking(received, &mut buffer[..bytes_max]) {
            Ok(0) => client.end_of_input(),
            Ok(bytes) => {
                self.is_readable =
                    self.is_read_closed || bytes >= bytes_max || client.socket.has_buffered_input();
            }
            Err(error) => match error.kind() {
                ErrorKind::Interrupted => {}
                ErrorKind::WouldBlock if is_late => {
                    client.with_connection(Connection::read_timed_out);
                }
                ErrorKind::WouldBlock => self.is_readable = false,
                _ => client_driver::read_failed(node, client, &error),
            },
        }
    }

    /// Reads for a connection that waits. Returns whether that has left more to do.
    fn read_ahead(&mut self, node: &Node, buffer: &mut [u8]) -> bool {
        self.read_ahead_at = None;
        if self.next != Next::Wait || !self.is_readable {
            return false;
        }
        match client_driver::read_ahead(node, &self.client, buffer) {
            ReadAheadStatus::Idle => {}
            ReadAheadStatus::Drained => self.is_readable = false,
            ReadAheadStatus::Postponed(time) => self.read_ahead_at = Some(time),
            ReadAheadStatus::More => {
                self.client.check_presence();
                return true;
            }
        }
        false
    }

    /// Writes once. Returns whether that has left more to do.
    fn write(&mut self, node: &Node, buffer: &mut Vec<u8>, now: Instant) -> bool {
        let flushed = self.client.flush(buffer, ClientSocket::send_nonblocking);
        let timeout = Duration::from_millis(node.config.limits.request_arrival_ms);
        let deadline = self.write_deadline.unwrap_or(now + timeout);
        self.write_deadline = (flushed == Flushed::Stalled).then_some(deadline);
        if self.write_deadline.take_if(|deadline| *deadline <= now).is_some() {
            match timeout.checked_sub(self.client.stalled_for()) {
                Some(remaining) => self.write_deadline = Some(now + remaining),
                None => client_driver::abort_stalled(&self.client),
            }
        }
        flushed == Flushed::More
    }
}

pub fn prepare(threads: &Spawner<Node>, count: usize) -> Result<Pollers, ServeError> {
    let prepare_one = |number| {
        let poll = Poll::new()?;
        let waker = Waker::new(poll.registry(), WAKER)?;
        let thread = threads.lazy("client-poller", move |node| {
            Poller::new(Some(poll), node.pollers.get(number)).run(node)
        });
        Ok(PollQueue::new(Some(waker), thread))
    };
    let queues: io::Result<_> = (0..count).map(prepare_one).collect();
    let failure = |source| ServeError::System { doing: "creating the poller", source };
    queues.map(Pollers::new).map_err(failure)
}

impl Poller {
    pub fn new(poll: Option<Poll>, queue: Arc<PollQueue>) -> Poller {
        Poller {
            poll,
            queue,
            entries: HashMap::default(),
            runnable: Vec::new(),
            deadlines: BTreeSet::new(),
            requests: Vec::new(),
            publishers: HeldPublishers::default(),
            received: Vec::new(),
            read_buffer: vec![0; READ_BYTES],
            write_buffer: Vec::new(),
        }
    }

    fn run(mut self, node: &Arc<Node>) {
        let mut events = Events::with_capacity(EVENTS_MAX);
        loop {
            let turn = self.queue.turns.begin(); // ext::pubsub
            self.wait(node, &mut events);
            for event in &events {
                let id = ClientId(event.token().0 as u64);
                let is_read_closed = event.is_read_closed() || event.is_error();
                self.take_socket_event(id, event.is_readable(), is_read_closed);
            }
            self.run_round(node);
            self.queue.turns.end(turn, node.pollers.besides(&self.queue)); // ext::pubsub
            node.memory.defragmenter.collect_if_due();
        }
    }

    pub fn run_round(&mut self, node: &Arc<Node>) {
        let now = clock::now();
        self.take_expired(now);
        self.release_publishers(node, now);
        self.serve_runnable(node, now);
        // Replies go out second, so that the new requests are replicated in the meantime.
        self.take_queue_events();
        self.serve_runnable(node, now);
    }

    /// Whether a round would have work even without an event of a socket or a deadline.
    pub fn is_busy(&self) -> bool {
        let has_publishers = self.queue.turns.is_wanted() || self.publishers.can_release();
        !self.runnable.is_empty() || !self.queue.events.is_empty() || has_publishers
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        let first = self.deadlines.first().map(|(at, _)| *at);
        first.into_iter().chain(self.publishers.deadline()).min()
    }

    fn wait(&mut self, node: &Node, events: &mut Events) {
        let until = |at: Instant| at.saturating_duration_since(clock::now());
        // In this order, so that a sender sees the flag or this thread sees the event.
        self.queue.may_sleep.store(!self.is_busy(), SeqCst);
        let timeout = match self.is_busy() {
            true => Some(Duration::ZERO),
            false => {
                let until_batch = node.pollers.batch_due_in(&self.queue, clock::now);
                self.next_deadline().map(until).into_iter().chain(until_batch).min()
            }
        };
        if let Some(Err(error)) = self.poll.as_mut().map(|poll| poll.poll(events, timeout)) {
            assert_eq!(error.kind(), ErrorKind::Interrupted, "cannot poll the clients: {error}");
        }
        self.queue.may_sleep.store(false, SeqCst);
    }

    pub fn take_socket_event(&mut self, id: ClientId, is_readable: bool, is_read_closed: bool) {
        let Some(entry) = self.entries.get_mut(&id) else { return };
        if is_read_closed {
            entry.client.check_presence();
        }
        entry.is_read_closed |= is_read_closed;
        entry.is_readable |= is_readable || entry.is_read_closed;
        mark_runnable(entry, &mut self.runnable);
    }

    fn take_expired(&mut self, now: Instant) {
        for (_, id) in self.deadlines.iter().take_while(|(deadline, _)| *deadline <= now) {
            let entry = self.entries.get_mut(id).expect("only entries have deadlines");
            mark_runnable(entry, &mut self.runnable);
        }
    }

    fn release_publishers(&mut self, node: &Node, now: Instant) {
        while let Some((id, mut requests)) = self.publishers.release(&self.queue) {
            // Publishers are held only with several threads, so the batch takes all requests.
            node.pollers.collect(&mut requests, now);
            let entry = self.entries.get_mut(&id).expect("a held client is not closed");
            entry.is_held = false;
            mark_runnable(entry, &mut self.runnable);
        }
    }

    fn take_queue_events(&mut self) {
        // Only what is queued now: other threads may keep adding.
        for _ in 0..self.queue.events.len() {
            let id = match self.queue.events.try_recv() {
                Ok(PollEvent::Register(client)) => self.register(client),
                Ok(PollEvent::Ready(id)) => id,
                Err(_) => return,
            };
            if let Some(entry) = self.entries.get_mut(&id) {
                entry.client.unschedule();
                mark_runnable(entry, &mut self.runnable);
            }
        }
    }

    fn register(&mut self, client: Arc<Client>) -> ClientId {
        let id = client.id;
        let interest = Interest::READABLE | Interest::WRITABLE;
        let registered = usize::try_from(id.0).map_err(io::Error::other).and_then(|token| {
            let Some(poll) = &self.poll else { return Ok(()) };
            let mut source = SourceFd(&client.socket.tcp().as_raw_fd());
            poll.registry().register(&mut source, Token(token), interest)
        });
        if let Err(error) = registered {
            log::warn!("closing client {}: cannot poll its socket: {error}", client.address);
            client.abort();
        }
        // The system also reports an end that precedes the registration. The simulator does not.
        let has_unreported_end = self.poll.is_none() && client.socket.is_read_closed();
        let entry = Entry {
            client,
            next: Next::Continue,
            is_readable: true,
            is_read_closed: false,
            is_runnable: false,
            is_held: false,
            is_unauthenticated: true,
            write_deadline: None,
            read_ahead_at: None,
        };
        self.entries.insert(id, entry);
        if has_unreported_end {
            self.take_socket_event(id, true, true);
        }
        id
    }

    fn serve_runnable(&mut self, node: &Arc<Node>, now: Instant) {
        for id in mem::take(&mut self.runnable) {
            self.serve(node, id, now);
            if self.requests.len() >= REQUESTS_MAX {
                self.submit(node, now);
            }
        }
        self.submit(node, now);
    }

    fn submit(&mut self, node: &Node, now: Instant) {
        node.pollers.collect(&mut self.requests, now);
        client_driver::submit(node, &mut self.requests); // those that the batch has not taken
        if node.pollers.batch_due_in(&self.queue, clock::now) == Some(Duration::ZERO) {
            fast_path::submit(node, |server| node.pollers.submit_batch(server));
        }
    }

    /// One client's turn: at most one read and one write, unless it reads ahead.
    fn serve(&mut self, node: &Arc<Node>, id: ClientId, now: Instant) {
        let entry = self.entries.get_mut(&id).expect("only entries are runnable");
        entry.is_runnable = false;
        if let Some(deadline) = entry.deadline() {
            self.deadlines.remove(&(deadline, id));
        }
        if entry.is_held {
            return;
        }
        let received = &mut self.received;
        let requests = &mut self.requests;
        let earlier_requests = requests.len();
        entry.read(node, received, &mut self.read_buffer, now);
        let (next, report) = client_driver::advance(node, &entry.client, received, now, requests);
        entry.next = next;
        entry.is_unauthenticated = report.is_unauthenticated;
        if entry.next == Next::Close {
            return self.close(node, id);
        }
        if report.is_publishing && node.pollers.are_several() {
            entry.is_held = true;
            let requests = requests.split_off(earlier_requests);
            self.publishers.hold(&node.pollers, &self.queue, id, requests);
        }
        let mut has_more = entry.write(node, &mut self.write_buffer, now);
        has_more |= entry.read_ahead(node, &mut self.read_buffer);
        if has_more || entry.next == Next::Continue || entry.can_read() {
            mark_runnable(entry, &mut self.runnable);
        }
        self.deadlines.extend(entry.deadline().map(|deadline| (deadline, id)));
    }

    fn close(&mut self, node: &Arc<Node>, id: ClientId) {
        let Some(Entry { client, .. }) = self.entries.remove(&id) else { return };
        if let Some(poll) = &self.poll {
            let _never_registered =
                poll.registry().deregister(&mut SourceFd(&client.socket.tcp().as_raw_fd()));
        }
        self.queue.clients.fetch_sub(1, Relaxed);
        client_driver::close(node, &client);
    }
}

fn mark_runnable(entry: &mut Entry, runnable: &mut Vec<ClientId>) {
    if !mem::replace(&mut entry.is_runnable, true) {
        runnable.push(entry.client.id);
    }
}
