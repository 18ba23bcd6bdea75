//! The thread that takes the lock, and then keeps confirming it.

use std::io::ErrorKind::{Interrupted, WouldBlock};
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::sync::mpsc::Sender;
use std::thread;
use std::time::Duration;

use super::failover::{Client, RETRY_DELAY};
use super::watchdog::uptime;
use super::{Event, Timing, lost};
use crate::cli::client::resp::{self, Received};
use crate::cli::client::{Stream, blocking};
use crate::cli::exit::{FAILED, FALSE, Failure};

/// How long the cluster may be unavailable at the start, and after the time to wait has passed.
const CLUSTER_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct Holder {
    pub client: Client,
    pub name: String,
    pub value: String,
    pub timing: Timing,
    /// The [`uptime`] after which it no longer waits for the lock.
    pub wait_until: Duration,
    pub events: Sender<Event>,
}

/// A connection that is blocked in LOCK with WAIT. That request takes the place in the queue. Its
/// reply only wakes the holder, which asks for the token after every renewal anyway.
struct Waiting {
    failovers: u64,
    stream: BufReader<Stream<TcpStream>>,
}

impl Holder {
    pub fn run(mut self) {
        if let Err(failure) = self.acquire_and_hold() {
            drop(self.events.send(Event::Failed(failure)));
        }
    }

    fn acquire_and_hold(&mut self) -> Result<(), Failure> {
        let ttl_ms = self.timing.ttl.as_millis().to_string();
        loop {
            let reply = self.client.call(&["LEASE", "GRANT", &ttl_ms], CLUSTER_TIMEOUT)?.reply;
            let lease = integer(&reply)?.to_string();
            if self.events.send(Event::LeaseGranted(lease.clone())).is_err() {
                return Ok(());
            }
            if let Some(token) = self.acquire(&lease)? {
                return self.hold(&lease, token).map_err(|failure| lost(&failure.to_string()));
            }
        }
    }

    /// Returns the token, or `None` if the lease has ended, as it does during a long pause.
    fn acquire(&mut self, lease: &str) -> Result<Option<i64>, Failure> {
        let name = self.name.clone();
        let value = self.value.clone();
        let mut waiting = None::<Waiting>;
        let lock = ["LOCK", &name, &value, "LEASE", lease];
        loop {
            let timeout = self.wait_until.saturating_sub(uptime()).max(CLUSTER_TIMEOUT);
            self.client.call(&["LEASE", "RENEW", lease], timeout)?;
            match self.client.call(&lock, timeout)?.reply {
                Received::Nothing if uptime() < self.wait_until => {}
                Received::Nothing => return Err(Failure::new(FALSE, format!("{name} is taken"))),
                Received::Error(error) if error.starts_with("NOLEASE") => return Ok(None),
                reply => return integer(&reply).map(Some),
            }
            // If the renewals have moved to another server, this one may be frozen or cut off.
            waiting = waiting.filter(|it| it.failovers == self.client.failovers);
            waiting = waiting.or_else(|| self.join_queue(&lock));
            match waiting.as_mut().map(|it| it.stream.fill_buf()) {
                Some(Err(error)) if matches!(error.kind(), WouldBlock | Interrupted) => continue,
                Some(Ok([b':', ..])) => {}
                _ => thread::sleep(RETRY_DELAY),
            }
            waiting = None;
        }
    }

    /// The request has no timeout, because revoking the lease gives up the place.
    fn join_queue(&mut self, lock: &[&str]) -> Option<Waiting> {
        let words = Vec::from_iter(lock.iter().chain(&["WAIT", "0"]).map(|it| it.as_bytes()));
        let mut request = Vec::new();
        resp::encode(&words, &mut request);
        let connection = self.client.connection.take()?;
        let mut stream = connection.into_stream(self.timing.renewal_interval).ok()?;
        stream.get_mut().write_all(&request).ok()?;
        Some(Waiting { failovers: self.client.failovers, stream })
    }

    fn hold(&mut self, lease: &str, token: i64) -> Result<(), Failure> {
        let Timing { ttl, validity, renewal_interval, .. } = self.timing;
        loop {
            let renewal = self.client.call(&["LEASE", "RENEW", lease], ttl)?;
            integer(&renewal.reply)?;
            let key = self.client.call(&["GETV", &self.name], ttl)?.reply;
            if !matches!(key, Received::Array(it) if it.last() == Some(&Received::Integer(token))) {
                return Err(Failure::new(FAILED, format!("{} was deleted or changed", self.name)));
            }
            let until = renewal.sent_at + validity;
            if self.events.send(Event::Confirmed { token, until }).is_err() {
                return Ok(());
            }
            thread::sleep((renewal.sent_at + renewal_interval).saturating_sub(uptime()));
        }
    }
}

fn integer(reply: &Received) -> Result<i64, Failure> {
    match reply {
        Received::Integer(number) => Ok(*number),
        other => Err(Failure::new(FAILED, format!("the server {}", blocking::unexpected(other)))),
    }
}
