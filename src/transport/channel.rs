//! The bytes of a connection between servers, which is either plain or encrypted.

use std::io::{self, ErrorKind};
use std::net::TcpStream;

use super::secure::TlsSession;

/// A socket, and the TLS session on it if there is one.
#[derive(Clone, Copy)]
pub struct Channel<'a> {
    pub(super) socket: &'a TcpStream,
    pub(super) session: Option<&'a TlsSession>,
}

impl<'a> Channel<'a> {
    pub fn plain(socket: &'a TcpStream) -> Channel<'a> {
        Channel { socket, session: None }
    }

    /// Reads with the socket call `receive`, and blocks only if that does.
    pub(super) fn read(
        self,
        buffer: &mut [u8],
        receive: impl Fn(&TcpStream, &mut [u8]) -> io::Result<usize>,
    ) -> io::Result<usize> {
        let Some(session) = self.session else { return receive(self.socket, buffer) };
        session.encryption.read(buffer, |ciphertext| receive(self.socket, ciphertext))
    }

    /// Writes with the socket call `send`. Both return 0 if the socket is full, and the next call
    /// must then begin with the same bytes.
    pub(super) fn write(
        self,
        bytes: &[u8],
        send: impl Fn(&TcpStream, &[u8]) -> io::Result<usize>,
    ) -> io::Result<usize> {
        let Some(session) = self.session else { return send(self.socket, bytes) };
        let send = |ciphertext: &[u8]| match send(self.socket, ciphertext)? {
            0 => Err(ErrorKind::WouldBlock.into()),
            count => Ok(count),
        };
        match session.encryption.write(bytes, send) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(0),
            result => result,
        }
    }
}

/// A channel and a socket call, as an [`io::Read`].
pub(super) struct Reader<'a, F>(pub(super) Channel<'a>, pub(super) F);

impl<F: Fn(&TcpStream, &mut [u8]) -> io::Result<usize>> io::Read for Reader<'_, F> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer, &self.1)
    }
}
