//! A client connection that an HTTP thread opens to its own server, over a socket pair.
//!
//! The server serves the other end like any client: with the same parser, rights, limits and
//! threads, and under the HTTP client's address. The HTTP thread never locks the server, so it
//! can give up on one that is paused.

use std::io::{self, ErrorKind, Read};
use std::net::{Shutdown, TcpStream};
use std::time::{Duration, Instant};

use serde_json::Value;

use super::replies::{self, Replies};
use crate::kv::bytes::Bytes;
use crate::kv::database::Database;
use crate::kv::reply::Reply;
use crate::node::ext::http::access::Credentials;
use crate::protocol::Protocol;
use crate::transport::socket::send_nonblocking;

/// How long a request waits for its replies. In slow motion, a write may have to wait that long.
const CONSOLE_WAIT_MS_MAX: u64 = 60_000;

/// How often the rest of a long script is offered. Replies must be read in the meantime, because
/// the server stops reading from a client that does not read.
const SEND_INTERVAL: Duration = Duration::from_millis(1);

/// The HTTP thread's end of the connection.
pub struct Relay {
    socket: TcpStream,
    deadline: Instant,
}

impl Relay {
    /// Starts the time for all commands on `socket`.
    pub fn new(socket: TcpStream) -> Relay {
        Relay { socket, deadline: Instant::now() + Duration::from_millis(CONSOLE_WAIT_MS_MAX) }
    }

    /// Sends AUTH. The error is the reply that the user gets for the whole request.
    pub fn log_in(&mut self, Credentials { user, password }: &Credentials) -> Result<(), Value> {
        // A request in RESP has the form of a reply that is an array of values.
        let arguments = [b"AUTH", &user[..], &password[..]].map(|it| Reply::Value(Bytes::from(it)));
        let mut request = Vec::new();
        Protocol::Resp2.encode_into(&Reply::List(arguments.into()), &mut request);
        self.prepare("the login", &request)
    }

    /// Sends SELECT, unless a new connection is in that database anyway.
    pub fn select(&mut self, database: Database) -> Result<(), Value> {
        if database == Database::FIRST {
            return Ok(());
        }
        self.prepare("SELECT", format!("SELECT {}\n", database.number()).as_bytes())
    }

    /// Sends a request that must succeed before any of the user's commands is sent.
    fn prepare(&mut self, what: &str, request: &[u8]) -> Result<(), Value> {
        let mut replies = Replies::default();
        let _no_reply = self.transfer(request, 1, &mut replies);
        match replies.complete.pop() {
            Some(reply) if reply["type"] != "error" => Ok(()),
            Some(refusal) => Err(refusal),
            None => {
                Err(replies::error(&format!("TRYAGAIN {what} got no reply; nothing was executed")))
            }
        }
    }

    /// Sends `count` commands, and returns their replies. If some are missing, the last says why.
    pub fn execute(mut self, commands: &str, count: usize) -> Vec<Value> {
        let mut replies = Replies::default();
        if let Err(error) = self.transfer(commands.as_bytes(), count, &mut replies) {
            let cause = match error.kind() {
                ErrorKind::TimedOut => format!("no reply within {} s", CONSOLE_WAIT_MS_MAX / 1000),
                _ => "the server has closed the connection".to_owned(),
            };
            let text = format!("UNKNOWN {cause}; a command without a reply may have been executed");
            replies.complete.push(replies::error(&text));
        }
        let _already_closed = self.socket.shutdown(Shutdown::Both);
        replies.complete
    }

    fn transfer(
        &mut self,
        mut unsent: &[u8],
        count: usize,
        replies: &mut Replies,
    ) -> io::Result<()> {
        let mut buffer = vec![0; 64 * 1024];
        while replies.complete.len() < count {
            if !unsent.is_empty() {
                unsent = match send_nonblocking(&self.socket, unsent) {
                    Ok(bytes) => &unsent[bytes..],
                    Err(_) => &[], // the server has closed its end, and a reply may say why
                };
            }
            let left = self.deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Err(ErrorKind::TimedOut.into());
            }
            // On macOS this fails once the other end is closed. A read then does not block.
            let timeout = if unsent.is_empty() { left } else { SEND_INTERVAL };
            let _closed = self.socket.set_read_timeout(Some(timeout));
            match self.socket.read(&mut buffer) {
                Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
                Ok(bytes) => replies.push(&buffer[..bytes]),
                Err(it) if matches!(it.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}
