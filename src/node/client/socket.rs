//! A client's socket, with or without TLS. The drivers see the same calls either way.

use std::io::{self, Read, Write};
use std::net::{IpAddr, Ipv6Addr, Shutdown, SocketAddr, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use crate::transport::socket::{
    has_input, is_local, is_read_closed, receive_at_most_nonblocking, receive_nonblocking,
    send_nonblocking,
};
use crate::transport::tls::Encryption;

/// One thread may read it while another writes.
///
/// With TLS, a read that brings only part of a record fails with `Interrupted`, and a write must
/// start with the bytes that the last one has not reported as written.
pub struct ClientSocket {
    stream: Stream,
    tls: Option<Box<Encryption>>,
    /// `Some` if the other end is a thread of this server, which acts for an HTTP client.
    is_http_client_local: Option<bool>,
    /// Set while it matters whether the client receives a reply that is being sent or was sent.
    pub awaits_receipt: AtomicBool,
    /// The client has connected to the Sentinel port.
    pub is_sentinel: bool,
}

enum Stream {
    Tcp(TcpStream),
    Simulated(Arc<dyn SimulatedSocket>),
}

/// What the polling driver asks of a TCP socket. No call blocks.
pub trait SimulatedSocket: Send + Sync {
    fn receive(&self, received: &mut Vec<u8>, bytes_max: usize) -> io::Result<usize>;
    fn send(&self, bytes: &[u8]) -> io::Result<usize>;
    fn has_input(&self) -> bool;
    fn is_read_closed(&self) -> bool;
    fn take_error(&self) -> Option<io::Error>;
    fn shut_down(&self, how: Shutdown);
    fn discard_output(&self);
    /// `None` if the connection no longer exists.
    fn unacknowledged_bytes(&self) -> Option<u64>;
    /// A socket whose size the seed has chosen ignores this.
    fn limit_unsent_bytes(&self, _bytes: usize) {}
}

impl ClientSocket {
    /// A connection without TLS.
    pub fn plain(tcp: TcpStream) -> ClientSocket {
        ClientSocket::of(Stream::Tcp(tcp))
    }

    pub fn simulated(socket: Arc<dyn SimulatedSocket>) -> ClientSocket {
        ClientSocket::of(Stream::Simulated(socket))
    }

    fn of(stream: Stream) -> ClientSocket {
        ClientSocket {
            stream,
            tls: None,
            is_http_client_local: None,
            is_sentinel: false,
            awaits_receipt: false.into(),
        }
    }

    /// A connection whose handshake is complete.
    pub fn encrypted(tcp: TcpStream, encryption: Encryption) -> ClientSocket {
        let mut socket = ClientSocket::plain(tcp);
        socket.tls = Some(Box::new(encryption));
        socket
    }

    /// A connection for an HTTP client, and its other end. Both ends are Unix sockets, for which
    /// reading, writing and polling are the same system calls as for TCP.
    pub fn relayed(is_client_local: bool) -> io::Result<(ClientSocket, TcpStream)> {
        let ends: [UnixStream; 2] = UnixStream::pair()?.into();
        let [tcp, other_end] = ends.map(|end| TcpStream::from(OwnedFd::from(end)));
        let mut socket = ClientSocket::plain(tcp);
        socket.is_http_client_local = Some(is_client_local);
        Ok((socket, other_end))
    }

    /// Whether it comes from [`relayed`](Self::relayed), and so has no TCP options or addresses.
    pub fn is_relayed(&self) -> bool {
        self.is_http_client_local.is_some()
    }

    pub fn is_local(&self, address: SocketAddr) -> bool {
        match (self.is_http_client_local, &self.stream) {
            (Some(is_local), _) => is_local,
            (None, Stream::Tcp(tcp)) => is_local(tcp, address),
            (None, Stream::Simulated(_)) => false,
        }
    }

    /// For options and for polling, never for data. It is always in blocking mode.
    pub fn tcp(&self) -> &TcpStream {
        let Stream::Tcp(tcp) = &self.stream else { panic!("a simulated socket has no descriptor") };
        tcp
    }

    pub fn as_simulated(&self) -> Option<&dyn SimulatedSocket> {
        if let Stream::Simulated(socket) = &self.stream { Some(&**socket) } else { None }
    }

    /// The state of TLS, if the connection has it.
    pub fn tls(&self) -> Option<&Encryption> {
        self.tls.as_deref()
    }

    /// Blocks until bytes arrive or the read timeout passes. Returns 0 at the end of the input.
    pub fn receive(&self, buffer: &mut [u8]) -> io::Result<usize> {
        let receive = |buffer: &mut [u8]| self.tcp().read(buffer);
        match &self.tls {
            None => receive(buffer),
            Some(tls) => tls.read(buffer, receive),
        }
    }

    /// Appends what has already arrived to `received`, at most as much as `scratch` holds.
    pub fn receive_nonblocking(
        &self,
        received: &mut Vec<u8>,
        scratch: &mut [u8],
    ) -> io::Result<usize> {
        if let Some(socket) = self.as_simulated() {
            return socket.receive(received, scratch.len());
        }
        let Some(tls) = &self.tls else {
            return receive_at_most_nonblocking(self.tcp(), received, scratch.len());
        };
        let bytes = tls.read(scratch, |buffer| receive_nonblocking(self.tcp(), buffer))?;
        received.extend_from_slice(&scratch[..bytes]);
        Ok(bytes)
    }

    /// Whether input may remain although the last read was short. Polling does not report it.
    pub fn has_buffered_input(&self) -> bool {
        self.tls().is_some_and(Encryption::has_input)
    }

    /// Whether a read would return at once.
    pub fn has_input(&self) -> bool {
        match &self.stream {
            Stream::Tcp(tcp) => self.has_buffered_input() || has_input(tcp),
            Stream::Simulated(socket) => socket.has_input(),
        }
    }

    /// Whether the system holds input, apart from its end.
    pub fn has_unread_bytes(&self) -> bool {
        match &self.stream {
            Stream::Tcp(tcp) => rustix::io::ioctl_fionread(tcp) != Ok(0),
            Stream::Simulated(socket) => socket.has_input(),
        }
    }

    /// Whether the client has stopped sending, or the socket has failed.
    pub fn is_read_closed(&self) -> bool {
        match &self.stream {
            Stream::Tcp(tcp) => is_read_closed(tcp),
            Stream::Simulated(socket) => socket.is_read_closed(),
        }
    }

    /// Only one call can see each error.
    pub fn take_error(&self) -> Option<io::Error> {
        match &self.stream {
            Stream::Tcp(tcp) => tcp.take_error().unwrap_or_else(Some),
            Stream::Simulated(socket) => socket.take_error(),
        }
    }

    /// The memory that TLS holds beyond the fixed cost of a connection.
    pub fn buffered_bytes(&self) -> usize {
        self.tls().map_or(0, Encryption::buffered_bytes)
    }

    /// Blocks until some bytes are sent or the write timeout passes.
    pub fn send(&self, bytes: &[u8]) -> io::Result<usize> {
        self.send_with(bytes, |bytes| self.tcp().write(bytes))
    }

    /// Sends what the socket accepts without waiting: 0 bytes or `WouldBlock` if it is full.
    pub fn send_nonblocking(&self, bytes: &[u8]) -> io::Result<usize> {
        match &self.stream {
            Stream::Tcp(tcp) => self.send_with(bytes, |bytes| send_nonblocking(tcp, bytes)),
            Stream::Simulated(socket) => socket.send(bytes),
        }
    }

    fn send_with(
        &self,
        bytes: &[u8],
        send: impl Fn(&[u8]) -> io::Result<usize>,
    ) -> io::Result<usize> {
        match &self.tls {
            None => send(bytes),
            Some(tls) => tls.write(bytes, send),
        }
    }

    /// Sends `close_notify`, by which a TLS client tells the end of the replies from a failure.
    pub fn end_tls(&self) {
        // A client that has read its reply and closed its socket would answer with a reset, as if
        // the reply were lost.
        if let Some(tls) = &self.tls
            && !self.awaits_receipt.load(Relaxed)
        {
            tls.close(|bytes| send_nonblocking(self.tcp(), bytes));
        }
    }

    /// Ends the output in good order, and with `Shutdown::Both` the input too.
    pub fn shut_down(&self, how: Shutdown) {
        self.end_tls();
        self.shut_down_stream(how);
    }

    /// Like [`shut_down`](Self::shut_down), but to a TLS client it looks like a failure.
    pub fn shut_down_stream(&self, how: Shutdown) {
        match &self.stream {
            Stream::Tcp(tcp) => drop(tcp.shutdown(how)), // it may have ended already
            Stream::Simulated(socket) => socket.shut_down(how),
        }
    }

    /// Ends the connection with a reset, so that the system sends nothing more of its output.
    pub fn reset(&self) {
        match &self.stream {
            // Closing the socket would do the same, but other threads may still use its descriptor.
            Stream::Tcp(tcp) => drop(rustix::net::connect_unspec(tcp)), // it may have ended already
            Stream::Simulated(socket) => socket.discard_output(),
        }
        self.shut_down_stream(Shutdown::Both);
    }
}

impl Drop for ClientSocket {
    fn drop(&mut self) {
        self.end_tls();
        self.as_simulated().inspect(|socket| socket.shut_down(Shutdown::Both));
    }
}

/// An IPv4 address or an IPv6 /64 network, which is what one host can typically use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ClientHost(IpAddr);

impl ClientHost {
    pub fn of(address: IpAddr) -> ClientHost {
        ClientHost(match address.to_canonical() {
            IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
            address => address,
        })
    }
}
