//! A minimal blocking client for a server's client port, shared by the commands that query one.
//!
//! Replies in RESP and in the line protocol start with the same type bytes, so one parser reads
//! both. Errors are phrased to follow the server's address: "host:7001 cannot be reached: …".

use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

use raft_server::connector::{Connector, Rejection, Stream};
use raft_server::limits::BACKUP_READ_BYTES_MAX;

use super::exit;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);

/// The largest reply is a chunk of a backup with its header. STATUS of 255 servers is far smaller.
const REPLY_BYTES_MAX: usize = BACKUP_READ_BYTES_MAX + 1024;

/// How much of an unexpected reply an error message shows.
const EXCERPT_CHARS_MAX: usize = 200;

/// The reply types that our requests can produce.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    Text(String),
    Integer(i64),
    Bulk(Vec<u8>),
    /// Never nested.
    Array(Vec<Reply>),
    /// The error code, followed by its message.
    Error(String),
}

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
    pub fn call(&mut self, arguments: &[&str], timeout: Duration) -> io::Result<Reply> {
        let bulk = |argument: &&str| format!("${}\r\n{argument}\r\n", argument.len());
        let bulks: String = arguments.iter().map(bulk).collect();
        let request = format!("*{}\r\n{bulks}", arguments.len());
        self.exchange(&request, timeout).map_err(|error| explain(error, timeout))
    }

    /// Like [`Connection::call`], in the line protocol.
    pub fn call_line(&mut self, line: &str, timeout: Duration) -> io::Result<Reply> {
        self.exchange(&format!("{line}\n"), timeout).map_err(|error| explain(error, timeout))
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

    fn exchange(&mut self, request: &str, timeout: Duration) -> io::Result<Reply> {
        self.set_timeout(timeout)?;
        self.stream.get_mut().write_all(request.as_bytes())?;
        let reply = read_reply(&mut self.stream.by_ref().take(REPLY_BYTES_MAX as u64), true)?;
        let Reply::Error(error) = &reply else { return Ok(reply) };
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

fn read_reply(input: &mut impl BufRead, allow_array: bool) -> io::Result<Reply> {
    let line = read_line(input)?;
    let (kind, rest) = line.split_at_checked(1).ok_or_else(|| unexpected(&line))?;
    let length = || {
        let length = rest.parse().ok().filter(|length| *length <= REPLY_BYTES_MAX);
        length.ok_or_else(|| unexpected(&line))
    };
    match kind {
        "+" => Ok(Reply::Text(rest.to_owned())),
        "-" => Ok(Reply::Error(rest.to_owned())),
        ":" => rest.parse().map(Reply::Integer).map_err(|_| unexpected(&line)),
        "$" => {
            let mut bytes = vec![0; length()? + 2];
            input.read_exact(&mut bytes)?;
            bytes.truncate(bytes.len() - 2); // CR LF
            Ok(Reply::Bulk(bytes))
        }
        "*" if allow_array => {
            let items = (0..length()?).map(|_| read_reply(input, false));
            items.collect::<io::Result<_>>().map(Reply::Array)
        }
        _ => Err(unexpected(&line)),
    }
}

fn read_line(input: &mut impl BufRead) -> io::Result<String> {
    let mut bytes = Vec::new();
    input.read_until(b'\n', &mut bytes)?;
    let text = String::from_utf8_lossy(&bytes);
    match text.strip_suffix('\n') {
        Some(line) => Ok(line.strip_suffix('\r').unwrap_or(line).to_owned()),
        None if text.is_empty() => Err(ErrorKind::UnexpectedEof.into()),
        None => Err(unexpected(&text)),
    }
}

/// The system's message for a read timeout, "resource temporarily unavailable", would mislead.
fn explain(error: io::Error, timeout: Duration) -> io::Error {
    let cause = match error.kind() {
        ErrorKind::Other => return error, // a `Rejection`, or from `unexpected`
        ErrorKind::WouldBlock => format!(" within {} s", timeout.as_secs()),
        _ => format!(": {error}"),
    };
    io::Error::new(error.kind(), format!("connected, but no answer{cause}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(mut bytes: &[u8]) -> Option<Reply> {
        read_reply(&mut bytes, true).ok()
    }

    #[test]
    fn replies_are_parsed_in_both_protocols() {
        let text = Reply::Text("a".to_owned());
        assert_eq!(parse(b"*2\n+a\n:1\n"), Some(Reply::Array(vec![text, Reply::Integer(1)])));
        assert_eq!(parse(b"*0\r\n"), Some(Reply::Array(Vec::new())));
        assert_eq!(parse(b"$4\r\na\r\nb\r\n"), Some(Reply::Bulk(b"a\r\nb".to_vec())));
        assert_eq!(parse(b"-LOADING x\r\n"), Some(Reply::Error("LOADING x".to_owned())));
    }

    #[test]
    fn truncated_nested_and_oversized_replies_are_rejected() {
        for bytes in ["", "\n", ":1", ":x\n", "$3\r\nab", "*2\n+a\n", "*1\n*0\n", "$99999999999\n"]
        {
            assert_eq!(parse(bytes.as_bytes()), None, "{bytes:?}");
        }
    }
}
