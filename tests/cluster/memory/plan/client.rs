//! A RESP client for binary arguments, long pipelines and replies that are too large to keep.

use std::io::{self, BufRead, BufWriter, Read, Write};
use std::net::Shutdown;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use socket2::SockRef;

use crate::support::{Connection, Protocol};

/// Far beyond the server's deadline for any request.
const REPLY_TIMEOUT: Duration = Duration::from_secs(60);

/// The codes of errors that a valid request can get from a server that is full or busy.
const REFUSALS: [&str; 8] =
    ["NOSPACE", "OOM", "TOOBIG", "TRYAGAIN", "UNKNOWN", "NOLEADER", "CLUSTERDOWN", "LOADING"];

pub type Request = Vec<Vec<u8>>;

/// A request whose words are separated by single spaces.
pub fn request(text: &str) -> Request {
    text.split(' ').map(Vec::from).collect()
}

pub fn request_with(text: &str, rest: impl IntoIterator<Item = Vec<u8>>) -> Request {
    request(text).into_iter().chain(rest).collect()
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    Done,
    Refused(String),
    /// An error of syntax, type or range.
    Invalid(String),
}

/// A map is a list of its keys and values, and a number is its digits.
#[derive(Clone, Debug)]
pub enum Reply {
    Text(Vec<u8>),
    List(Vec<Reply>),
    Error(String),
    Null,
}

impl Reply {
    pub fn bytes(&self) -> &[u8] {
        let Reply::Text(bytes) = self else { panic!("expected text, got {self:?}") };
        bytes
    }

    pub fn text(&self) -> String {
        String::from_utf8_lossy(self.bytes()).into_owned()
    }

    pub fn number(&self) -> usize {
        self.text().parse().expect("a number")
    }

    pub fn items(&self) -> &[Reply] {
        let Reply::List(items) = self else { panic!("expected a list, got {self:?}") };
        items
    }

    /// The value of a key in a map.
    pub fn get(&self, key: &str) -> Option<&Reply> {
        self.items().chunks(2).find(|pair| pair[0].text() == key).map(|pair| &pair[1])
    }

    /// The first error decides the outcome of a transaction.
    pub fn outcome(&self) -> Outcome {
        match self {
            Reply::Error(text) if REFUSALS.iter().any(|code| text.starts_with(code)) => {
                Outcome::Refused(text.clone())
            }
            Reply::Error(text) => Outcome::Invalid(text.clone()),
            Reply::List(items) => {
                let mut outcomes = items.iter().map(Reply::outcome);
                outcomes.find(|it| *it != Outcome::Done).unwrap_or(Outcome::Done)
            }
            Reply::Text(_) | Reply::Null => Outcome::Done,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Keep {
    Everything,
    Errors,
}

pub struct Client(Connection);

impl Client {
    pub fn open(address: &str) -> io::Result<Client> {
        Connection::try_open(address, Protocol::Resp, REPLY_TIMEOUT).map(Client)
    }

    pub fn call(&mut self, request: &Request) -> io::Result<Reply> {
        // A server that refuses a partly sent request may close the connection after its reply.
        let sent = write_all(self.0.clone_stream(), [request.clone()]);
        self.read(Keep::Everything).map_err(|error| sent.err().unwrap_or(error))
    }

    /// Reads the replies while another thread sends the requests. If the server closes the
    /// connection after a refusal, that refusal counts for the remaining requests too.
    pub fn pipeline(
        &mut self,
        requests: impl Iterator<Item = Request> + Send,
        count: usize,
    ) -> io::Result<Vec<Outcome>> {
        let stream = self.0.clone_stream();
        thread::scope(|scope| {
            scope.spawn(move || write_all(stream, requests));
            let mut outcomes: Vec<Outcome> = Vec::new();
            while outcomes.len() < count {
                let error = match self.read(Keep::Errors) {
                    Ok(reply) => {
                        outcomes.push(reply.outcome());
                        continue;
                    }
                    Err(error) => error,
                };
                self.close();
                let is_closed = error.kind() != io::ErrorKind::WouldBlock;
                match outcomes.last().cloned() {
                    Some(last @ Outcome::Refused(_)) if is_closed => outcomes.resize(count, last),
                    _ => {
                        let text = format!("{error}, after {} of {count} replies", outcomes.len());
                        return Err(io::Error::other(text));
                    }
                }
            }
            Ok(outcomes)
        })
    }

    /// Sends the requests in the background, and never reads again.
    pub fn stall(self, requests: impl Iterator<Item = Request> + Send + 'static) -> Background {
        SockRef::from(self.0.socket()).set_recv_buffer_size(4096).expect("a socket option");
        let stream = self.0.clone_stream();
        let thread = thread::spawn(move || drop(write_all(stream, requests)));
        Background { client: self, thread: Some(thread) }
    }

    /// Discards in the background whatever the server sends.
    pub fn drain(self) -> Background {
        let mut stream = self.0.clone_stream();
        let thread = thread::spawn(move || drop(io::copy(&mut stream, &mut io::sink())));
        Background { client: self, thread: Some(thread) }
    }

    fn close(&self) {
        // An error means that the server has closed the connection already.
        let _ = self.0.socket().shutdown(Shutdown::Both);
    }

    /// Reads one reply, and skips the pushed messages before it.
    fn read(&mut self, keep: Keep) -> io::Result<Reply> {
        let mut line = String::new();
        self.0.stream.read_line(&mut line)?;
        let line = line.strip_suffix("\r\n").ok_or(io::ErrorKind::UnexpectedEof)?;
        let (kind, rest) = line.split_at(1);
        match (kind, rest.parse::<usize>()) {
            ("-", _) => Ok(Reply::Error(rest.to_owned())),
            ("+" | ":" | "," | "#" | "(", _) => Ok(Reply::Text(rest.into())),
            ("_", _) | ("$" | "*", Err(_)) => Ok(Reply::Null),
            ("$" | "=", Ok(len)) => self.read_string(len, keep),
            ("*" | "~", Ok(len)) => self.read_list(len, keep),
            ("%", Ok(len)) => self.read_list(2 * len, keep),
            (">", Ok(len)) => self.read_list(len, Keep::Errors).and_then(|_| self.read(keep)),
            _ => panic!("not RESP: {line:.100}"),
        }
    }

    fn read_string(&mut self, len: usize, keep: Keep) -> io::Result<Reply> {
        let mut bytes = Vec::new();
        let mut string = (&mut self.0.stream).take(len as u64);
        match keep {
            Keep::Everything => io::copy(&mut string, &mut bytes)?,
            Keep::Errors => io::copy(&mut string, &mut io::sink())?,
        };
        self.0.stream.read_exact(&mut [0; 2])?;
        Ok(Reply::Text(bytes))
    }

    fn read_list(&mut self, len: usize, keep: Keep) -> io::Result<Reply> {
        let mut items = Vec::new();
        for _ in 0..len {
            let item = self.read(keep)?;
            if keep == Keep::Everything || matches!(item, Reply::Error(_)) {
                items.push(item);
            }
        }
        Ok(Reply::List(items))
    }
}

/// A client with a thread of its own. Dropping it closes the connection.
pub struct Background {
    client: Client,
    thread: Option<JoinHandle<()>>,
}

impl Background {
    /// Waits until the server has begun a reply or has closed the connection.
    pub fn wait_for_server(&self) {
        let timed_out = |error: io::Error| error.kind() == io::ErrorKind::WouldBlock;
        assert!(!self.client.0.socket().peek(&mut [0]).is_err_and(timed_out), "no reply has begun");
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        self.client.close();
        // If the thread has panicked, it has printed why.
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

fn write_all(stream: impl Write, requests: impl IntoIterator<Item = Request>) -> io::Result<()> {
    let mut output = BufWriter::with_capacity(64 << 10, stream);
    for request in requests {
        write!(output, "*{}\r\n", request.len())?;
        for word in request {
            write!(output, "${}\r\n", word.len())?;
            output.write_all(&word)?;
            output.write_all(b"\r\n")?;
        }
    }
    output.flush()
}
