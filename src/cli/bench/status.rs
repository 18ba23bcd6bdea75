//! Queries one server with STATUS, to learn whether it is the leader.

use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use parking_lot::Mutex;

use crate::cli::client::resp::{self, NotAReply, Received};
use crate::cli::client::{Connector, Rejection, Stream};

/// A server that takes longer than this is not considered the leader.
pub const STATUS_TIMEOUT: Duration = Duration::from_millis(500);

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);

const STATUS_BYTES_MAX: u64 = 1024 * 1024;

/// How much of an unexpected reply an error message shows.
const EXCERPT_CHARS_MAX: usize = 60;

/// How some other servers react to STATUS.
const CLOSED: &str = "it closed the connection on STATUS";

/// The server's term, if it is a leader that can serve (§8); or why STATUS failed.
pub type LeaderTerm = io::Result<Option<u64>>;

pub struct Server {
    pub name: String,
    pub address: SocketAddr,
    /// Kept only with TLS or a password, whose cost would otherwise be part of the measurement.
    kept: Mutex<Option<Stream<TcpStream>>>,
}

impl Server {
    pub fn new(name: &str, address: SocketAddr) -> Server {
        Server { name: name.to_owned(), address, kept: Mutex::new(None) }
    }

    pub fn leader_term(&self, connector: &Connector) -> LeaderTerm {
        let status = self.status(connector).map_err(|error| match error.kind() {
            ErrorKind::TimedOut if !connector.is_plain() => error,
            ErrorKind::WouldBlock | ErrorKind::TimedOut => io::Error::other("no answer to STATUS"),
            ErrorKind::ConnectionReset | ErrorKind::BrokenPipe => io::Error::other(CLOSED),
            _ => error,
        })?;
        let has_line = |what: &str| status.iter().any(|line| line == what);
        let term = status.iter().find_map(|line| line.strip_prefix("+term: "));
        let term = term.and_then(|term| term.parse().ok()).ok_or_else(|| match status.first() {
            Some(line) => io::Error::other(format!("it replied {line}")),
            None => io::Error::other(CLOSED),
        })?;
        let leads = has_line("+role: leader") && has_line("+committed_in_term: yes");
        Ok(leads.then_some(term))
    }

    fn status(&self, connector: &Connector) -> io::Result<Vec<String>> {
        let mut kept = self.kept.lock();
        let mut stream = kept.take().map_or_else(|| self.connect(connector), Ok)?;
        stream.write_all(b"STATUS\n")?;
        let lines = read_lines(BufReader::new((&mut stream).take(STATUS_BYTES_MAX)))?;
        *kept = (!connector.is_plain() && !lines.is_empty()).then_some(stream);
        Ok(lines)
    }

    fn connect(&self, connector: &Connector) -> io::Result<Stream<TcpStream>> {
        let socket = TcpStream::connect_timeout(&self.address, STATUS_TIMEOUT)?;
        let stream = connector.establish(socket, &self.name, HANDSHAKE_TIMEOUT)?;
        stream.socket().set_read_timeout(Some(STATUS_TIMEOUT))?;
        Ok(stream)
    }
}

/// Returns the N lines of the reply `*N`. Of any other reply, returns the first line, for the error
/// message.
fn read_lines(mut reply: impl BufRead) -> io::Result<Vec<String>> {
    let reply = match resp::read(&mut reply) {
        Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(Vec::new()),
        Err(error) => NotAReply::of(&error).map(|NotAReply(line)| line.clone()).ok_or(error)?,
        Ok(Received::Error(error)) => match Rejection::in_reply(error.as_bytes()) {
            Some(denial) => return Err(denial.into()),
            None => format!("-{error}"),
        },
        Ok(reply) => {
            let line = |text: Vec<u8>| format!("+{}", String::from_utf8_lossy(&text));
            return Ok(reply.into_strings().into_iter().map(line).collect());
        }
    };
    Ok(vec![reply.chars().take(EXCERPT_CHARS_MAX).collect()])
}
