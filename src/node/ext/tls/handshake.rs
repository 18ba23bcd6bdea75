//! The TLS handshake of one client, without blocking.
//!
//! ```text
//! Silent ── first byte ──▶ Negotiating ──▶ established
//!    │                          │
//!    └──── plain text ────▶ Refused ──▶ closed
//! ```
//!
//! The first byte tells the two apart: no request starts with the byte that starts a handshake.

use std::io::{self, ErrorKind, Read};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::time::Instant;

use rustls::ServerConnection;
use thiserror::Error;

use crate::node::client::ClientSocket;
use crate::transport::socket::{Nonblocking, peek_nonblocking, send_nonblocking};
use crate::transport::tls::{self, Encryption, TlsCredentials};

/// The most that a client may send in its handshake. One with post-quantum key shares and a chain
/// of three RSA-4096 certificates sends about 7 KiB.
const CLIENT_HANDSHAKE_BYTES_MAX: usize = 16 * 1024;

/// All that a client without TLS learns. It is an error in RESP and in the line protocol.
const USE_TLS: &[u8] = b"-ERR this port requires TLS: connect with TLS, as in redis-cli --tls\r\n";

/// A connection that has been accepted and is not served yet.
pub struct Handshake {
    pub address: SocketAddr,
    /// The deadline counts from here, however the client spaces its bytes.
    pub started: Instant,
    pub socket: TcpStream,
    stage: Stage,
    received_bytes: usize,
    /// The server has answered the first message. That takes a signature, which is slow.
    pub has_answered: bool,
    unsent: Vec<u8>,
}

enum Stage {
    /// Nothing has arrived, and nothing is allocated.
    Silent,
    Negotiating(Box<ServerConnection>),
    /// The reason has been sent. Further input is discarded, because closing a socket with unread
    /// input resets the connection, which can destroy that reason.
    Refused,
}

pub enum Step {
    /// Call `advance` again when the socket is ready.
    Pending,
    /// The connection is ready for requests: call [`Handshake::finish`].
    Established,
    /// The client does not speak TLS. Nothing has been read from it.
    PlainText,
    /// Call [`Handshake::refuse`].
    Failed(Failure),
    /// The connection has ended, and there is nothing to report.
    Closed,
}

/// Why a client is refused, as the log says it.
#[derive(Debug, Error)]
pub enum Failure {
    #[error("it sent plain text to a TLS port; it must connect with TLS, as in redis-cli --tls")]
    PlainText,
    #[error("the TLS handshake failed: {}", tls::explain(.0))]
    Tls(rustls::Error),
    #[error("it disconnected during the TLS handshake; it may not trust this server's certificate")]
    Disconnected,
    #[error("its TLS handshake is longer than {CLIENT_HANDSHAKE_BYTES_MAX} bytes")]
    TooLong,
    #[error("it did not complete the TLS handshake within {0} ms (tls.handshake_ms)")]
    TimedOut(u128),
    #[error("too many TLS handshakes are pending, and this one has taken longest")]
    Evicted,
}

impl Handshake {
    /// A connection from which nothing has been read.
    pub fn new(socket: TcpStream, address: SocketAddr, started: Instant) -> Handshake {
        let stage = Stage::Silent;
        let unsent = Vec::new();
        Handshake {
            address,
            started,
            socket,
            stage,
            received_bytes: 0,
            has_answered: false,
            unsent,
        }
    }

    /// Whether the client has not begun a handshake.
    pub fn is_silent(&self) -> bool {
        matches!(self.stage, Stage::Silent)
    }

    pub fn is_refused(&self) -> bool {
        matches!(self.stage, Stage::Refused)
    }

    /// Continues until the socket has no more input, or takes no more output.
    pub fn advance(&mut self, credentials: &TlsCredentials) -> Step {
        let step = match self.stage {
            Stage::Silent => self.begin(credentials),
            Stage::Negotiating(_) => self.negotiate(),
            Stage::Refused => self.discard_input(),
        };
        match step {
            Ok(step) => step,
            Err(error) if error.kind() == ErrorKind::WouldBlock => Step::Pending,
            Err(_) if matches!(self.stage, Stage::Negotiating(_)) => {
                Step::Failed(Failure::Disconnected)
            }
            Err(_) => Step::Closed,
        }
    }

    fn begin(&mut self, credentials: &TlsCredentials) -> io::Result<Step> {
        match peek_nonblocking(&self.socket)? {
            None => Ok(Step::Closed), // a health check
            Some(byte) if !tls::is_handshake(byte) => Ok(Step::PlainText),
            Some(_) => match ServerConnection::new(credentials.for_clients()) {
                Ok(connection) => {
                    self.socket.set_nodelay(true)?;
                    self.stage = Stage::Negotiating(Box::new(connection));
                    self.negotiate()
                }
                Err(error) => Ok(Step::Failed(Failure::Tls(error))),
            },
        }
    }

    fn negotiate(&mut self) -> io::Result<Step> {
        let Stage::Negotiating(connection) = &mut self.stage else { return Ok(Step::Closed) };
        loop {
            self.has_answered |= connection.wants_write();
            send_output(connection, &mut self.unsent, &self.socket)?;
            if !connection.is_handshaking() {
                return Ok(Step::Established);
            }
            let Some(allowed @ 1..) = CLIENT_HANDSHAKE_BYTES_MAX.checked_sub(self.received_bytes)
            else {
                return Ok(Step::Failed(Failure::TooLong));
            };
            match connection.read_tls(&mut Nonblocking(&self.socket).take(allowed as u64))? {
                0 => return Ok(Step::Failed(Failure::Disconnected)),
                bytes => self.received_bytes += bytes,
            }
            if let Err(error) = connection.process_new_packets() {
                return Ok(Step::Failed(Failure::Tls(error)));
            }
        }
    }

    /// Tells the client why, as far as it can be told, and ends the output. Errors are ignored: the
    /// client may already be gone.
    pub fn refuse(&mut self, failure: &Failure) {
        if let Stage::Negotiating(connection) = &mut self.stage {
            let _ = send_output(connection, &mut self.unsent, &self.socket); // the alert
        } else if matches!(failure, Failure::PlainText) {
            let _ = send_nonblocking(&self.socket, USE_TLS);
        }
        let _ = self.socket.shutdown(Shutdown::Write);
        self.stage = Stage::Refused;
        self.received_bytes = 0;
        self.unsent = Vec::new();
    }

    fn discard_input(&mut self) -> io::Result<Step> {
        while self.received_bytes < CLIENT_HANDSHAKE_BYTES_MAX {
            match Nonblocking(&self.socket).read(&mut [0; 4096])? {
                0 => break,
                bytes => self.received_bytes += bytes,
            }
        }
        Ok(Step::Closed)
    }

    /// The connection after [`Step::Established`], or a plain one if no handshake has begun.
    pub fn finish(self) -> ClientSocket {
        match self.stage {
            Stage::Negotiating(connection) => {
                ClientSocket::encrypted(self.socket, Encryption::new(*connection))
            }
            Stage::Silent | Stage::Refused => ClientSocket::plain(self.socket),
        }
    }
}

/// Sends the output of `connection`. Fails with `WouldBlock` if some is left in `unsent`.
fn send_output(
    connection: &mut ServerConnection,
    unsent: &mut Vec<u8>,
    socket: &TcpStream,
) -> io::Result<()> {
    while connection.wants_write() {
        connection.write_tls(unsent)?;
    }
    while !unsent.is_empty() {
        match send_nonblocking(socket, unsent)? {
            0 => return Err(ErrorKind::WouldBlock.into()),
            bytes => *unsent = unsent.split_off(bytes),
        }
    }
    Ok(())
}
