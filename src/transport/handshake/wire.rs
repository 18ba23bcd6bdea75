//! The framing of handshake messages, and their I/O under a deadline.
//!
//! A packet is `magic | version u32 | kind u8 | length u16 | body | CRC u32`, little-endian. All
//! protocol versions keep this framing and send refusals as text, so that any two versions can
//! report a mismatch.

use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use super::error::HandshakeError;
use crate::limits::HANDSHAKE_BYTES_MAX;

/// No Redis client or browser begins a connection with these bytes.
const MAGIC: [u8; 8] = *b"RAFTPEER";
const HEADER_BYTES: usize = 15;
const CRC_BYTES: usize = 4;

pub(super) const HELLO: u8 = 1;
pub(super) const WELCOME: u8 = 2;
pub(super) const REFUSAL: u8 = 3;
/// A refusal whose text follows a `RefusalReport`. It answers only a hello that has a standing.
pub(super) const REFUSAL_WITH_REPORT: u8 = 4;

pub(super) struct Packet {
    pub(super) version: u32,
    pub(super) kind: u8,
    pub(super) body: Vec<u8>,
}

pub(super) fn send(
    mut stream: &TcpStream,
    packet: &Packet,
    deadline: Instant,
) -> Result<(), HandshakeError> {
    let Packet { version, kind, body } = packet;
    assert!(body.len() <= HANDSHAKE_BYTES_MAX, "cluster ids are bounded and refusals truncated");
    let length = u16::try_from(body.len()).expect("HANDSHAKE_BYTES_MAX fits in 16 bits");
    let mut bytes = Vec::with_capacity(HEADER_BYTES + body.len() + CRC_BYTES);
    bytes.extend_from_slice(&MAGIC);
    bytes.extend_from_slice(&version.to_le_bytes());
    bytes.push(*kind);
    bytes.extend_from_slice(&length.to_le_bytes());
    bytes.extend_from_slice(body);
    bytes.extend_from_slice(&crc32fast::hash(&bytes).to_le_bytes());
    stream.set_write_timeout(Some(time_left(deadline)?))?;
    stream.write_all(&bytes).map_err(classify)
}

pub(super) fn receive(stream: &TcpStream, deadline: Instant) -> Result<Packet, HandshakeError> {
    let mut bytes = Vec::new();
    read_up_to(stream, HEADER_BYTES, &mut bytes, deadline)?;
    let length = usize::from(u16::from_le_bytes([bytes[13], bytes[14]]));
    if length > HANDSHAKE_BYTES_MAX {
        return Err(HandshakeError::Malformed("it is too long"));
    }
    read_up_to(stream, HEADER_BYTES + length + CRC_BYTES, &mut bytes, deadline)?;
    let (checked, crc) = bytes.split_at(HEADER_BYTES + length);
    if crc32fast::hash(checked).to_le_bytes() != crc {
        return Err(HandshakeError::Malformed("its checksum is wrong"));
    }
    let version = u32::from_le_bytes([bytes[8], bytes[9], bytes[10], bytes[11]]);
    Ok(Packet { version, kind: bytes[12], body: checked[HEADER_BYTES..].to_vec() })
}

/// Reads until `bytes` has exactly `length` bytes; any further ones belong to frames. Fails as soon
/// as the bytes differ from the magic.
fn read_up_to(
    mut stream: &TcpStream,
    length: usize,
    bytes: &mut Vec<u8>,
    deadline: Instant,
) -> Result<(), HandshakeError> {
    while bytes.len() < length {
        stream.set_read_timeout(Some(time_left(deadline)?))?;
        let mut chunk = [0_u8; HANDSHAKE_BYTES_MAX];
        let wanted = (length - bytes.len()).min(chunk.len());
        match stream.read(&mut chunk[..wanted]) {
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

fn time_left(deadline: Instant) -> Result<Duration, HandshakeError> {
    let left = deadline.saturating_duration_since(Instant::now());
    if left.is_zero() { Err(HandshakeError::TimedOut) } else { Ok(left) }
}

fn classify(error: io::Error) -> HandshakeError {
    match error.kind() {
        io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => HandshakeError::TimedOut,
        _ => HandshakeError::Io(error),
    }
}
