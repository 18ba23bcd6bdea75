//! A minimal blocking client for a server's client port, shared by the commands that query one.
//!
//! Errors are phrased to follow the server's address: "host:7001 cannot be reached: …".

use std::io::{self, BufReader, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

use super::resp::{self, NotAReply, Received};
use super::{Connector, Rejection, Stream};
use crate::config::limits::BACKUP_READ_BYTES_MAX;

use crate::cli::exit;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);

/// The largest reply is a chunk of a backup with its header. STATUS of 255 servers is far smaller.
const REPLY_BYTES_MAX: usize = BACKUP_READ_BYTES_MAX + 1024;

/// How much of an unexpected reply an error message shows.
const EXCERPT_CHARS_MAX: usize = 200;

pub struct Connection {
    stream: BufReader<Stream<TcpStream>>,
}

impl Connection {
    /// Connects to `host:port`. Tries every address of the host, because `localhost` may resolve to
    /// ::1 first while the server listens on 127.0.0.1.
    pub fn open(address: &str, connector: &Connector) -> io::Result<Connection> {
        let unreachable =
            |error: io::Error| io::Error::new(error.kind(), format!("cannot be reached: {error}"));
        let mut last_error = io::Error::new(ErrorKind::NotFound, "the name has no address");
        for resolved in address.to_socket_addrs().map_err(unreachable)? {
            match TcpStream::connect_timeout(&resolved, CONNECT_TIMEOUT) {
                Ok(socket) => {
                    let stream = connector.establish(socket, address, HANDSHAKE_TIMEOUT)?;
                    return Ok(Connection { stream: BufReader::new(stream) });
                }
                Err(error) => last_error = error,
            }
        }
        Err(unreachable(last_error))
    }

    /// Sends a RESP command and reads its reply. `timeout` applies to each read and write.
    pub fn call(&mut self, arguments: &[&str], timeout: Duration) -> io::Result<Received> {
        let words: Vec<&[u8]> = arguments.iter().map(|it| it.as_bytes()).collect();
        let mut request = Vec::new();
        resp::encode(&words, &mut request);
        self.exchange(&request, timeout).map_err(|error| explain(error, timeout))
    }

    /// Like [`Connection::call`], in the line protocol.
    pub fn call_line(&mut self, line: &str, timeout: Duration) -> io::Result<Received> {
        self.exchange(format!("{line}\n").as_bytes(), timeout)
            .map_err(|error| explain(error, timeout))
    }

    /// The stream itself, with `timeout` for each read and write.
    pub fn into_stream(self, timeout: Duration) -> io::Result<BufReader<Stream<TcpStream>>> {
        self.set_timeout(timeout)?;
        Ok(self.stream)
    }

    fn set_timeout(&self, timeout: Duration) -> io::Result<()> {
        let socket = self.stream.get_ref().socket();
        socket.set_read_timeout(Some(timeout))?;
        socket.set_write_timeout(Some(timeout))
    }

    fn exchange(&mut self, request: &[u8], timeout: Duration) -> io::Result<Received> {
        self.set_timeout(timeout)?;
        self.stream.get_mut().write_all(request)?;
        let reply = resp::read(&mut self.stream.by_ref().take(REPLY_BYTES_MAX as u64))?;
        let Received::Error(error) = &reply else { return Ok(reply) };
        Rejection::in_reply(error.as_bytes()).map_or(Ok(reply), |denial| Err(denial.into()))
    }
}

/// The exit code for an error of a [`Connection`].
pub fn exit_code(error: &io::Error) -> i32 {
    match Rejection::of(error) {
        Some(Rejection::Refused(_)) => exit::REFUSED,
        Some(_) => exit::DENIED,
        None => exit::FAILED,
    }
}

/// Whether a cluster that has no password has refused an admin command from another host.
pub fn is_not_local(error: &io::Error) -> bool {
    // The second is the text of release 0.1.0.
    let (texts, text) =
        (["only from the server's own host", "only from the host"], error.to_string());
    Rejection::is_denial(error) && texts.iter().any(|it| text.contains(it))
}

/// The error for a reply that no raft-server sends.
pub fn unexpected(reply: &str) -> io::Error {
    let excerpt: String = reply.chars().take(EXCERPT_CHARS_MAX).collect();
    io::Error::other(format!("is not a raft-server: it replied {excerpt:?}"))
}

/// The system's message for a read timeout, "resource temporarily unavailable", would mislead.
fn explain(error: io::Error, timeout: Duration) -> io::Error {
    if let Some(NotAReply(line)) = NotAReply::of(&error) {
        return unexpected(line);
    }
    let cause = match error.kind() {
        ErrorKind::Other => return error, // a `Rejection`
        ErrorKind::WouldBlock => format!(" within {} s", timeout.as_secs()),
        _ => format!(": {error}"),
    };
    io::Error::new(error.kind(), format!("connected, but no answer{cause}"))
}
