//! Pipelined RESP2 with binary arguments, to Redis or to the cluster.

use std::io::{self, BufReader, Write};
use std::net::TcpStream;
use std::thread;
use std::time::{Duration, Instant};

use crate::connector::resp::{self, Received};
use crate::connector::{Connector, Stream};

use crate::cli::client::{self, Connection};
use crate::cli::exit::{FAILED, Failure};

/// For each read and write.
const TIMEOUT: Duration = Duration::from_secs(60);

/// How long the cluster may be unavailable.
const RETRY_FOR: Duration = Duration::from_secs(60);

const RETRY_PAUSE: Duration = Duration::from_millis(300);

/// Errors of the cluster after which the same request may succeed.
const TEMPORARY: [&str; 4] = ["TRYAGAIN", "CLUSTERDOWN", "LOADING", "UNKNOWN"];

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
    pub fn exchange(&mut self, pipeline: &Pipeline) -> Result<Vec<Received>, Interruption> {
        let replies =
            self.stream.get_mut().write_all(&pipeline.bytes).and_then(|()| {
                (0..pipeline.commands).map(|_| resp::read(&mut self.stream)).collect()
            });
        let replies: Vec<Received> = replies.map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => self.interruption("does not answer"),
            io::ErrorKind::UnexpectedEof => self.interruption("has closed the connection"),
            _ => self.interruption(&format!("has failed: {error}")),
        })?;
        let is_temporary = |error: &&str| TEMPORARY.iter().any(|code| error.starts_with(code));
        match replies.iter().filter_map(Received::error).find(is_temporary) {
            Some(error) => Err(self.interruption(&format!("replied {error:?}"))),
            None => Ok(replies),
        }
    }

    pub fn call(&mut self, words: &[&[u8]]) -> Result<Received, Interruption> {
        let mut pipeline = Pipeline::default();
        pipeline.push(words);
        Ok(self.exchange(&pipeline)?.pop().unwrap_or(Received::Nothing))
    }

    /// Like `call`, for a command without which the import cannot go on.
    pub fn require(&mut self, words: &[&[u8]]) -> Result<Received, Interruption> {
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
