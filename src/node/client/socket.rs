//! A client's socket, with or without TLS. The drivers see the same calls either way.

use std::io::{self, Read, Write};
use std::net::{IpAddr, Ipv6Addr, Shutdown, SocketAddr, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use crate::transport::socket::{
    has_input, is_local, receive_at_most_nonblocking, receive_nonblocking, send_nonblocking,
};
use crate::transport::tls::Encryption;

/// One thread may read it while another writes.
///
/// With TLS, a read that brings only part of a record fails with `Interrupted`, and a write must
/// start with the bytes that the last one has not reported as written.
pub struct ClientSocket {
    tcp: TcpStream,
    tls: Option<Box<Encryption>>,
    relay: Option<Relay>,
    /// Set while it matters whether the client receives the last reply. A client that has read it
    /// and has closed its socket would answer `close_notify` with a reset, as if the reply were
    /// lost.
    pub omits_close_notify: AtomicBool,
    /// The client has connected to the Sentinel port.
    pub is_sentinel: bool,
}

/// The other end of the socket is a thread of this server, which acts for an HTTP client.
struct Relay {
    is_client_local: bool,
}

impl ClientSocket {
    /// A connection without TLS.
    pub fn plain(tcp: TcpStream) -> ClientSocket {
        ClientSocket {
            tcp,
            tls: None,
            relay: None,
            is_sentinel: false,
            omits_close_notify: false.into(),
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
        socket.relay = Some(Relay { is_client_local });
        Ok((socket, other_end))
    }

    /// Whether it comes from [`relayed`](Self::relayed), and so has no TCP options or addresses.
    pub fn is_relayed(&self) -> bool {
        self.relay.is_some()
    }

    pub fn is_local(&self, address: SocketAddr) -> bool {
        self.relay.as_ref().map_or_else(|| is_local(&self.tcp, address), |it| it.is_client_local)
    }

    /// For options and for polling, never for data. It is always in blocking mode.
    pub fn tcp(&self) -> &TcpStream {
        &self.tcp
    }

    /// The state of TLS, if the connection has it.
    pub fn tls(&self) -> Option<&Encryption> {
        self.tls.as_deref()
    }

    /// Blocks until bytes arrive or the read timeout passes. Returns 0 at the end of the input.
    pub fn receive(&self, buffer: &mut [u8]) -> io::Result<usize> {
        let receive = |buffer: &mut [u8]| (&self.tcp).read(buffer);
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
        let Some(tls) = &self.tls else {
            return receive_at_most_nonblocking(&self.tcp, received, scratch.len());
        };
        let bytes = tls.read(scratch, |buffer| receive_nonblocking(&self.tcp, buffer))?;
        received.extend_from_slice(&scratch[..bytes]);
        Ok(bytes)
    }

    /// Whether input may remain although the last read was short. Polling does not report it.
    pub fn has_buffered_input(&self) -> bool {
        self.tls().is_some_and(Encryption::has_input)
    }

    /// Whether a read would return at once.
    pub fn has_input(&self) -> bool {
        self.has_buffered_input() || has_input(&self.tcp)
    }

    /// The memory that TLS holds beyond the fixed cost of a connection.
    pub fn buffered_bytes(&self) -> usize {
        self.tls().map_or(0, Encryption::buffered_bytes)
    }

    /// Blocks until some bytes are sent or the write timeout passes.
    pub fn send(&self, bytes: &[u8]) -> io::Result<usize> {
        self.send_with(bytes, |bytes| (&self.tcp).write(bytes))
    }

    /// Sends what the socket accepts without waiting: 0 bytes or `WouldBlock` if it is full.
    pub fn send_nonblocking(&self, bytes: &[u8]) -> io::Result<usize> {
        self.send_with(bytes, |bytes| send_nonblocking(&self.tcp, bytes))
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
        if let Some(tls) = &self.tls
            && !self.omits_close_notify.load(Relaxed)
        {
            tls.close(|bytes| send_nonblocking(&self.tcp, bytes));
        }
    }

    /// Ends the output in good order, and with `Shutdown::Both` the input too.
    pub fn shut_down(&self, how: Shutdown) {
        self.end_tls();
        let _already_closed = self.tcp.shutdown(how);
    }
}

impl Drop for ClientSocket {
    fn drop(&mut self) {
        self.end_tls();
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
