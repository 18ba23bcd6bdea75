//! A client's socket, with or without TLS.

use std::io::{self, ErrorKind, Read, Write};
use std::sync::Arc;
use std::time::Duration;

use rustls::ClientConnection;

use super::Login;
use super::rejection::{Rejection, Remote, not_a_server};
use crate::transport::tls::Encryption;

/// A reply to AUTH is one short line.
const AUTH_REPLY_BYTES_MAX: usize = 4096;

pub(super) const DURING_HANDSHAKE: &str = "during the TLS handshake; does that port use TLS?";

const PING: &[u8] = b"*1\r\n$4\r\nPING\r\n";

/// Reads and writes like the socket inside it, once [`Stream::establish`] has succeeded.
pub struct Stream<S> {
    socket: S,
    handshake: Option<Box<ClientConnection>>,
    encryption: Option<Box<Encryption>>,
    auth: Option<PendingAuth>,
    has_received: bool,
    remote: Remote,
}

/// A function to call before the password is sent, and its argument.
type Warning = (fn(&str), String);

pub(super) struct PendingAuth {
    login: Arc<Login>,
    /// The request is PING, which shows whether the server needs a password.
    is_probe: bool,
    warning: Option<Warning>,
    unsent: Vec<u8>,
    reply: Vec<u8>,
}

impl PendingAuth {
    pub(super) fn new(login: Arc<Login>, warning: Option<Warning>) -> PendingAuth {
        let is_probe = login.is_on_demand;
        let unsent = if is_probe { PING.to_vec() } else { login.request() };
        PendingAuth { login, is_probe, warning, unsent, reply: Vec::new() }
    }
}

impl<S> Stream<S> {
    pub(super) fn new(
        socket: S,
        handshake: Option<ClientConnection>,
        auth: Option<PendingAuth>,
        remote: Remote,
    ) -> Stream<S> {
        let handshake = handshake.map(Box::new);
        Stream { socket, handshake, encryption: None, auth, has_received: false, remote }
    }

    /// The socket, for its options.
    pub fn socket(&self) -> &S {
        &self.socket
    }

    /// Whether TLS has buffered input, for which the socket will not report a readable event.
    pub fn has_input(&self) -> bool {
        self.encryption.as_ref().is_some_and(|encryption| encryption.has_input())
    }

    pub(super) fn is_handshaking(&self) -> bool {
        self.handshake.is_some()
    }

    /// The error message for a call of `establish` that has not finished within `timeout`.
    pub fn timeout_text(&self, timeout: Duration) -> String {
        let seconds = timeout.as_secs_f64();
        match self.handshake {
            Some(_) => format!("no TLS handshake within {seconds} s; does that port use TLS?"),
            None => format!("no answer within {seconds} s"),
        }
    }
}

impl<S: Read + Write> Stream<S> {
    /// Runs the handshake and AUTH. After `WouldBlock`, another call continues.
    pub fn establish(&mut self) -> io::Result<()> {
        loop {
            let step = match (&self.handshake, &self.auth) {
                (Some(_), _) => self.continue_handshake(),
                (None, Some(_)) => self.continue_auth(),
                (None, None) => return Ok(()),
            };
            match step {
                // A port without TLS closes the connection, but so does a stopping or busy server.
                Err(error) if self.is_handshaking() && is_closed(&error) => {
                    return Err(closed(DURING_HANDSHAKE));
                }
                Err(error) if error.kind() != ErrorKind::Interrupted => return Err(error),
                _ => {}
            }
        }
    }

    fn continue_handshake(&mut self) -> io::Result<()> {
        let Some(connection) = &mut self.handshake else { return Ok(()) };
        if connection.wants_write() {
            connection.write_tls(&mut self.socket)?;
        } else if !connection.is_handshaking() {
            self.encryption = self.handshake.take().map(|it| Box::new(Encryption::new(*it)));
        } else if connection.read_tls(&mut self.socket)? == 0 {
            return Err(ErrorKind::UnexpectedEof.into());
        } else if let Err(error) = connection.process_new_packets() {
            let _best_effort = connection.write_tls(&mut self.socket); // the alert, for its log
            return Err(Rejection::of_handshake(&error, self.remote).into());
        }
        Ok(())
    }

    fn continue_auth(&mut self) -> io::Result<()> {
        let Some(mut auth) = self.auth.take() else { return Ok(()) };
        let result = self.exchange(&mut auth);
        if result.is_err() {
            self.auth = Some(auth);
        }
        result
    }

    /// Sends the request and reads its reply. Reading ahead is safe, because no other request has
    /// been sent yet.
    fn exchange(&mut self, auth: &mut PendingAuth) -> io::Result<()> {
        if let Some((warn, address)) = auth.warning.take_if(|_| !auth.is_probe) {
            warn(&address);
        }
        while !auth.unsent.is_empty() {
            let count = self.write(&auth.unsent)?;
            auth.unsent.drain(..count);
        }
        let mut buffer = [0; 512];
        while !auth.reply.contains(&b'\n') && auth.reply.len() < AUTH_REPLY_BYTES_MAX {
            match self.read(&mut buffer)? {
                0 => return Err(closed("before it answered AUTH")),
                count => auth.reply.extend(&buffer[..count]),
            }
        }
        if let Some(rest) = auth.reply.strip_prefix(b"+RESET\r\n") {
            auth.reply = rest.to_vec();
            return self.exchange(auth);
        }
        match auth.reply.split(|byte| b"\r\n".contains(byte)).next().unwrap_or_default() {
            b"+OK" => Ok(()),
            reply if auth.is_probe && reply.starts_with(b"-NOAUTH") => {
                auth.is_probe = false;
                auth.unsent = auth.login.request();
                auth.reply = Vec::new();
                self.exchange(auth)
            }
            reply if auth.is_probe && (reply == b"+PONG" || reply.starts_with(b"-NOPERM")) => {
                Ok(())
            }
            [b'-', error @ ..] => Err(Rejection::of_auth(error, &auth.login).into()),
            other => Err(not_a_server(other)),
        }
    }
}

impl<S: Read> Read for Stream<S> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let result = match &self.encryption {
            Some(encryption) => encryption.read(buffer, |buffer| self.socket.read(buffer)),
            None => self.socket.read(buffer),
        };
        match result {
            _ if self.has_received => result,
            Ok(count) => {
                self.has_received = true;
                Rejection::in_first_bytes(&buffer[..count], self.remote)
                    .map_or(Ok(count), |it| Err(it.into()))
            }
            Err(error) if error.kind() == ErrorKind::InvalidData => {
                Err(Rejection::of_tls(&error.to_string(), "", self.remote).into())
            }
            Err(error) => Err(error),
        }
    }
}

impl<S: Read + Write> Write for Stream<S> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Some(encryption) = &self.encryption else { return self.socket.write(bytes) };
        encryption.write(bytes, |bytes| self.socket.write(bytes)).map_err(|error| {
            if !is_closed(&error) {
                return error;
            }
            // The server may have sent its reason before it closed the connection.
            self.read(&mut [0; 512]).err().filter(Rejection::is_denial).unwrap_or(error)
        })
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub(crate) fn is_closed(error: &io::Error) -> bool {
    use ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
    matches!(error.kind(), BrokenPipe | ConnectionReset | UnexpectedEof)
}

fn closed(when: &str) -> io::Error {
    io::Error::new(ErrorKind::UnexpectedEof, format!("closed the connection {when}"))
}
