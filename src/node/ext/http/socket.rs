//! An HTTP connection's socket, whose reads and writes share one deadline.
//!
//! A timeout for each call would let a client keep its connection by sending a byte now and then.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::{Duration, Instant};

use super::Registration;
use crate::config::limits::{HTTP_LINGER_BYTES_MAX, HTTP_LINGER_MS_MAX};
use crate::transport::socket::{receive_nonblocking, send_nonblocking};

/// The time for the TLS handshake and the whole request, and again for reading the response.
const HTTP_TRANSFER_MS_MAX: u64 = 5000;

/// A blocking socket that can be evicted only while it blocks.
pub struct Socket<'a> {
    connection: &'a Registration,
    deadline: Instant,
}

impl<'a> Socket<'a> {
    /// Starts the time for the request, or for the response.
    pub fn new(connection: &'a Registration) -> Socket<'a> {
        Socket::with_timeout(connection, HTTP_TRANSFER_MS_MAX)
    }

    fn with_timeout(connection: &'a Registration, timeout_ms: u64) -> Socket<'a> {
        Socket { connection, deadline: Instant::now() + Duration::from_millis(timeout_ms) }
    }

    /// Ends the output, and discards input until the client closes. Closing with unread input would
    /// reset the connection, which can destroy the response.
    pub fn linger(connection: &Registration) -> io::Result<()> {
        connection.socket.shutdown(Shutdown::Write)?;
        let input = Socket::with_timeout(connection, HTTP_LINGER_MS_MAX);
        io::copy(&mut input.take(HTTP_LINGER_BYTES_MAX), &mut io::sink()).map(drop)
    }

    /// Returns the result of a call that did not block, unless it must be repeated as `blocking`.
    fn or_block(
        &self,
        nonblocking: io::Result<usize>,
        blocking: impl FnOnce(&TcpStream, Duration) -> io::Result<usize>,
    ) -> io::Result<usize> {
        let would_block = |result: &io::Result<usize>| {
            result.as_ref().is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
        };
        let left = self.deadline.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Err(ErrorKind::TimedOut.into());
        }
        if !would_block(&nonblocking) {
            return nonblocking;
        }
        let result = self.connection.wait_for_client(|| blocking(&self.connection.socket, left));
        if would_block(&result) { Err(ErrorKind::TimedOut.into()) } else { result }
    }
}

impl Read for Socket<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.or_block(receive_nonblocking(&self.connection.socket, buffer), |mut socket, left| {
            socket.set_read_timeout(Some(left))?;
            socket.read(buffer)
        })
    }
}

impl Write for Socket<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let sent = match send_nonblocking(&self.connection.socket, bytes) {
            Ok(0) if !bytes.is_empty() => Err(ErrorKind::WouldBlock.into()),
            sent => sent,
        };
        self.or_block(sent, |mut socket, left| {
            socket.set_write_timeout(Some(left))?;
            socket.write(bytes)
        })
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
