//! Accepts connections, and reads frames from a peer's incoming connection.
//!
//! When file descriptors run out (S65), a plain accept loop spins: the system call fails at once,
//! and new connections hang in the backlog. So the listener keeps one descriptor in reserve and
//! releases it to accept the next connection. If the shortage is over by then, that connection is
//! served; otherwise it is closed.

use std::cell::Cell;
use std::fs::File;
use std::io::{self, Read};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags};
use rustix::io::Errno;
use thiserror::Error;

use super::channel::{Channel, Reader};
use super::frame::{FrameError, FrameReader, Notice};
use super::handshake::inquiry::{self, Party, Request};
use super::handshake::wire::{self, Packet};
use super::handshake::{
    self, ClusterFault, HandshakeError, Identity, Introduction, PeerHistory, Standing,
};
use super::secure::{self, PeerTls, TlsSession};
use super::{bind, socket};
use crate::config::limits::ACCEPT_BACKOFF_MS;
use crate::raft::types::ServerId;
use crate::server::gateway::message::MessageBatch;

/// How long the accept loop sleeps after a failure that would otherwise repeat at once.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(ACCEPT_BACKOFF_MS);

/// The listen backlog; the system may cap it. The standard library's 128 is too small when a
/// thousand clients reconnect at once after a failover.
const BACKLOG: i32 = 4096;

/// Why a server cannot listen.
#[derive(Debug, Error)]
pub enum BindError {
    /// Another process listens on the address.
    #[error("{0} is in use: stop the process that listens there, or choose another address")]
    InUse(String),
    /// Any other failure.
    #[error("cannot listen on {address}: {source}")]
    Io {
        /// The configured address.
        address: String,
        /// The operating system's error.
        source: io::Error,
    },
}

/// The listening sockets of one port, whose accept loop another thread can stop.
#[derive(Debug)]
pub struct Listener {
    /// One for each address of this host that the name has. There is at least one.
    sockets: Arc<[TcpListener]>,
    /// The position of the socket that has had the last connection.
    turn: usize,
    closed: Arc<AtomicBool>,
    /// The reserve descriptor (S65); `None` while it cannot be reopened.
    reserve: Option<File>,
}

/// The result of `accept`.
#[derive(Debug)]
pub enum Accepted {
    /// A connection.
    Connection(TcpStream, SocketAddr),
    /// A transient failure. Log it and call `accept` again.
    Trouble(io::Error),
    /// The listener was closed.
    Closed,
}

impl Listener {
    /// Listens on `host:port`. `SO_REUSEADDR` is set, so a restarted server can bind at once.
    ///
    /// A name may have several addresses, and some clients try only one kind. Only a failure of the
    /// first address is an error.
    pub fn bind(address: &str) -> Result<Listener, BindError> {
        let (first, further) = bind::bind_first(address)?;
        first.listen(BACKLOG).map_err(|error| bind::failure(address, error))?;
        let mut sockets = vec![TcpListener::from(first)];
        for other in further {
            match bind::bind_to(other).and_then(|it| it.listen(BACKLOG).map(|()| it)) {
                Ok(socket) => sockets.push(socket.into()),
                Err(error) if bind::is_foreign(&error) => {}
                Err(error) => {
                    log::warn!("cannot listen on {other}, an address of {address}: {error}")
                }
            }
        }
        let sockets = sockets.into();
        let closed = Arc::default();
        Ok(Listener { sockets, turn: 0, closed, reserve: open_reserve() })
    }

    pub(crate) fn local_addresses(&self) -> io::Result<Vec<SocketAddr>> {
        self.sockets.iter().map(TcpListener::local_addr).collect()
    }

    /// A handle that stops the accept loop.
    pub fn closer(&self) -> ListenerCloser {
        ListenerCloser { sockets: self.sockets.clone(), closed: self.closed.clone() }
    }

    /// Waits for a connection.
    pub fn accept(&mut self) -> Accepted {
        let accepted = match self.wait_for_turn().and_then(|()| self.sockets[self.turn].accept()) {
            Err(error) if is_shortage(&error) => self.accept_in_shortage(error),
            accepted => accepted,
        };
        // Checked last: closing wakes whichever call was waiting.
        if self.closed.load(Ordering::Acquire) {
            return Accepted::Closed;
        }
        match accepted {
            Ok((stream, address)) => Accepted::Connection(stream, bind::canonical(address)),
            // The client gave up while in the backlog. No pause is needed.
            Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {
                Accepted::Trouble(error)
            }
            // Out of memory, for example. Without a pause the loop would spin.
            Err(error) => {
                std::thread::sleep(ACCEPT_BACKOFF);
                Accepted::Trouble(error)
            }
        }
    }

    /// With several sockets, waits until one has a connection. They take turns, so that a busy
    /// address cannot starve another.
    fn wait_for_turn(&mut self) -> io::Result<()> {
        let count = self.sockets.len();
        if count > 1 {
            let mut all =
                Vec::from_iter(self.sockets.iter().map(|it| PollFd::new(it, PollFlags::IN)));
            rustix::io::retry_on_intr(|| rustix::event::poll(&mut all, None))?;
            let mut order = (1..=count).map(|step| (self.turn + step) % count);
            self.turn = order.find(|at| !all[*at].revents().is_empty()).unwrap_or(0);
        }
        Ok(())
    }

    /// Accepts with the reserve descriptor. Returns only after a connection has arrived or the
    /// thread has slept, so the caller's loop cannot spin.
    fn accept_in_shortage(&mut self, shortage: io::Error) -> io::Result<(TcpStream, SocketAddr)> {
        self.reserve = None;
        let accepted = self.sockets[self.turn].accept();
        self.reserve = open_reserve();
        match accepted {
            Ok(connection) if self.reserve.is_some() => Ok(connection),
            Ok((refused, _)) => {
                drop(refused);
                self.reserve = open_reserve();
                Err(shortage)
            }
            // Another thread took the descriptor.
            Err(error) if is_shortage(&error) => {
                std::thread::sleep(ACCEPT_BACKOFF);
                Err(error)
            }
            Err(error) => Err(error),
        }
    }
}

fn open_reserve() -> Option<File> {
    File::open("/dev/null").ok()
}

fn is_shortage(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE))
}

/// Stops a listener's accept loop from another thread.
#[derive(Clone, Debug)]
pub struct ListenerCloser {
    sockets: Arc<[TcpListener]>,
    closed: Arc<AtomicBool>,
}

impl ListenerCloser {
    /// Makes the current and all later calls of `accept` return `Closed`.
    pub fn close(&self) {
        self.closed.store(true, Ordering::Release);
        for socket in self.sockets.iter() {
            let shut = socket2::SockRef::from(socket).shutdown(std::net::Shutdown::Both);
            // macOS cannot shut down a listening socket, so connect to it to wake `accept`.
            if let (Err(_), Ok(address)) = (shut, socket.local_addr()) {
                drop(TcpStream::connect_timeout(&address, ACCEPT_BACKOFF));
            }
        }
    }
}

/// A peer's incoming connection, after the handshake.
#[derive(Debug)]
pub struct Inbound {
    /// The peer's identity.
    pub peer: Identity,
    /// What the peer has reported about its log.
    pub standing: Option<Standing>,
    /// What the peer has said about its addresses.
    pub introduction: Option<Introduction>,
    stream: Arc<TcpStream>,
    /// `None` on a plain connection.
    session: Option<TlsSession>,
    reader: FrameReader,
    read_timeout: Option<Duration>,
    received_bytes: usize,
}

/// Why an incoming connection ended.
#[derive(Debug, Error)]
pub enum ReceiveError {
    /// The peer closed it, possibly in the middle of a frame.
    #[error("closed by the peer")]
    Closed,
    /// The connection failed.
    #[error("the connection failed: {0}")]
    Io(#[from] io::Error),
    /// The peer sent an invalid frame.
    #[error("dropped: {0}")]
    Frame(#[from] FrameError),
}

/// An accepted connection whose first packet has arrived, but has not been looked at.
pub struct Opening {
    stream: Arc<TcpStream>,
    session: Option<TlsSession>,
    packet: Packet,
    deadline: Instant,
}

impl Opening {
    /// Runs the TLS handshake if there is to be one, and reads the first packet.
    pub fn receive(
        stream: Arc<TcpStream>,
        tls: Option<&PeerTls>,
    ) -> Result<Opening, HandshakeError> {
        let (session, deadline) = secure::accept(&stream, tls)?;
        Opening::read(stream, session, deadline)
    }

    fn read(
        stream: Arc<TcpStream>,
        session: Option<TlsSession>,
        deadline: Instant,
    ) -> Result<Opening, HandshakeError> {
        let channel = Channel { socket: &stream, session: session.as_ref() };
        let packet = wire::receive(channel, deadline)?;
        Ok(Opening { stream, session, packet, deadline })
    }

    /// Answers the dialler's proof, or demands one. The first packet is then the one behind it.
    pub(crate) fn check_proof(
        self,
        keys: &handshake::proof::PeerKeys,
    ) -> Result<Opening, HandshakeError> {
        let channel = Channel { socket: &self.stream, session: self.session.as_ref() };
        let packet = handshake::proof::answer(channel, self.packet, keys, self.deadline)?;
        Ok(Opening { packet, ..self })
    }

    pub(crate) fn is_encrypted(&self) -> bool {
        self.session.is_some()
    }

    /// Whether the dialler has come to forward a fault, and not to send frames.
    pub(crate) fn is_fault_request(&self) -> bool {
        self.packet.kind == wire::FAULT
    }

    /// Whether the dialler has come with an inquiry, and not to send frames.
    pub(crate) fn is_inquiry(&self) -> bool {
        self.packet.kind == wire::INQUIRY
    }

    /// Passes the inquiry to `respond` if it is meant for this server, and replies with the result.
    pub(crate) fn answer_inquiry(
        self,
        ours: &Party,
        respond: impl FnOnce(Request) -> Result<Vec<u8>, String>,
    ) -> Result<(), HandshakeError> {
        let channel = Channel { socket: &self.stream, session: self.session.as_ref() };
        inquiry::answer(channel, self.packet, ours, self.deadline, respond)
    }

    /// Like `answer_inquiry`. Over TLS, further requests may follow one for a report.
    pub(crate) fn answer_inquiries(
        self,
        ours: &Party,
        respond: impl Fn(Request) -> Result<Vec<u8>, String>,
    ) -> Result<(), HandshakeError> {
        let channel = Channel { socket: &self.stream, session: self.session.as_ref() };
        inquiry::answer_all(channel, self.packet, ours, self.deadline, &respond)
    }

    /// Refuses a hello because this server is empty. Returns the dialler, which is of this cluster,
    /// and the peer address that it has named.
    pub(crate) fn refuse_hello(
        self,
        ours: &Party,
    ) -> Result<(ServerId, Option<String>), HandshakeError> {
        let channel = Channel { socket: &self.stream, session: self.session.as_ref() };
        inquiry::refuse_hello(channel, &self.packet, ours, self.deadline)
    }

    /// Completes the handshake.
    pub fn answer_hello(
        self,
        ours: &Identity,
        peers: &[ServerId],
        history: &dyn PeerHistory,
    ) -> Result<Inbound, HandshakeError> {
        let Opening { stream, session, packet, deadline } = self;
        let channel = Channel { socket: &stream, session: session.as_ref() };
        let report = handshake::answer_hello(channel, packet, ours, peers, history, deadline)?;
        let peer = report.identity;
        let standing = report.standing;
        let introduction = report.introduction;
        stream.set_read_timeout(None)?;
        socket::prepare_for_peer(&stream)?;
        Ok(Inbound {
            peer,
            standing,
            introduction,
            stream,
            session,
            reader: FrameReader::default(),
            read_timeout: None,
            received_bytes: 0,
        })
    }

    /// Passes the fault to `inject` if one of `peers` has sent it, and replies with the result.
    pub(crate) fn answer_fault_request(
        self,
        ours: &Identity,
        peers: &[ServerId],
        inject: impl FnOnce(ServerId, ClusterFault) -> Result<String, String>,
    ) -> Result<(), HandshakeError> {
        let channel = Channel { socket: &self.stream, session: self.session.as_ref() };
        handshake::fault::answer(channel, &self.packet, ours, peers, self.deadline, inject)
    }
}

impl Inbound {
    /// Blocks until bytes arrive, and returns the messages of all complete frames, or `Ok(None)` if
    /// no frame is complete yet. Returns `None` if no byte arrives within the timeout.
    pub(crate) fn receive_within(
        &mut self,
        timeout: Option<Duration>,
    ) -> Option<Result<Option<MessageBatch>, ReceiveError>> {
        let timeout = timeout.map(|it| it.max(Duration::from_millis(1))); // zero is not allowed
        if timeout != self.read_timeout && self.stream.set_read_timeout(timeout).is_ok() {
            self.read_timeout = timeout;
        }
        let has_timed_out = Cell::new(false);
        let received = self.receive_with(|mut stream, buffer| {
            let read = stream.read(buffer);
            read.inspect_err(|error| has_timed_out.set(error.kind() == io::ErrorKind::WouldBlock))
        });
        (!has_timed_out.get() || !matches!(received, Ok(None))).then_some(received)
    }

    /// The number of bytes received since the last call.
    pub(crate) fn take_received_bytes(&mut self) -> usize {
        std::mem::take(&mut self.received_bytes)
    }

    pub(crate) fn is_encrypted(&self) -> bool {
        self.session.is_some()
    }

    /// The newest notice among the frames received since the last call.
    pub(crate) fn take_notice(&mut self) -> Option<Notice> {
        self.reader.notice.take()
    }

    pub(crate) fn receive_with(
        &mut self,
        receive: impl Fn(&TcpStream, &mut [u8]) -> io::Result<usize>,
    ) -> Result<Option<MessageBatch>, ReceiveError> {
        let channel = Channel { socket: &self.stream, session: self.session.as_ref() };
        match self.reader.read_from(&mut Reader(channel, receive)) {
            Ok(0) => return Err(ReceiveError::Closed),
            Ok(bytes) => self.received_bytes = self.received_bytes.saturating_add(bytes),
            Err(error) => match error.kind() {
                io::ErrorKind::Interrupted | io::ErrorKind::WouldBlock => return Ok(None),
                _ => return Err(error.into()),
            },
        }
        let mut merged = MessageBatch::default();
        while let Some(frame) = self.reader.next_batch()? {
            merged.raft.extend(frame.raft);
            merged.gateway.extend(frame.gateway);
        }
        Ok((!merged.is_empty()).then_some(merged))
    }
}
