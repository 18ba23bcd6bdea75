//! Sends a request to one server after another, until one answers.
//!
//! Each attempt has its own thread, so neither a frozen server nor a slow name lookup delays the
//! next attempt. A slow attempt goes on, and its answer still counts. A request may therefore be
//! executed more than once. An address is tried again although an attempt there is pending, because
//! a load balancer may choose a healthy server for the new connection.

use std::io;
use std::sync::mpsc::{Sender, channel};
use std::thread;
use std::time::Duration;

use super::watchdog::uptime;
use crate::cli::client::blocking::{self, Connection};
use crate::cli::client::resp::Received;
use crate::cli::client::{Connector, ErrorKind, Rejection};
use crate::cli::connection::Target;
use crate::cli::exit::{DENIED, FAILED, Failure};

pub const RETRY_DELAY: Duration = Duration::from_millis(50);

const REPLY_TIMEOUT: Duration = Duration::from_secs(6);

/// A second attempt at one address starts after this many attempt timeouts. The first may be
/// waiting for the hash of its password, and more logins would only make that slower.
const PENDING_TIMEOUTS: u32 = 3;

pub struct Answer {
    pub reply: Received,
    /// The [`uptime`] just before the request was sent.
    pub sent_at: Duration,
}

/// The position of a server, and the result of an attempt there.
type Attempt = (usize, io::Result<(Connection, Answer)>);

pub struct Client {
    addresses: Vec<String>,
    connector: Connector,
    attempt_timeout: Duration,
    /// The position of the server that has answered last, and the connection to it.
    server: usize,
    pub connection: Option<Connection>,
    /// How many attempts have failed or been slow.
    pub failovers: u64,
}

impl Client {
    pub fn new(target: &Target, attempt_timeout: Duration) -> Client {
        let (addresses, connector) = (target.addresses.clone(), target.connector.clone());
        Client { addresses, connector, attempt_timeout, server: 0, connection: None, failovers: 0 }
    }

    pub fn call(&mut self, words: &[&str], timeout: Duration) -> Result<Answer, Failure> {
        let (start, (sender, results)) = (uptime(), channel());
        let mut next_attempt_at = vec![start; self.addresses.len()];
        let mut last_error = String::new();
        while uptime() - start < timeout {
            if next_attempt_at[self.server] <= uptime() {
                next_attempt_at[self.server] = uptime() + PENDING_TIMEOUTS * self.attempt_timeout;
                self.start_attempt(words, sender.clone());
            }
            match results.recv_timeout(self.attempt_timeout) {
                Ok((server, Ok((connection, answer)))) => {
                    (self.server, self.connection) = (server, Some(connection));
                    return Ok(answer);
                }
                Ok((server, Err(error))) => {
                    let text = format!("{} {error}", self.addresses[server]);
                    if Rejection::is_denial(&error) {
                        return Err(Failure::new(DENIED, text));
                    }
                    next_attempt_at[server] = start;
                    last_error = format!("; {text}");
                    thread::sleep(RETRY_DELAY);
                }
                Err(_) => {}
            }
            self.failovers += 1;
            self.server = (self.server + 1) % self.addresses.len();
        }
        let (name, seconds) = (words[0], timeout.as_secs());
        Err(Failure::new(FAILED, format!("{name} got no result within {seconds} s{last_error}")))
    }

    fn start_attempt(&mut self, words: &[&str], results: Sender<Attempt>) {
        let words: Vec<String> = words.iter().map(ToString::to_string).collect();
        let (server, connection) = (self.server, self.connection.take());
        let (address, connector) = (self.addresses[server].clone(), self.connector.clone());
        thread::spawn(move || {
            let connection = connection.map_or_else(|| Connection::open(&address, &connector), Ok);
            drop(results.send((server, connection.and_then(|it| exchange(it, &words)))));
        });
    }
}

fn exchange(mut connection: Connection, words: &[String]) -> io::Result<(Connection, Answer)> {
    let sent_at = uptime();
    let reply =
        connection.call(&Vec::from_iter(words.iter().map(String::as_str)), REPLY_TIMEOUT)?;
    match reply.error().map(ErrorKind::of) {
        None | Some(ErrorKind::Invalid) => Ok((connection, Answer { reply, sent_at })),
        Some(_) => Err(blocking::unexpected(&reply)),
    }
}
