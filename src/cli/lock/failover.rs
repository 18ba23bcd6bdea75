//! Sends a request to one server after another, until one answers.
//!
//! Each attempt has its own thread, so neither a frozen server nor a slow name lookup delays the
//! next attempt. A slow attempt goes on, and its answer still counts. A request may therefore be
//! executed more than once. An address is tried again although an attempt there is pending, because
//! a load balancer may choose a healthy server for the new connection.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::thread;
use std::time::Duration;

use super::members::Members;
use super::watchdog::uptime;
use crate::cli::client::blocking::{self, Connection};
use crate::cli::client::resp::Received;
use crate::cli::client::{ErrorKind, Rejection};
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

/// The address of a server, and the result of an attempt there.
type Attempt = (String, io::Result<(Connection, Answer)>);

pub struct Client {
    members: Arc<Members>,
    attempt_timeout: Duration,
    /// The address of the server that has answered last, and the connection to it.
    server: String,
    pub connection: Option<Connection>,
    /// How many attempts have failed or been slow.
    pub failovers: u64,
}

impl Client {
    pub fn new(members: &Arc<Members>, attempt_timeout: Duration) -> Client {
        let server = members.given[0].clone();
        let members = Arc::clone(members);
        Client { members, attempt_timeout, server, connection: None, failovers: 0 }
    }

    pub fn call(&mut self, words: &[&str], timeout: Duration) -> Result<Answer, Failure> {
        let start = uptime();
        let (sender, results) = channel();
        let mut next_attempt_at = HashMap::new();
        let mut last_error = String::new();
        while uptime() - start < timeout {
            let due = next_attempt_at.entry(self.server.clone()).or_insert(start);
            if *due <= uptime() {
                *due = uptime() + PENDING_TIMEOUTS * self.attempt_timeout;
                self.start_attempt(words, sender.clone());
            }
            match results.recv_timeout(self.attempt_timeout) {
                Ok((server, Ok((connection, answer)))) => {
                    self.server = server;
                    self.connection = Some(connection);
                    return Ok(answer);
                }
                Ok((server, Err(error))) => {
                    let text = format!("{server} {error}");
                    if Rejection::is_denial(&error) && self.members.given.contains(&server) {
                        return Err(Failure::new(DENIED, text));
                    }
                    next_attempt_at.remove(&server);
                    last_error = format!("; {text}");
                    thread::sleep(RETRY_DELAY);
                }
                Err(_) => {}
            }
            self.failovers += 1;
            self.server = self.members.after(&self.server);
        }
        let name = words[0];
        let seconds = timeout.as_secs();
        Err(Failure::new(FAILED, format!("{name} got no result within {seconds} s{last_error}")))
    }

    fn start_attempt(&mut self, words: &[&str], results: Sender<Attempt>) {
        let words: Vec<String> = words.iter().map(ToString::to_string).collect();
        let server = self.server.clone();
        let connection = self.connection.take();
        let members = Arc::clone(&self.members);
        thread::spawn(move || {
            let connection = connection.map_or_else(|| members.connect(&server), Ok);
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
