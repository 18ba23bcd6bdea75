//! The handshake thread: runs the TLS handshakes of all new clients, and passes each connection on
//! when it is ready for requests.
//!
//! It polls the sockets and never waits for one, so a slow client delays no other. The public-key
//! operations run here too, so they delay no request.
//!
//! While the limit on pending handshakes is exceeded, new connections wait in the listen backlog.
//! Stalled clients would make them wait for long, so `eviction.rs` picks a handshake to end early.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpStream};
use std::os::fd::AsRawFd;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, Sender, unbounded};
use mio::unix::SourceFd;
use mio::{Events, Interest, Poll, Token, Waker};

use super::eviction::{self, Candidates, Group};
use super::handshake::{Failure, Handshake, Step};
use crate::config::{ServerConfig, TlsMode};
use crate::locks::{Condvar, Mutex};
use crate::node::client::ClientSocket;
use crate::node::error::ServeError;
use crate::node::logging::sampler::LogSampler;
use crate::node::spawner::spawn;
use crate::transport::tls::TlsCredentials;

/// How often a blocked acceptor checks whether the limit has risen.
const LIMIT_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Sockets reported per round.
const EVENTS_MAX: usize = 1024;

/// The tokens of handshakes start at 1.
const WAKER: Token = Token(0);

/// How many handshakes may be pending now.
type PendingMax = Box<dyn Fn() -> usize + Send + Sync>;
/// Takes a connection that is ready for requests. It must not wait for a client.
type Admit = Box<dyn Fn(ClientSocket, SocketAddr) + Send + Sync>;

/// Starts the thread, if clients may use TLS.
pub fn start(
    config: &ServerConfig,
    credentials: Option<&Arc<TlsCredentials>>,
    pending_max: PendingMax,
    admit: Admit,
) -> Result<Option<Arc<Handshakes>>, ServeError> {
    let settings = config.tls.as_ref().filter(|tls| tls.clients != TlsMode::Off);
    let Some((tls, credentials)) = settings.zip(credentials) else { return Ok(None) };
    let failure = |source| ServeError::System { doing: "creating a poller", source };
    let poll = Poll::new().map_err(failure)?;
    let (connections, queue) = unbounded();
    let shared = Arc::new(Handshakes {
        credentials: Arc::clone(credentials),
        timeout: Duration::from_millis(tls.handshake_ms),
        allows_plain_text: tls.clients == TlsMode::Optional,
        pending_max,
        admit,
        connections,
        waker: Waker::new(poll.registry(), WAKER).map_err(failure)?,
        count: Mutex::new(0),
        ended: Condvar::new(),
    });
    let thread = Handshaker {
        shared: Arc::clone(&shared),
        poll,
        queue,
        pending: BTreeMap::new(),
        candidates: Candidates::new([]),
        last_token: WAKER,
        signing_time: Duration::ZERO,
        warnings: LogSampler::default(),
    };
    spawn("client-handshake", move || thread.run()).map(|()| Some(shared))
}

/// What the acceptor and the handshake thread share.
pub struct Handshakes {
    /// Each handshake uses the certificate that is current at its first byte.
    credentials: Arc<TlsCredentials>,
    /// `tls.handshake_ms`.
    timeout: Duration,
    allows_plain_text: bool,
    pending_max: PendingMax,
    admit: Admit,
    connections: Sender<(TcpStream, SocketAddr)>,
    waker: Waker,
    /// The handshakes that are in the channel or in progress.
    count: Mutex<usize>,
    /// Signalled when `count` falls.
    ended: Condvar,
}

impl Handshakes {
    /// Hands off a new connection. Then blocks for as long as that one exceeds the limit.
    pub fn start(&self, socket: TcpStream, address: SocketAddr) {
        *self.count.lock() += 1;
        let sent = self.connections.send((socket, address));
        sent.expect("the handshake thread runs until the process exits");
        if let Err(error) = self.waker.wake() {
            log::error!("cannot wake the handshake thread: {error}");
        }
        let mut count = self.count.lock();
        while *count > (self.pending_max)() {
            self.ended.wait_for(&mut count, LIMIT_CHECK_INTERVAL);
        }
    }

    fn end(&self) {
        *self.count.lock() -= 1;
        self.ended.notify_one();
    }
}

/// The state of the handshake thread.
pub struct Handshaker {
    shared: Arc<Handshakes>,
    poll: Poll,
    queue: Receiver<(TcpStream, SocketAddr)>,
    /// Tokens increase, so the first entry is the oldest and has the next deadline.
    pending: BTreeMap<Token, Handshake>,
    /// The same handshakes, grouped for eviction.
    candidates: Candidates,
    last_token: Token,
    /// The total time spent on signatures. See [`now`](Self::now).
    signing_time: Duration,
    warnings: LogSampler,
}

impl Handshaker {
    fn run(mut self) {
        let mut events = Events::with_capacity(EVENTS_MAX);
        loop {
            let timeout = self.next_deadline().map(|(_, time_left, _)| time_left);
            if let Err(error) = self.poll.poll(&mut events, timeout) {
                assert_eq!(error.kind(), ErrorKind::Interrupted, "cannot poll handshakes: {error}");
            }
            events.iter().for_each(|event| self.advance(event.token()));
            // Only those queued now: the acceptor may keep adding.
            for _ in 0..self.queue.len() {
                let Ok((socket, address)) = self.queue.try_recv() else { break };
                self.register(Handshake::new(socket, address, self.now()));
            }
            while let Some((token, Duration::ZERO, failure)) = self.next_deadline() {
                self.give_up(token, &failure);
            }
        }
    }

    /// The clock of the deadlines. It stops while this thread signs: in a burst, clients would
    /// otherwise time out while they wait for the server, after it has done their work.
    fn now(&self) -> Instant {
        Instant::now() - self.signing_time
    }

    /// The handshake that must end first, the time that it has left, and why it fails then.
    fn next_deadline(&self) -> Option<(Token, Duration, Failure)> {
        let Handshakes { timeout, pending_max, .. } = &*self.shared;
        let now = self.now();
        let pending_max = pending_max();
        let time_left =
            |token, age_max: Duration| age_max.saturating_sub(now - self.pending[&token].started);
        let oldest = *self.pending.first_key_value()?.0;
        let until_timeout = time_left(oldest, *timeout);
        if self.pending.len() > pending_max
            && let Some(victim) = self.candidates.victim()
        {
            let until_eviction = time_left(victim, eviction::grace(pending_max));
            if until_eviction < until_timeout {
                return Some((victim, until_eviction, Failure::Evicted));
            }
        }
        Some((oldest, until_timeout, Failure::TimedOut(timeout.as_millis())))
    }

    fn register(&mut self, handshake: Handshake) {
        self.last_token.0 += 1;
        let token = self.last_token;
        let interest = Interest::READABLE | Interest::WRITABLE;
        let mut source = SourceFd(&handshake.socket.as_raw_fd());
        match self.poll.registry().register(&mut source, token, interest) {
            Ok(()) => {
                self.candidates.insert(Group::of(&handshake), token);
                self.pending.insert(token, handshake);
            }
            Err(error) => {
                log::warn!("closing client {}: cannot poll its socket: {error}", handshake.address);
                self.shared.end();
            }
        }
    }

    fn advance(&mut self, token: Token) {
        let Some(handshake) = self.pending.get_mut(&token) else { return };
        let began = Instant::now();
        let group = Group::of(handshake);
        let step = handshake.advance(&self.shared.credentials);
        if handshake.has_answered && !group.is_answered {
            self.signing_time += began.elapsed();
            self.candidates.remove(group, token);
            self.candidates.insert(Group::of(handshake), token);
        }
        let failure = match step {
            Step::Pending => return,
            Step::Closed => return drop(self.remove(token)),
            Step::Established => return self.admit(token),
            Step::PlainText if self.shared.allows_plain_text => return self.admit(token),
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
        if self.next_deadline().is_none_or(|(next, ..)| next != token) {
            return;
        }
        let Some(handshake) = self.remove(token) else { return };
        if handshake.is_silent() && self.shared.allows_plain_text {
            // A TLS client would have begun by now, and a plain one may idle indefinitely.
            let address = handshake.address;
            (self.shared.admit)(handshake.finish(), address);
        } else if !handshake.is_refused() {
            warn(&self.warnings, handshake.address, failure);
        }
    }

    fn admit(&mut self, token: Token) {
        if let Some(handshake) = self.remove(token) {
            let address = handshake.address;
            (self.shared.admit)(handshake.finish(), address);
        }
    }

    fn remove(&mut self, token: Token) -> Option<Handshake> {
        let handshake = self.pending.remove(&token)?;
        self.candidates.remove(Group::of(&handshake), token);
        let _only_causes_ignored_events =
            self.poll.registry().deregister(&mut SourceFd(&handshake.socket.as_raw_fd()));
        self.shared.end();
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
