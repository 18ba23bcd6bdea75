//! The handshake thread: runs the TLS handshakes of all new clients, and passes each connection on
//! when it is ready for requests.
//!
//! It polls the sockets and never waits for one, so a slow client delays no other. The public-key
//! operations run here too, so they delay no request.
//!
//! While the limit on pending handshakes is reached, new connections wait in the listen backlog.
//! That is all a burst of healthy clients needs. Stalled clients would make the others wait for
//! their deadlines, so the oldest handshake is evicted once it has had a grace period.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpStream};
use std::os::fd::AsRawFd;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, Sender, bounded};
use mio::unix::SourceFd;
use mio::{Events, Interest, Poll, Token, Waker};

use crate::limits::{CLIENT_HANDSHAKE_GRACE_MS, CLIENT_HANDSHAKE_QUEUE_MAX};
use crate::node::client::ClientSocket;
use crate::node::client::handshake::{Failure, Handshake, Step};
use crate::node::shared::log_sampler::LogSampler;
use crate::tls::Credentials;

const GRACE: Duration = Duration::from_millis(CLIENT_HANDSHAKE_GRACE_MS);

/// Sockets reported per round.
const EVENTS_MAX: usize = 1024;

/// The tokens of handshakes start at 1.
const WAKER: Token = Token(0);

/// How the thread treats connections.
pub struct Policy {
    /// The certificate. Each handshake uses the one that is current at its first byte.
    pub credentials: Arc<Credentials>,
    /// `tls.handshake_ms`.
    pub timeout: Duration,
    /// Clients without TLS are served too.
    pub allows_plain_text: bool,
    /// How many handshakes may be pending now.
    pub pending_max: Box<dyn Fn() -> usize + Send>,
    /// Takes a connection that is ready for requests. It must not block.
    pub admit: Box<dyn Fn(ClientSocket, SocketAddr) + Send>,
}

/// The channel to the handshake thread.
pub struct HandshakeQueue {
    connections: Sender<(TcpStream, SocketAddr)>,
    waker: Waker,
}

impl HandshakeQueue {
    /// Hands off a new connection. Blocks while the thread takes no more.
    pub fn push(&self, socket: TcpStream, address: SocketAddr) {
        let sent = self.connections.send((socket, address));
        sent.expect("the handshake thread runs until the process exits");
        if let Err(error) = self.waker.wake() {
            log::error!("cannot wake the handshake thread: {error}");
        }
    }
}

/// The state of the handshake thread.
pub struct Handshaker {
    policy: Policy,
    poll: Poll,
    queue: Receiver<(TcpStream, SocketAddr)>,
    /// Tokens increase, so the first entry is the oldest and has the next deadline.
    pending: BTreeMap<Token, Handshake>,
    last_token: Token,
    warnings: LogSampler,
}

impl Handshaker {
    /// A thread without handshakes, and the channel to it.
    pub fn new(policy: Policy) -> io::Result<(Handshaker, HandshakeQueue)> {
        let poll = Poll::new()?;
        let waker = Waker::new(poll.registry(), WAKER)?;
        let (connections, queue) = bounded(CLIENT_HANDSHAKE_QUEUE_MAX);
        let (pending, warnings) = Default::default();
        let handshaker = Handshaker { policy, poll, queue, pending, last_token: WAKER, warnings };
        Ok((handshaker, HandshakeQueue { connections, waker }))
    }

    /// The body of the thread.
    pub fn run(mut self) {
        let mut events = Events::with_capacity(EVENTS_MAX);
        loop {
            if let Err(error) = self.poll.poll(&mut events, self.timeout()) {
                assert_eq!(error.kind(), ErrorKind::Interrupted, "cannot poll handshakes: {error}");
            }
            // Taken first: the time that this round takes is not a delay of any client's.
            let now = Instant::now();
            events.iter().for_each(|event| self.advance(event.token()));
            while let Some(token) = self.older_than(self.policy.timeout, now) {
                self.give_up(token, &Failure::TimedOut(self.policy.timeout.as_millis()));
            }
            self.take_new_connections(now);
        }
    }

    /// Until the next deadline, or until a connection that waits can evict the oldest.
    fn timeout(&self) -> Option<Duration> {
        let (_, oldest) = self.pending.first_key_value()?;
        let timeout = self.policy.timeout;
        let age_max = if self.queue.is_empty() { timeout } else { timeout.min(GRACE) };
        Some(age_max.saturating_sub(oldest.started.elapsed()))
    }

    fn older_than(&self, age: Duration, now: Instant) -> Option<Token> {
        let (token, oldest) = self.pending.first_key_value()?;
        (now.saturating_duration_since(oldest.started) >= age).then_some(*token)
    }

    fn take_new_connections(&mut self, now: Instant) {
        // Only those queued now, so that handshakes in progress go before new ones.
        for _ in 0..self.queue.len() {
            while self.pending.len() >= (self.policy.pending_max)().max(1) {
                let Some(oldest) = self.older_than(GRACE, now) else { return };
                self.give_up(oldest, &Failure::Evicted);
            }
            let Ok((socket, address)) = self.queue.try_recv() else { return };
            self.register(Handshake::new(socket, address, Instant::now()));
        }
    }

    fn register(&mut self, handshake: Handshake) {
        self.last_token.0 += 1;
        let (token, interest) = (self.last_token, Interest::READABLE | Interest::WRITABLE);
        let mut source = SourceFd(&handshake.socket().as_raw_fd());
        match self.poll.registry().register(&mut source, token, interest) {
            Ok(()) => drop(self.pending.insert(token, handshake)),
            Err(error) => {
                log::warn!("closing client {}: cannot poll its socket: {error}", handshake.address);
            }
        }
    }

    fn advance(&mut self, token: Token) {
        let Some(handshake) = self.pending.get_mut(&token) else { return };
        let failure = match handshake.advance(&self.policy.credentials) {
            Step::Pending => return,
            Step::Closed => return drop(self.remove(token)),
            Step::Established => return self.admit(token),
            Step::PlainText if self.policy.allows_plain_text => return self.admit(token),
            Step::PlainText => Failure::PlainText,
            Step::Failed(failure) => failure,
        };
        warn(&self.warnings, handshake.address, &failure);
        handshake.refuse(&failure);
        self.advance(token); // discards the input that has already been reported
    }

    /// Ends a handshake that has had its time.
    fn give_up(&mut self, token: Token, failure: &Failure) {
        // Bytes that have already arrived are not late, even if this process was paused.
        self.advance(token);
        let Some(handshake) = self.remove(token) else { return };
        if handshake.is_silent() && self.policy.allows_plain_text {
            // A TLS client would have begun by now, and a plain one may idle indefinitely.
            let address = handshake.address;
            (self.policy.admit)(handshake.finish(), address);
        } else if !handshake.is_refused() {
            warn(&self.warnings, handshake.address, failure);
        }
    }

    fn admit(&mut self, token: Token) {
        if let Some(handshake) = self.remove(token) {
            let address = handshake.address;
            (self.policy.admit)(handshake.finish(), address);
        }
    }

    fn remove(&mut self, token: Token) -> Option<Handshake> {
        let handshake = self.pending.remove(&token)?;
        let _only_causes_ignored_events =
            self.poll.registry().deregister(&mut SourceFd(&handshake.socket().as_raw_fd()));
        Some(handshake)
    }
}

fn warn(warnings: &LogSampler, address: SocketAddr, failure: &Failure) {
    let reason = failure.to_string();
    // Reasons that differ only in a date or a number are one event.
    let event: String = reason.chars().filter(|it| !it.is_ascii_digit()).collect();
    if let Some(times) = warnings.count(&event, Instant::now()) {
        log::warn!("refusing client {address} times={times}: {reason}");
    }
}
