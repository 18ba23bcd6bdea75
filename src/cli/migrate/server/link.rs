//! Pipelined RESP2 with binary arguments, to Redis or to the cluster.

use std::io::{self, BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use crate::cli::client::ErrorKind;
use crate::cli::client::resp::{self, Received};
use crate::cli::client::{Connector, Rejection, is_closed};

use crate::cli::client::blocking::{self, Connection};
use crate::cli::exit::{DENIED, FAILED, Failure};
use crate::cli::migrate::source::BATCH_KEYS;

/// For each read and write.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Redis counts its databases in an `int`, so it cannot have one with this number.
const IMPOSSIBLE_DATABASE: u64 = i32::MAX as u64;

/// Encoded commands.
#[derive(Default)]
pub struct Pipeline {
    bytes: Vec<u8>,
    commands: usize,
}

impl Pipeline {
    pub fn push(&mut self, words: &[&[u8]]) {
        resp::encode(words, &mut self.bytes);
        self.commands += 1;
    }
}

/// Why an exchange failed. Each text starts with the server's address.
pub enum Interruption {
    /// The connection has ended.
    Closed(String),
    /// The server may recover.
    Unavailable(String),
    /// TLS has failed, or the user lacks a right.
    Denied(String),
    /// The server refuses a command for another reason.
    Refused(String),
    /// The replies exceed [`Link::reply_bytes_left`]. The link can still be used.
    TooLarge,
    /// A temporary file has failed.
    Local(Failure),
}

impl From<Failure> for Interruption {
    fn from(failure: Failure) -> Interruption {
        Interruption::Local(failure)
    }
}

impl From<Interruption> for Failure {
    fn from(interruption: Interruption) -> Failure {
        use Interruption::{Closed, Denied, Local, Refused, TooLarge, Unavailable};
        match interruption {
            Closed(text) | Unavailable(text) | Refused(text) => Failure::new(FAILED, text),
            Denied(text) => Failure::new(DENIED, text),
            TooLarge => Failure::new(FAILED, "the replies are too large"),
            Local(failure) => failure,
        }
    }
}

trait Socket: Read + Write {}

impl<S: Read + Write> Socket for S {}

/// Which commands a server has.
#[derive(Clone, Copy, Default)]
pub struct Features {
    /// It has no PEXPIRETIME, and its streams have no counters.
    pub is_before_7: bool,
    /// Hash fields can expire, as from Redis 7.4 on.
    pub has_field_deadlines: bool,
    /// Members and fields can expire, as in KeyDB.
    pub has_member_deadlines: bool,
    /// The members of a set can expire, as from Redis 8.12 on.
    pub has_set_deadlines: bool,
}

pub struct Link {
    stream: BufReader<Box<dyn Socket>>,
    pub address: String,
    pub features: Features,
    database: u64,
    /// The server accepts SELECT, but has only one set of keys, which counts as database 0.
    pub ignores_select: bool,
    /// If set, the memory that further replies may take in total.
    pub reply_bytes_left: Option<usize>,
    /// How many keys to read at once, judging by the size of the last ones.
    pub batch_keys: usize,
    /// The connection has ended, or the server has been unavailable.
    pub has_failed: bool,
}

impl Link {
    pub fn open(address: &str, connector: &Connector) -> Result<Link, Failure> {
        let stream = Connection::open(address, connector).and_then(|it| it.into_stream(TIMEOUT));
        let failure =
            |error| Failure::new(blocking::exit_code(&error), format!("{address} {error}"));
        Ok(Link::new(Box::new(stream.map_err(failure)?.into_inner()), address.to_owned()))
    }

    pub fn open_unix(path: &Path) -> Result<Link, Failure> {
        let open = || -> io::Result<UnixStream> {
            let socket = UnixStream::connect(path)?;
            socket.set_read_timeout(Some(TIMEOUT))?;
            socket.set_write_timeout(Some(TIMEOUT))?;
            Ok(socket)
        };
        let address = path.display().to_string();
        let failure = |error| Failure::new(FAILED, format!("{address} cannot be reached: {error}"));
        Ok(Link::new(Box::new(open().map_err(failure)?), address))
    }

    fn new(socket: Box<dyn Socket>, address: String) -> Link {
        let stream = BufReader::new(socket);
        let features = Features::default();
        Link {
            stream,
            address,
            features,
            database: 0,
            ignores_select: false,
            reply_bytes_left: None,
            batch_keys: BATCH_KEYS,
            has_failed: false,
        }
    }

    /// Finds out which commands a Redis has. It checks the number of arguments before the user's
    /// rights, so this works for any user.
    pub fn detect_features(&mut self) -> Result<(), Interruption> {
        self.features.is_before_7 = !self.knows(b"PEXPIRETIME")?;
        self.features.has_member_deadlines = self.knows(b"EXPIREMEMBER")?;
        self.features.has_set_deadlines = self.knows(b"SPEXPIRETIME")?;
        self.detect_field_deadlines()
    }

    /// The one feature in which the releases of the cluster differ.
    pub fn detect_field_deadlines(&mut self) -> Result<(), Interruption> {
        self.knows(b"HPEXPIRETIME").map(|knows| self.features.has_field_deadlines = knows)
    }

    fn knows(&mut self, name: &[u8]) -> Result<bool, Interruption> {
        let reply = self.call(&[name])?;
        Ok(reply.error().is_some_and(|error| error.contains("wrong number of arguments")))
    }

    /// Finds out whether the server ignores SELECT, as Kvrocks does. Its keys would otherwise
    /// appear in every database.
    pub fn detect_ignored_select(&mut self) -> Result<bool, Interruption> {
        // A proxy may accept any SELECT, and fail the next command instead.
        self.ignores_select = self.try_select(IMPOSSIBLE_DATABASE)?.is_none()
            && self.call(&[b"DBSIZE"])?.error().is_none();
        if self.ignores_select {
            self.database = 0;
        }
        Ok(self.ignores_select)
    }

    /// One reply for each command. All are sent first, so either they or their replies must be
    /// short enough for the socket's buffers.
    pub fn exchange(&mut self, pipeline: &Pipeline) -> Result<Vec<Received>, Interruption> {
        let sent = self.stream.get_mut().write_all(&pipeline.bytes);
        sent.map_err(|error| self.interruption(&error))?;
        let mut replies = Vec::new();
        for _ in 0..pipeline.commands {
            let reply = resp::read(&mut self.stream).map_err(|error| self.interruption(&error))?;
            if let Some(left) = &mut self.reply_bytes_left {
                *left = left.saturating_sub(memory_bytes(&reply));
            }
            if self.reply_bytes_left != Some(0) {
                replies.push(reply);
            }
        }
        if replies.len() < pipeline.commands {
            return Err(Interruption::TooLarge);
        }
        replies.iter().try_for_each(|reply| self.check_available(reply))?;
        Ok(replies)
    }

    /// For a link on which the server also sends messages that are no replies.
    pub fn next_reply(&mut self) -> Result<Received, Interruption> {
        let reply = resp::read(&mut self.stream).map_err(|error| self.interruption(&error))?;
        self.check_available(&reply).map(|()| reply)
    }

    fn check_available(&mut self, reply: &Received) -> Result<(), Interruption> {
        let Some(error) = reply.error() else { return Ok(()) };
        if !matches!(ErrorKind::of(error), ErrorKind::Unavailable | ErrorKind::Unknown) {
            return Ok(());
        }
        self.has_failed = true;
        Err(Interruption::Unavailable(format!("{} replied {error:?}", self.address)))
    }

    pub fn call(&mut self, words: &[&[u8]]) -> Result<Received, Interruption> {
        let mut pipeline = Pipeline::default();
        pipeline.push(words);
        Ok(self.exchange(&pipeline)?.pop().unwrap_or(Received::Nothing))
    }

    /// Like `call`, for a command without which the caller cannot go on.
    pub fn require(&mut self, words: &[&[u8]]) -> Result<Received, Interruption> {
        let reply = self.call(words)?;
        let Some(error) = reply.error() else { return Ok(reply) };
        Err(self.refusal(&words[0].escape_ascii().to_string(), error))
    }

    /// Returns the server's error, if any. A server without SELECT can be used in database 0.
    pub fn try_select(&mut self, database: u64) -> Result<Option<String>, Interruption> {
        if self.ignores_select && database != 0 {
            return Ok(Some("ERR the server has only one database".to_owned()));
        }
        if self.database != database {
            let reply = self.call(&[b"SELECT", database.to_string().as_bytes()])?;
            if let Some(error) = reply.error() {
                return Ok(Some(error.to_owned()));
            }
            self.database = database;
        }
        Ok(None)
    }

    pub fn select(&mut self, database: u64) -> Result<(), Interruption> {
        self.try_select(database)?.map_or(Ok(()), |error| Err(self.refusal("SELECT", &error)))
    }

    pub fn refusal(&self, what: &str, error: &str) -> Interruption {
        let text = format!("{} refused {what}: {error:?}", self.address);
        match code(error) {
            "NOAUTH" | "NOPERM" | "WRONGPASS" => Interruption::Denied(text),
            _ => Interruption::Refused(text),
        }
    }

    fn interruption(&mut self, error: &io::Error) -> Interruption {
        self.has_failed = true;
        let address = &self.address;
        match error.kind() {
            _ if Rejection::is_denial(error) => Interruption::Denied(format!("{address} {error}")),
            io::ErrorKind::WouldBlock => {
                Interruption::Unavailable(format!("{address} does not answer"))
            }
            _ if is_closed(error) => {
                Interruption::Closed(format!("{address} has closed the connection"))
            }
            _ => Interruption::Unavailable(format!("{address} has failed: {error}")),
        }
    }
}

fn memory_bytes(reply: &Received) -> usize {
    size_of_val(reply)
        + match reply {
            Received::Bulk(bytes) => bytes.capacity(),
            Received::Array(items) => items.iter().map(memory_bytes).sum(),
            _ => 0,
        }
}

/// The first word of an error.
pub fn code(error: &str) -> &str {
    error.split(' ').next().unwrap_or_default()
}

/// The items of an array.
pub fn items(reply: Received) -> Vec<Received> {
    if let Received::Array(items) = reply { items } else { Vec::new() }
}

/// The cursor and the strings of a reply to SCAN or one of its variants.
pub fn page(reply: Received) -> Option<(Vec<u8>, Vec<Vec<u8>>)> {
    let [cursor, found @ Received::Array(_)] = <[_; 2]>::try_from(items(reply)).ok()? else {
        return None;
    };
    Some((strings(cursor).pop()?, strings(found)))
}

/// Like [`Received::into_strings`], with integers as text.
pub fn strings(reply: Received) -> Vec<Vec<u8>> {
    match reply {
        Received::Integer(number) => vec![number.to_string().into_bytes()],
        Received::Array(items) => items.into_iter().flat_map(strings).collect(),
        reply => reply.into_strings(),
    }
}

/// The strings, two at a time.
pub fn pairs(strings: impl IntoIterator<Item = Vec<u8>>) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut strings = strings.into_iter();
    std::iter::from_fn(|| strings.next().zip(strings.next())).collect()
}

pub fn parse<T: std::str::FromStr>(text: &[u8]) -> Option<T> {
    str::from_utf8(text).ok()?.parse().ok()
}
