//! A minimal blocking client for a server's client port, shared by the commands that query one.

use std::io::{self, BufReader, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::time::Duration;

use super::rejection::{NO_TLS, not_a_server};
use super::resp::{self, NotAReply, Received};
use super::stream::DURING_HANDSHAKE;
use super::{Connector, Rejection, Stream};
use crate::config::limits::BACKUP_READ_BYTES_MAX;

use crate::cli::exit;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);

/// The largest reply is a chunk of a backup with its header.
const REPLY_BYTES_MAX: usize = BACKUP_READ_BYTES_MAX + 1024;

pub struct Connection {
    stream: BufReader<Stream<TcpStream>>,
}

impl Connection {
    /// Connects to `host:port`.
    pub fn open(address: &str, connector: &Connector) -> io::Result<Connection> {
        match Connection::open_once(address, connector) {
            Err(error) if connector.is_tls_optional && lacks_tls(&error) => {
                let mut plain = Connection::open_once(address, &connector.without_tls(address))?;
                // A server that demands the withheld password has not denied a login.
                plain.call(&["PING"], HANDSHAKE_TIMEOUT).map_err(|_| error)?;
                Ok(plain)
            }
            result => result,
        }
    }

    fn open_once(address: &str, connector: &Connector) -> io::Result<Connection> {
        let socket = address.to_socket_addrs().and_then(|it| connect_any(it.as_slice()));
        let socket = socket
            .map_err(|error| io::Error::new(error.kind(), format!("cannot be reached: {error}")))?;
        let stream = connector.establish(socket, address, HANDSHAKE_TIMEOUT)?;
        Ok(Connection { stream: BufReader::new(stream) })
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

/// Whether a handshake has failed as it does on a port without TLS. A bad certificate is not that.
fn lacks_tls(error: &io::Error) -> bool {
    let text = error.to_string();
    error.kind() == ErrorKind::UnexpectedEof && text.ends_with(DURING_HANDSHAKE)
        || Rejection::is_denial(error) && text.starts_with(NO_TLS)
}

/// Tries every address of a host, because `localhost` may resolve to ::1 first while the server
/// listens on 127.0.0.1.
pub fn connect_any(addresses: &[SocketAddr]) -> io::Result<TcpStream> {
    let mut result = Err(io::Error::new(ErrorKind::NotFound, "the name has no address"));
    for address in addresses {
        result = result.or_else(|_| TcpStream::connect_timeout(address, CONNECT_TIMEOUT));
    }
    result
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
    Rejection::is_denial(error) && error.to_string().contains("only from the server's own host")
}

/// The error for a reply that is not of the type which the request calls for.
pub fn unexpected(reply: &Received) -> io::Error {
    match reply {
        Received::Error(error) => Rejection::Refused(error.clone()).into(),
        other => not_a_server(format!("{other:?}").as_bytes()),
    }
}

/// Rewords an error. The system's message for a read timeout, "resource temporarily unavailable",
/// would mislead.
fn explain(error: io::Error, timeout: Duration) -> io::Error {
    if let Some(NotAReply(line)) = NotAReply::of(&error) {
        return not_a_server(line.as_bytes());
    }
    let cause = match error.kind() {
        ErrorKind::Other => return error, // a `Rejection`
        ErrorKind::WouldBlock => format!(" within {} s", timeout.as_secs()),
        _ => format!(": {error}"),
    };
    io::Error::new(error.kind(), format!("connected, but no answer{cause}"))
}
