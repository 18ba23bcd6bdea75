//! The framing of handshake messages, and their I/O under a deadline.
//!
//! A packet is `magic | version u32 | kind u8 | length u16 | body | CRC u32`, little-endian. All
//! protocol versions keep this framing and send refusals as text, so that any two versions can
//! report a mismatch.

use std::io::{self, Read};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use super::error::HandshakeError;
use super::message::PEER_PROTOCOL_VERSION;
use crate::config::limits::HANDSHAKE_BYTES_MAX;
use crate::transport::channel::Channel;
use crate::transport::secure::TlsFailure;
use crate::transport::socket;

/// Maximum body size of a hello or a welcome: the longest cluster name, 255 voters with the highest
/// ids, and three addresses of the maximum length.
const HELLO_BYTES_MAX: usize = 4096;

/// No Redis client or browser begins a connection with these bytes.
const MAGIC: [u8; 8] = *b"RAFTPEER";
const HEADER_BYTES: usize = 15;
const CRC_BYTES: usize = 4;

pub(super) const HELLO: u8 = 1;
pub(super) const WELCOME: u8 = 2;
pub(super) const REFUSAL: u8 = 3;
/// A refusal whose text follows a `RefusalReport`. It answers only a hello that has a standing.
pub(super) const REFUSAL_WITH_REPORT: u8 = 4;
/// A request to inject a fault, instead of a hello, and the reply unless it is a refusal.
pub(in crate::transport) const FAULT: u8 = 5;
pub(super) const FAULT_INJECTED: u8 = 6;
/// Part of an inquiry, instead of a hello, and part of its answer.
pub(in crate::transport) const INQUIRY: u8 = 7;
pub(super) const ANSWER: u8 = 8;
/// Part of the proof that may precede all of these.
pub(super) const PROOF: u8 = 9;

pub(in crate::transport) struct Packet {
    pub(super) version: u32,
    pub(in crate::transport) kind: u8,
    pub(super) body: Vec<u8>,
}

impl Packet {
    /// A packet whose body ends with a text, of which it keeps what fits.
    pub(super) fn truncated(kind: u8, mut body: Vec<u8>) -> Packet {
        body.truncate(HANDSHAKE_BYTES_MAX);
        Packet { version: PEER_PROTOCOL_VERSION, kind, body }
    }
}

fn bytes_max(kind: u8) -> usize {
    if matches!(kind, HELLO | WELCOME) { HELLO_BYTES_MAX } else { HANDSHAKE_BYTES_MAX }
}

pub(super) fn send(
    channel: Channel<'_>,
    packet: &Packet,
    deadline: Instant,
) -> Result<(), HandshakeError> {
    let Packet { version, kind, body } = packet;
    if body.len() > bytes_max(*kind) {
        return Err(HandshakeError::Malformed("it is too long"));
    }
    let length = u16::try_from(body.len()).expect("the limits fit in 16 bits");
    let mut bytes = Vec::with_capacity(HEADER_BYTES + body.len() + CRC_BYTES);
    bytes.extend_from_slice(&MAGIC);
    bytes.extend_from_slice(&version.to_le_bytes());
    bytes.push(*kind);
    bytes.extend_from_slice(&length.to_le_bytes());
    bytes.extend_from_slice(body);
    bytes.extend_from_slice(&crc32fast::hash(&bytes).to_le_bytes());
    write_all(channel, &bytes, deadline)
}

pub(in crate::transport) fn write_all(
    channel: Channel<'_>,
    mut bytes: &[u8],
    deadline: Instant,
) -> Result<(), HandshakeError> {
    let send = |stream: &TcpStream, bytes: &[u8]| {
        socket::send_blocking(stream, bytes, time_left(deadline)?)
    };
    while !bytes.is_empty() {
        bytes = &bytes[channel.write(bytes, send).map_err(classify)?..];
    }
    Ok(())
}

/// Waits for the first byte, and leaves it in the socket.
pub(in crate::transport) fn peek(
    stream: &TcpStream,
    deadline: Instant,
) -> Result<u8, HandshakeError> {
    let mut byte = [0];
    loop {
        // On macOS this fails after a reset. The read then does not block, and reports the cause.
        let _closed = stream.set_read_timeout(Some(time_left(deadline).map_err(classify)?));
        match stream.peek(&mut byte) {
            Ok(0) => return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into()),
            Ok(_) => return Ok(byte[0]),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(classify(error)),
        }
    }
}

pub(in crate::transport) fn receive(
    channel: Channel<'_>,
    deadline: Instant,
) -> Result<Packet, HandshakeError> {
    let mut bytes = Vec::new();
    read_up_to(channel, HEADER_BYTES, &mut bytes, deadline)?;
    let length = usize::from(u16::from_le_bytes([bytes[13], bytes[14]]));
    let version = u32::from_le_bytes([bytes[8], bytes[9], bytes[10], bytes[11]]);
    if length > bytes_max(bytes[12]) {
        return Err(HandshakeError::Malformed("it is too long"));
    }
    read_up_to(channel, HEADER_BYTES + length + CRC_BYTES, &mut bytes, deadline)?;
    let (checked, crc) = bytes.split_at(HEADER_BYTES + length);
    if crc32fast::hash(checked).to_le_bytes() != crc {
        return Err(HandshakeError::Malformed("its checksum is wrong"));
    }
    Ok(Packet { version, kind: bytes[12], body: checked[HEADER_BYTES..].to_vec() })
}

/// Reads until `bytes` has exactly `length` bytes; any further ones belong to frames. Fails as soon
/// as the bytes differ from the magic.
fn read_up_to(
    channel: Channel<'_>,
    length: usize,
    bytes: &mut Vec<u8>,
    deadline: Instant,
) -> Result<(), HandshakeError> {
    // One TLS record may take many reads, and each gets only the time that is left.
    let receive = |mut stream: &TcpStream, buffer: &mut [u8]| {
        let _closed = stream.set_read_timeout(Some(time_left(deadline)?)); // as in `peek`
        stream.read(buffer)
    };
    while bytes.len() < length {
        let mut chunk = [0_u8; HANDSHAKE_BYTES_MAX];
        let wanted = (length - bytes.len()).min(chunk.len());
        match channel.read(&mut chunk[..wanted], receive) {
            Ok(0) => return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into()),
            Ok(count) => bytes.extend_from_slice(&chunk[..count]),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(classify(error)),
        }
        let seen = bytes.len().min(MAGIC.len());
        if bytes[..seen] != MAGIC[..seen] {
            return Err(HandshakeError::NotAPeer(bytes.escape_ascii().to_string()));
        }
    }
    Ok(())
}

fn time_left(deadline: Instant) -> io::Result<Duration> {
    let left = deadline.saturating_duration_since(Instant::now());
    if left.is_zero() { Err(io::ErrorKind::TimedOut.into()) } else { Ok(left) }
}

pub(in crate::transport) fn classify(error: io::Error) -> HandshakeError {
    match error.kind() {
        io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => HandshakeError::TimedOut,
        io::ErrorKind::InvalidData => TlsFailure::Protocol(error.to_string()).into(),
        _ => HandshakeError::Io(error),
    }
}
