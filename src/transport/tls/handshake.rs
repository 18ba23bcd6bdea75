//! A TLS handshake on a blocking socket.

use std::io::{self, ErrorKind};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use rustls::Connection;

use super::explain;

/// Whether a connection that starts with this byte is TLS. No request or peer handshake does.
pub fn is_handshake(first_byte: u8) -> bool {
    first_byte == 0x16 // the record type "handshake"
}

/// Completes the handshake by `deadline`, however slowly the other side sends. Changes the socket's
/// timeouts. If TLS itself fails, the error is `InvalidData` and says why.
///
/// In TLS 1.3 a client learns that its certificate was refused only at its next read.
pub fn handshake(
    connection: &mut Connection,
    mut socket: &TcpStream,
    deadline: Instant,
) -> io::Result<()> {
    while connection.is_handshaking() || connection.wants_write() {
        let left = Some(time_left(deadline)?);
        // macOS sets no timeout after a reset, but an alert may still wait to be read.
        let transferred = if connection.wants_write() {
            let _closed = socket.set_write_timeout(left);
            connection.write_tls(&mut socket)
        } else {
            let _closed = socket.set_read_timeout(left);
            connection.read_tls(&mut socket)
        };
        match transferred {
            Ok(0) => {
                let text = "the other side closed the connection during the TLS handshake";
                return Err(io::Error::new(ErrorKind::UnexpectedEof, text));
            }
            Err(error) if !is_temporary(&error) => return Err(error),
            Ok(_) | Err(_) => {}
        }
        if let Err(error) = connection.process_new_packets() {
            let _best_effort = connection.write_tls(&mut socket); // the alert, with the reason
            return Err(io::Error::new(ErrorKind::InvalidData, explain(&error)));
        }
    }
    Ok(())
}

fn time_left(deadline: Instant) -> io::Result<Duration> {
    let left = deadline.checked_duration_since(Instant::now()).filter(|left| !left.is_zero());
    left.ok_or_else(|| io::Error::new(ErrorKind::TimedOut, "the TLS handshake timed out"))
}

fn is_temporary(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted)
}
