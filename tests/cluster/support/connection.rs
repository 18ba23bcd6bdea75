//! The tests' protocol client: one TCP connection that speaks the line protocol or RESP.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use super::access::Access;
use super::stream::Stream;
use super::{HASH_TIMEOUT, wait_for};

/// Longer than any reply takes.
pub const REPLY_TIMEOUT: Duration = Duration::from_secs(15);

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Part of the refusal of a login whose slow hash has missed the request's deadline.
pub(super) const UNCHECKED_PASSWORD: &str = "passwords are waiting to be checked";

/// How requests are encoded. The server replies in the same protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    Line,
    Resp,
}

impl Protocol {
    /// The protocols in which the server notices at once that a blocked client has closed. A line
    /// client may only have half-closed, and the probe that tells the difference needs Linux.
    pub const WITH_PROMPT_DISCONNECT: &[Protocol] = if cfg!(target_os = "linux") {
        &[Protocol::Line, Protocol::Resp]
    } else {
        &[Protocol::Resp]
    };

    /// Encodes a request whose words are separated by single spaces.
    pub fn encode(self, request: &str) -> String {
        match self {
            Protocol::Line => format!("{request}\n"),
            Protocol::Resp => {
                let words: Vec<String> = request
                    .split(' ')
                    .map(|word| format!("${}\r\n{word}\r\n", word.len()))
                    .collect();
                format!("*{}\r\n{}", words.len(), words.concat())
            }
        }
    }
}

/// Opens a TCP connection. macOS limits a listen backlog to 128 and may reset further connections,
/// so a test that opens hundreds must retry there.
pub fn connect_socket(address: &str) -> io::Result<TcpStream> {
    let address: SocketAddr = address.parse().expect("a numeric address");
    wait_for("space in the listen backlog", REPLY_TIMEOUT, || {
        let result = TcpStream::connect_timeout(&address, CONNECT_TIMEOUT);
        let is_reset = result.as_ref().is_err_and(|it| it.kind() == io::ErrorKind::ConnectionReset);
        (cfg!(target_os = "linux") || !is_reset).then_some(result)
    })
}

/// A connection to one server. Methods that do not return a `Result` fail the test on an I/O error.
pub struct Connection {
    pub stream: BufReader<Stream>,
    protocol: Protocol,
}

impl Connection {
    /// Connects with the line protocol, as netcat would, and with TLS and AUTH if the server
    /// requires them.
    pub fn open(address: &str) -> Connection {
        Connection::open_with(address, &Access::of(address))
    }

    pub fn open_with(address: &str, access: &Access) -> Connection {
        Connection::try_open_with(address, access, Protocol::Line, REPLY_TIMEOUT)
            .unwrap_or_else(|error| panic!("connect to {address}: {error}"))
    }

    pub fn try_open(
        address: &str,
        protocol: Protocol,
        read_timeout: Duration,
    ) -> io::Result<Connection> {
        Connection::try_open_with(address, &Access::of(address), protocol, read_timeout)
    }

    /// Fails if the handshake does. If AUTH fails, the error's text is the server's reply.
    pub fn try_open_with(
        address: &str,
        access: &Access,
        protocol: Protocol,
        read_timeout: Duration,
    ) -> io::Result<Connection> {
        let stream = connect_socket(address)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(read_timeout))?;
        let stream = match access.tls_config() {
            Some(config) => Stream::encrypted(stream, config)?,
            None => Stream::plain(stream),
        };
        let mut connection = Connection { stream: BufReader::new(stream), protocol };
        if let Some((user, password)) = &access.login {
            let request = protocol.encode(&format!("AUTH {user} {password}"));
            let reply = wait_for("the password is checked", HASH_TIMEOUT, || {
                let reply = connection.try_send(&request).and_then(|()| connection.try_reply());
                let reply = reply.map(|lines| lines.concat());
                (!reply.as_ref().is_ok_and(|it| it.contains(UNCHECKED_PASSWORD))).then_some(reply)
            })?;
            if reply != "+OK" {
                return Err(io::Error::other(reply));
            }
        }
        Ok(connection)
    }

    /// The socket, for its options. Reading or writing it would bypass TLS.
    pub fn socket(&self) -> &TcpStream {
        self.stream.get_ref().socket()
    }

    /// A second handle, so that another thread can write, or read.
    pub fn clone_stream(&self) -> Stream {
        self.stream.get_ref().clone()
    }

    /// Sends `text` unchanged: any number of requests, or a part of one.
    pub fn send(&mut self, text: &str) {
        self.try_send(text).expect("send");
    }

    pub fn try_send(&mut self, text: &str) -> io::Result<()> {
        self.stream.get_mut().write_all(text.as_bytes())
    }

    /// Signals the end of the requests. Replies can still be read.
    pub fn half_close(&self) {
        self.stream.get_ref().half_close().expect("half-close");
    }

    /// Reads one line, without its line end. Returns an empty string if the server has closed.
    pub fn line(&mut self) -> String {
        let mut line = String::new();
        self.stream.read_line(&mut line).expect("read a line");
        line.trim_end().to_owned()
    }

    /// Reads until the server closes the connection.
    pub fn read_to_end(&mut self) -> String {
        let mut text = String::new();
        self.stream.read_to_string(&mut text).expect("read until the server closes");
        text
    }

    /// Reads one reply: a single line, or the header and all items of an array.
    pub fn reply(&mut self) -> Vec<String> {
        self.try_reply().expect("read a reply")
    }

    /// RESP replies are translated to the line protocol, so that tests compare only one form.
    pub fn try_reply(&mut self) -> io::Result<Vec<String>> {
        let mut line = String::new();
        self.stream.read_line(&mut line)?;
        if !line.ends_with('\n') {
            return Err(io::Error::other("the server closed the connection"));
        }
        let mut lines = vec![line.trim_end().to_owned()];
        let count = lines[0].get(1..).and_then(|count| count.parse::<i64>().ok());
        match (line.as_bytes()[0], count) {
            (b'*' | b'$', Some(-1)) => lines[0] = "_".to_owned(),
            (b'*', Some(count)) => {
                for _ in 0..count {
                    lines.extend(self.try_reply()?);
                }
            }
            (b'$', Some(length)) if self.protocol == Protocol::Resp => {
                let mut bytes = vec![0; usize::try_from(length).expect("a length") + 2];
                self.stream.read_exact(&mut bytes)?;
                lines[0] = format!("+{}", String::from_utf8_lossy(&bytes).trim_end());
            }
            _ => {}
        }
        Ok(lines)
    }

    /// Sends one request and reads its reply.
    pub fn request(&mut self, request: &str) -> Vec<String> {
        self.send(&self.protocol.encode(request));
        self.reply()
    }

    /// Sends a request whose reply must be a single line.
    pub fn call(&mut self, request: &str) -> String {
        let mut reply = self.request(request);
        assert_eq!(reply.len(), 1, "{request}: {reply:?}");
        reply.remove(0)
    }

    /// Sends a request whose reply must be an integer.
    pub fn integer(&mut self, request: &str) -> i64 {
        self.send(&self.protocol.encode(request));
        self.read_integer()
    }

    pub fn read_integer(&mut self) -> i64 {
        let reply = self.line();
        let integer = reply.strip_prefix(':').and_then(|digits| digits.parse().ok());
        integer.unwrap_or_else(|| panic!("expected an integer, got {reply:?}"))
    }
}
