//! A client that survives faults: it reconnects, fails over between servers, and classifies each
//! request as done, refused or unknown.

use std::io;
use std::time::{Duration, Instant};

use super::connection::{Connection, Protocol};

/// What a client knows about a request after sending it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The lines of the reply, joined by `\n`.
    Done(String),
    /// Certainly not executed.
    Refused(String),
    /// Possibly executed: a timeout, a lost connection, or an `UNKNOWN` error.
    Unknown(String),
}

/// Longer than the server's default request deadline of 5 s.
const IO_TIMEOUT: Duration = Duration::from_secs(8);

/// The error codes that mean "not executed", in both protocols.
const REFUSED: [&str; 8] = [
    "-NOLEADER",
    "-CLUSTERDOWN",
    "-TRYAGAIN",
    "-LOADING",
    "-NOSPACE",
    "-SHUTDOWN",
    "-NOTLEADER",
    "-MOVED",
];

/// Connected to at most one of its servers at a time. It connects on first use.
pub struct Client {
    addresses: Vec<String>,
    protocol: Protocol,
    current: usize,
    connection: Option<Connection>,
}

impl Client {
    pub fn new(addresses: Vec<String>) -> Client {
        Client::with_protocol(Protocol::Line, addresses)
    }

    pub fn with_protocol(protocol: Protocol, addresses: Vec<String>) -> Client {
        Client { addresses, protocol, current: 0, connection: None }
    }

    /// Disconnects, so that the next request goes to the next server.
    pub fn next_server(&mut self) {
        self.connection = None;
        self.current = (self.current + 1) % self.addresses.len();
    }

    /// Sends one request and waits for its reply.
    pub fn request(&mut self, request: &str) -> Answer {
        self.pipeline(&[request.to_owned()])
    }

    /// Sends the requests in one write and returns the last reply, such as that of EXEC.
    pub fn pipeline(&mut self, requests: &[String]) -> Answer {
        let mut connection = match self.connection.take().map_or_else(|| self.connect(), Ok) {
            Ok(connection) => connection,
            Err(error) => return Answer::Refused(format!("connect: {error}")),
        };
        let bytes: String = requests.iter().map(|line| self.protocol.encode(line)).collect();
        if let Err(error) = connection.try_send(&bytes) {
            return Answer::Unknown(format!("write: {error}"));
        }
        let mut reply = String::new();
        for _ in requests {
            match connection.try_reply() {
                Ok(lines) => reply = lines.join("\n"),
                Err(error) => return Answer::Unknown(format!("read: {error}")),
            }
        }
        self.connection = Some(connection);
        match reply.split(' ').next() {
            Some("-UNKNOWN") => Answer::Unknown(reply),
            Some(code) if REFUSED.contains(&code) => Answer::Refused(reply),
            _ => Answer::Done(reply),
        }
    }

    /// Repeats a request until it is done, so it may be executed more than once.
    pub fn retry(&mut self, request: &str) -> String {
        let deadline = Instant::now() + Duration::from_secs(20);
        loop {
            match self.request(request) {
                Answer::Done(reply) => return reply,
                other => assert!(Instant::now() < deadline, "{request}: still {other:?}"),
            }
            self.next_server();
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    fn connect(&self) -> io::Result<Connection> {
        let address = &self.addresses[self.current];
        let connection = Connection::try_open(address, self.protocol, IO_TIMEOUT)?;
        connection.socket().set_write_timeout(Some(IO_TIMEOUT))?;
        Ok(connection)
    }
}
