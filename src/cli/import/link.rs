//! Pipelined RESP2 with binary arguments, to Redis or to the cluster.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::thread;
use std::time::{Duration, Instant};

use raft_server::connector::{Connector, Stream};

use crate::cli::client::{self, Connection};
use crate::cli::exit::{FAILED, Failure};

/// For each read and write.
const TIMEOUT: Duration = Duration::from_secs(60);

/// How long the cluster may be unavailable.
const RETRY_FOR: Duration = Duration::from_secs(60);

const RETRY_PAUSE: Duration = Duration::from_millis(300);

/// The longest line of a reply, and its deepest nesting.
const LINE_BYTES_MAX: u64 = 64 * 1024;
const DEPTH_MAX: usize = 8;

/// Errors of the cluster after which the same request may succeed.
const TEMPORARY: [&str; 4] = ["TRYAGAIN", "CLUSTERDOWN", "LOADING", "UNKNOWN"];

#[derive(Debug, PartialEq)]
pub enum Reply {
    Nothing,
    Integer(i64),
    Bytes(Vec<u8>),
    Array(Vec<Reply>),
    Error(String),
}

impl Reply {
    /// The first error in the reply, even within an array.
    pub fn error(&self) -> Option<&str> {
        match self {
            Reply::Error(text) => Some(text),
            Reply::Array(items) => items.iter().find_map(Reply::error),
            _ => None,
        }
    }

    /// The strings of an array, or a single one.
    pub fn into_strings(self) -> Vec<Vec<u8>> {
        match self {
            Reply::Bytes(bytes) => vec![bytes],
            Reply::Array(items) => items.into_iter().flat_map(Reply::into_strings).collect(),
            _ => Vec::new(),
        }
    }
}

/// Encoded commands.
#[derive(Default)]
pub struct Pipeline {
    bytes: Vec<u8>,
    commands: usize,
}

impl Pipeline {
    pub fn push(&mut self, words: &[&[u8]]) {
        self.bytes.extend(format!("*{}\r\n", words.len()).bytes());
        for word in words {
            self.bytes.extend(format!("${}\r\n", word.len()).bytes());
            self.bytes.extend_from_slice(word);
            self.bytes.extend_from_slice(b"\r\n");
        }
        self.commands += 1;
    }
}

/// Why an exchange failed.
pub enum Interruption {
    /// The cluster may recover.
    Temporary(Failure),
    Final(Failure),
}

impl From<Interruption> for Failure {
    fn from(interruption: Interruption) -> Failure {
        let (Interruption::Temporary(failure) | Interruption::Final(failure)) = interruption;
        failure
    }
}

pub struct Link {
    stream: BufReader<Stream<TcpStream>>,
    address: String,
    is_cluster: bool,
    /// The server is older than Redis 7.0.
    pub lacks_expire_time: bool,
}

impl Link {
    pub fn open(address: &str, connector: &Connector) -> Result<Link, Failure> {
        let stream = Connection::open(address, connector).and_then(|it| it.into_stream(TIMEOUT));
        let failure = |error| Failure::new(client::exit_code(&error), format!("{address} {error}"));
        let (stream, address) = (stream.map_err(failure)?, address.to_owned());
        Ok(Link { stream, address, is_cluster: false, lacks_expire_time: false })
    }

    /// One reply for each command. All are sent first, so either they or their replies must be
    /// short enough for the socket's buffers.
    pub fn exchange(&mut self, pipeline: &Pipeline) -> Result<Vec<Reply>, Interruption> {
        let replies = self.stream.get_mut().write_all(&pipeline.bytes).and_then(|()| {
            (0..pipeline.commands).map(|_| read_reply(&mut self.stream, DEPTH_MAX)).collect()
        });
        let replies: Vec<Reply> = replies.map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => self.interruption("does not answer"),
            io::ErrorKind::UnexpectedEof => self.interruption("has closed the connection"),
            _ => self.interruption(&format!("has failed: {error}")),
        })?;
        let is_temporary = |error: &&str| TEMPORARY.iter().any(|code| error.starts_with(code));
        match replies.iter().filter_map(Reply::error).find(is_temporary) {
            Some(error) => Err(self.interruption(&format!("replied {error:?}"))),
            None => Ok(replies),
        }
    }

    pub fn call(&mut self, words: &[&[u8]]) -> Result<Reply, Interruption> {
        let mut pipeline = Pipeline::default();
        pipeline.push(words);
        Ok(self.exchange(&pipeline)?.pop().unwrap_or(Reply::Nothing))
    }

    /// Like `call`, for a command without which the import cannot go on.
    pub fn require(&mut self, words: &[&[u8]]) -> Result<Reply, Interruption> {
        let reply = self.call(words)?;
        let Some(error) = reply.error() else { return Ok(reply) };
        Err(self.refusal(&words[0].escape_ascii().to_string(), error))
    }

    pub fn refusal(&self, what: &str, error: &str) -> Interruption {
        let is_denial = ["NOAUTH", "NOPERM", "WRONGPASS"].iter().any(|it| error.starts_with(it));
        let code = if is_denial { crate::cli::exit::DENIED } else { FAILED };
        Interruption::Final(Failure::new(
            code,
            format!("{} refused {what}: {error:?}", self.address),
        ))
    }

    fn interruption(&self, text: &str) -> Interruption {
        let failure = Failure::new(FAILED, format!("{} {text}", self.address));
        if self.is_cluster {
            Interruption::Temporary(failure)
        } else {
            Interruption::Final(failure)
        }
    }
}

fn read_reply(input: &mut impl BufRead, depth: usize) -> io::Result<Reply> {
    let mut line = Vec::new();
    if input.take(LINE_BYTES_MAX).read_until(b'\n', &mut line)? == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    let malformed = || io::Error::other("its reply is not in the protocol of Redis");
    let (kind, rest) =
        line.strip_suffix(b"\r\n").and_then(<[u8]>::split_first).ok_or_else(malformed)?;
    let text = String::from_utf8_lossy(rest);
    Ok(match (kind, text.parse::<i64>()) {
        (b'+', _) => Reply::Bytes(rest.to_vec()),
        (b'-', _) => Reply::Error(text.into_owned()),
        (b':', Ok(number)) => Reply::Integer(number),
        (b'$' | b'*', Ok(-1)) => Reply::Nothing,
        (b'$', Ok(length @ 0..)) => {
            // Memory follows the bytes received, not the length announced.
            let mut bytes = Vec::new();
            input.take(length.unsigned_abs()).read_to_end(&mut bytes)?;
            input.read_exact(&mut [0; 2])?;
            Reply::Bytes(bytes)
        }
        (b'*', Ok(count @ 0..)) if depth > 0 => {
            let items = (0..count).map(|_| read_reply(input, depth - 1));
            Reply::Array(items.collect::<io::Result<_>>()?)
        }
        _ => return Err(malformed()),
    })
}

/// The cluster: a link to one of its servers, which is replaced when it fails.
pub struct Destination {
    addresses: Vec<String>,
    connector: Connector,
    /// With the database that it has selected.
    link: Option<(Link, Option<u64>)>,
}

impl Destination {
    pub fn connect(addresses: Vec<String>, connector: Connector) -> Result<Destination, Failure> {
        let mut destination = Destination { addresses, connector, link: None };
        destination.link = Some((destination.open_any()?, None));
        Ok(destination)
    }

    /// Runs `work` in a database, and again from its start while the cluster is unavailable.
    pub fn retrying<T>(
        &mut self,
        database: u64,
        mut work: impl FnMut(&mut Link) -> Result<T, Interruption>,
    ) -> Result<T, Failure> {
        let mut failing_since = None;
        loop {
            match self.attempt(database, &mut work) {
                Err(Interruption::Temporary(_))
                    if failing_since.get_or_insert_with(Instant::now).elapsed() < RETRY_FOR =>
                {
                    thread::sleep(RETRY_PAUSE);
                }
                result => return Ok(result?),
            }
        }
    }

    fn attempt<T>(
        &mut self,
        database: u64,
        work: &mut impl FnMut(&mut Link) -> Result<T, Interruption>,
    ) -> Result<T, Interruption> {
        let (mut link, selected) = match self.link.take() {
            Some(link) => link,
            None => (self.open_any().map_err(Interruption::Temporary)?, None),
        };
        if selected != Some(database) {
            link.require(&[b"SELECT", database.to_string().as_bytes()])?;
        }
        let result = work(&mut link)?;
        self.link = Some((link, Some(database)));
        Ok(result)
    }

    /// Starts after the address that was used last.
    fn open_any(&mut self) -> Result<Link, Failure> {
        let mut failure = Failure::usage("no server's address is known");
        for _ in 0..self.addresses.len() {
            let link = Link::open(&self.addresses[0], &self.connector);
            self.addresses.rotate_left(1);
            match link {
                Ok(link) => return Ok(Link { is_cluster: true, ..link }),
                Err(last) => failure = last,
            }
        }
        Err(failure)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_and_endless_replies_are_errors() {
        let nested = "*1\r\n".repeat(DEPTH_MAX + 1) + ":1\r\n";
        for text in
            ["", "HTTP/1.1 400\r\n", ":x\r\n", "$9999999999999\r\nab", "*2\r\n:1\r\n", &nested]
        {
            assert!(read_reply(&mut text.as_bytes(), DEPTH_MAX).is_err(), "{text:?}");
        }
        let reply = read_reply(&mut &b"*2\r\n$2\r\n\r\n\r\n$-1\r\n"[..], DEPTH_MAX).ok();
        assert_eq!(reply, Some(Reply::Array(vec![Reply::Bytes(b"\r\n".into()), Reply::Nothing])));
    }
}
