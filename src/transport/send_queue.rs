//! How many bytes that were written to a TCP socket the other host has not acknowledged.
//!
//! Linux answers this over netlink, as it does for `ss`; see sock_diag(7). The `ioctl` for the same
//! number has no safe wrapper.

use std::io::{self, Read};
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream};

use parking_lot::Mutex;
use socket2::{Domain, Protocol, Socket, Type};

const AF_NETLINK: i32 = 16;
const NETLINK_SOCK_DIAG: i32 = 4;
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLM_F_REQUEST: u16 = 1;
const AF_INET: u8 = 2;
const AF_INET6: u8 = 10;
const IPPROTO_TCP: u8 = 6;
const TCP_LISTEN: u8 = 10;

/// An `nlmsghdr` and an `inet_diag_req_v2`.
const REQUEST_BYTES: usize = 72;

/// Offsets in the reply, which is an `nlmsghdr` and an `inet_diag_msg`.
const TYPE_AT: usize = 4;
const STATE_AT: usize = 17;
const TIMER_AT: usize = 18;
const RETRANSMISSIONS_AT: usize = 19;
const SEND_QUEUE_AT: usize = 76;

/// The timer that runs while sent data is unacknowledged. A closed window has another.
const RETRANSMISSION_TIMER: u8 = 1;

/// The output of one socket.
#[derive(Clone, Copy, Debug, Default)]
pub struct SendQueue {
    pub unacknowledged_bytes: u64,
    /// The other host does not answer. Otherwise any delay is due to its reader.
    pub is_retransmitting: bool,
}

/// Looks up the send queues of this process' sockets. The default finds them all empty.
#[derive(Default)]
pub(crate) struct SendQueues(Option<Mutex<Socket>>);

impl SendQueues {
    /// Fails if this system does not answer such queries.
    pub(crate) fn open() -> io::Result<SendQueues> {
        if !cfg!(target_os = "linux") {
            return Err(io::ErrorKind::Unsupported.into());
        }
        let protocol = Protocol::from(NETLINK_SOCK_DIAG);
        let netlink = Socket::new(Domain::from(AF_NETLINK), Type::DGRAM, Some(protocol))?;
        netlink.set_nonblocking(true)?; // the kernel answers during the request's system call
        let listener =
            TcpListener::bind("127.0.0.1:0").or_else(|_| TcpListener::bind("[::1]:0"))?;
        query(&netlink, &TcpStream::connect(listener.local_addr()?)?)?;
        Ok(SendQueues(Some(Mutex::new(netlink))))
    }

    /// `None` if the connection no longer exists.
    pub(crate) fn get(&self, stream: &TcpStream) -> Option<SendQueue> {
        let found = self.0.as_ref().and_then(|netlink| query(&netlink.lock(), stream).ok());
        found.or_else(|| stream.peer_addr().ok().map(|_| SendQueue::default()))
    }
}

fn query(mut netlink: &Socket, stream: &TcpStream) -> io::Result<SendQueue> {
    netlink.send(&request(stream.local_addr()?, stream.peer_addr()?))?;
    let mut reply = [0; SEND_QUEUE_AT + 4];
    let is_complete = netlink.read(&mut reply)? == reply.len();
    let is_found = reply[TYPE_AT..].starts_with(&SOCK_DIAG_BY_FAMILY.to_ne_bytes());
    // For a connection that has just ended, the kernel finds its listener.
    if !is_complete || !is_found || reply[STATE_AT] == TCP_LISTEN {
        return Err(io::Error::other("sock_diag does not find the connection"));
    }
    let [.., a, b, c, d] = reply;
    Ok(SendQueue {
        unacknowledged_bytes: u32::from_ne_bytes([a, b, c, d]).into(),
        is_retransmitting: reply[TIMER_AT] == RETRANSMISSION_TIMER && reply[RETRANSMISSIONS_AT] > 0,
    })
}

fn request(local: SocketAddr, peer: SocketAddr) -> Vec<u8> {
    let family = if local.ip().to_canonical().is_ipv4() { AF_INET } else { AF_INET6 };
    let mut request = Vec::with_capacity(REQUEST_BYTES);
    request.extend((REQUEST_BYTES as u32).to_ne_bytes());
    request.extend(SOCK_DIAG_BY_FAMILY.to_ne_bytes());
    request.extend(NLM_F_REQUEST.to_ne_bytes());
    request.extend([0; 8]); // no sequence number and no port id
    request.extend([family, IPPROTO_TCP, 0, 0]);
    request.extend([0xff; 4]); // in any state
    request.extend(local.port().to_be_bytes());
    request.extend(peer.port().to_be_bytes());
    for address in [local, peer] {
        match address.ip().to_canonical() {
            IpAddr::V4(ip) => request.extend(ip.octets().into_iter().chain([0; 12])),
            IpAddr::V6(ip) => request.extend(ip.octets()),
        }
    }
    let interface = if let SocketAddr::V6(peer) = peer { peer.scope_id() } else { 0 };
    request.extend(interface.to_ne_bytes());
    request.extend([0xff; 8]); // with any cookie
    request
}
