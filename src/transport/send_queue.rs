//! How many bytes that were written to a TCP socket the other host has not acknowledged.
//!
//! Linux answers this over netlink, as it does for `ss`; see sock_diag(7). The `ioctl` for the same
//! number has no safe wrapper.

use std::io::{self, Read};
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream};

use socket2::{Domain, Protocol, Socket, Type};

use crate::locks::Mutex;

const AF_NETLINK: i32 = 16;
const NETLINK_SOCK_DIAG: i32 = 4;
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLM_F_REQUEST: u16 = 1;
const AF_INET: u8 = 2;
const AF_INET6: u8 = 10;
const IPPROTO_TCP: u8 = 6;
const TCP_LISTEN: u8 = 10;
/// The attribute that holds a `tcp_info`.
const INET_DIAG_INFO: u16 = 2;

/// An `nlmsghdr` and an `inet_diag_req_v2`.
const REQUEST_BYTES: usize = 72;

/// Far more than a reply takes with the attributes that are requested.
const REPLY_BYTES_MAX: usize = 1024;

/// Offsets in the reply, which is an `nlmsghdr`, an `inet_diag_msg` and attributes.
const TYPE_AT: usize = 4;
const STATE_AT: usize = 17;
const TIMER_AT: usize = 18;
const RETRANSMISSIONS_AT: usize = 19;
const SEND_QUEUE_AT: usize = 76;
const ATTRIBUTES_AT: usize = 88;

/// Offsets in a `tcp_info`. The last two fields are the milliseconds since those events.
const BACKOFF_AT: usize = 4;
const LAST_DATA_SENT_AT: usize = 44;
const LAST_ACK_RECEIVED_AT: usize = 56;

/// The timer that runs while sent data is unacknowledged.
const RETRANSMISSION_TIMER: u8 = 1;

/// The timer that runs instead while nothing can be sent, because the other host's window is closed
/// or there is no route to it. The reply then counts probes in place of retransmissions.
const PROBE_TIMER: u8 = 4;

/// The output of one socket.
#[derive(Clone, Copy, Debug, Default)]
pub struct SendQueue {
    pub unacknowledged_bytes: u64,
    pub host: HostState,
}

/// Whether the other host answers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HostState {
    /// Any delay is due to its reader.
    #[default]
    Answering,
    /// One probe is unanswered. The answer may be on its way, but the next probe can take minutes.
    Probed,
    /// Data or a probe had to be sent again.
    Silent,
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
    let mut buffer = [0; REPLY_BYTES_MAX];
    let length = netlink.read(&mut buffer)?;
    parse(&buffer[..length])
        .ok_or_else(|| io::Error::other("sock_diag does not find the connection"))
}

fn parse(reply: &[u8]) -> Option<SendQueue> {
    let attributes = reply.get(ATTRIBUTES_AT..)?;
    // For a connection that has just ended, the kernel finds its listener.
    if u16_at(reply, TYPE_AT)? != SOCK_DIAG_BY_FAMILY || reply[STATE_AT] == TCP_LISTEN {
        return None;
    }
    let host = match (reply[TIMER_AT], reply[RETRANSMISSIONS_AT]) {
        (RETRANSMISSION_TIMER, 1..) | (PROBE_TIMER, 2..) => HostState::Silent,
        (PROBE_TIMER, 1) => HostState::Probed,
        (RETRANSMISSION_TIMER, 0) if has_unanswered_probe(attributes) == Some(true) => {
            HostState::Probed
        }
        _ => HostState::Answering,
    };
    Some(SendQueue { unacknowledged_bytes: u32_at(reply, SEND_QUEUE_AT)?.into(), host })
}

/// If a window closes while data is in flight, Linux probes it by sending that data again. It
/// counts those neither as retransmissions nor as probes.
fn has_unanswered_probe(attributes: &[u8]) -> Option<bool> {
    let info = find_attribute(attributes, INET_DIAG_INFO)?;
    let is_probing = *info.get(BACKOFF_AT)? > 0;
    Some(is_probing && u32_at(info, LAST_ACK_RECEIVED_AT)? > u32_at(info, LAST_DATA_SENT_AT)?)
}

/// Each attribute has its length, its type and its value, and is padded to four bytes.
fn find_attribute(mut attributes: &[u8], wanted: u16) -> Option<&[u8]> {
    loop {
        let length = usize::from(u16_at(attributes, 0)?);
        let value = attributes.get(4..length)?;
        if u16_at(attributes, 2)? == wanted {
            return Some(value);
        }
        attributes = attributes.get(length.next_multiple_of(4)..)?;
    }
}

fn u16_at(bytes: &[u8], offset: usize) -> Option<u16> {
    Some(u16::from_ne_bytes(*bytes.get(offset..)?.first_chunk()?))
}

fn u32_at(bytes: &[u8], offset: usize) -> Option<u32> {
    Some(u32::from_ne_bytes(*bytes.get(offset..)?.first_chunk()?))
}

fn request(local: SocketAddr, peer: SocketAddr) -> Vec<u8> {
    let family = if local.ip().to_canonical().is_ipv4() { AF_INET } else { AF_INET6 };
    let mut request = Vec::with_capacity(REQUEST_BYTES);
    request.extend((REQUEST_BYTES as u32).to_ne_bytes());
    request.extend(SOCK_DIAG_BY_FAMILY.to_ne_bytes());
    request.extend(NLM_F_REQUEST.to_ne_bytes());
    request.extend([0; 8]); // no sequence number and no port id
    let wanted_attributes = 1 << (INET_DIAG_INFO - 1);
    request.extend([family, IPPROTO_TCP, wanted_attributes, 0]);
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
