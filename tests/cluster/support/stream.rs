//! A blocking client socket, with or without TLS. It shares no code with the server's TLS layer.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};

use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection};

/// Clones refer to the same connection, so that one thread can read while another writes.
#[derive(Clone)]
pub struct Stream {
    socket: Arc<TcpStream>,
    /// Never locked during a call that can block.
    tls: Option<Arc<Mutex<ClientConnection>>>,
}

impl Stream {
    pub fn plain(socket: TcpStream) -> Stream {
        Stream { socket: Arc::new(socket), tls: None }
    }

    /// Runs the handshake, and checks the certificate against the server's IP address. In TLS 1.3,
    /// a client learns only at its first read that its own certificate was refused.
    pub fn encrypted(mut socket: TcpStream, config: Arc<ClientConfig>) -> io::Result<Stream> {
        let name = ServerName::from(socket.peer_addr()?.ip());
        let mut tls = ClientConnection::new(config, name).map_err(io::Error::other)?;
        while tls.is_handshaking() || tls.wants_write() {
            tls.complete_io(&mut socket)?;
        }
        Ok(Stream { socket: Arc::new(socket), tls: Some(Arc::new(Mutex::new(tls))) })
    }

    pub fn socket(&self) -> &TcpStream {
        &self.socket
    }

    pub fn tls(&self) -> Option<MutexGuard<'_, ClientConnection>> {
        Some(self.tls.as_ref()?.lock().expect("an unpoisoned lock"))
    }

    /// Ends the sending direction.
    pub fn half_close(&self) -> io::Result<()> {
        if let Some(mut tls) = self.tls() {
            tls.send_close_notify();
            self.send_records(tls)?;
        }
        self.socket.shutdown(Shutdown::Write)
    }

    fn send_records(&self, mut tls: MutexGuard<'_, ClientConnection>) -> io::Result<()> {
        let mut records = Vec::new();
        while tls.wants_write() {
            tls.write_tls(&mut records)?;
        }
        drop(tls);
        self.socket().write_all(&records)
    }
}

impl Read for Stream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let Some(mut tls) = self.tls() else { return self.socket().read(buffer) };
            match tls.reader().read(buffer) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => drop(tls),
                // A killed server sends no close_notify.
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(0),
                result => return result,
            }
            self.socket.peek(&mut [0])?;
            let mut tls = self.tls().expect("an encrypted stream");
            tls.read_tls(&mut self.socket())?;
            tls.process_new_packets().map_err(io::Error::other)?;
        }
    }
}

/// After a write has timed out, a TLS connection can only be read.
impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Some(mut tls) = self.tls() else { return self.socket().write(bytes) };
        let count = tls.writer().write(bytes)?;
        self.send_records(tls).map(|()| count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
