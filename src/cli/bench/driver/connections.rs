//! The states of a client's connection: connect, TLS handshake and AUTH, requests, close, back off.

use std::io;
use std::time::{Duration, Instant};

use mio::event::Event;
use mio::net::TcpStream;
use mio::{Interest, Token};

use super::Driver;
use crate::cli::bench::client::{Closed, State};
use crate::cli::client::{AUTH_TIMEOUT, Rejection};

/// Delay before reconnecting. A dead server refuses connections instantly, so retrying without a
/// delay would take CPU from the servers being measured.
const RECONNECT_BACKOFF: Duration = Duration::from_millis(5);

const CONNECT_FAILED_BACKOFF: Duration = Duration::from_millis(20);

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// How many clients connect at once before a phase starts. A server limits its pending handshakes.
const ESTABLISHING_MAX: usize = 32;

impl Driver<'_> {
    /// Events are edge-triggered, so the client must do all the I/O that it can.
    pub(super) fn handle(&mut self, event: &Event) {
        let index = event.token().0;
        if let State::Connecting(stream, _) = &self.clients[index].state {
            match stream.take_error().unwrap_or_else(Some) {
                None if !event.is_writable() => return,
                None => self.on_connected(index),
                Some(error) => return self.on_connect_failed(index, &error.to_string()),
            }
        }
        if matches!(self.clients[index].state, State::Establishing(..)) {
            self.establish(index);
        }
        let client = &mut self.clients[index];
        // Both calls do nothing unless the client is connected.
        let sent = if event.is_writable() { client.send() } else { Ok(()) };
        let received = sent.and_then(|()| {
            if event.is_readable() || event.is_read_closed() || event.is_error() {
                client.receive(&mut self.buffer, event.is_read_closed(), &mut self.shared)
            } else {
                Ok(())
            }
        });
        if let Err(closed) = received {
            self.on_closed(index, &closed);
        }
    }

    fn on_connected(&mut self, index: usize) {
        let client = &mut self.clients[index];
        let state = std::mem::replace(&mut client.state, State::Backoff(self.start));
        let State::Connecting(socket, _) = state else { return };
        match self.targets.connector.start(socket, &self.targets.all[client.server].name) {
            Ok(stream) => client.state = State::Establishing(stream, Instant::now()),
            Err(error) => self.on_closed(index, &error.into()),
        }
    }

    /// Continues the TLS handshake and AUTH. A plain connection is ready at once.
    fn establish(&mut self, index: usize) {
        let client = &mut self.clients[index];
        let state = std::mem::replace(&mut client.state, State::Backoff(self.start));
        let State::Establishing(mut stream, since) = state else { return };
        match stream.establish() {
            Ok(()) => {
                client.state = State::Connected(stream);
                self.on_ready(index);
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                client.state = State::Establishing(stream, since);
            }
            Err(error) if Rejection::is_denial(&error) => self.on_closed(index, &error.into()),
            Err(error) => self.on_connect_failed(index, &error.to_string()),
        }
    }

    pub(super) fn on_ready(&mut self, index: usize) {
        if self.is_preparing {
            return;
        }
        if let Err(closed) = self.clients[index].fill_pipeline(&mut self.shared) {
            self.on_closed(index, &closed);
        }
    }

    fn on_connect_failed(&mut self, index: usize, reason: &str) {
        let address = self.targets.all[self.clients[index].server].address;
        let failures = &mut self.shared.stats.failures;
        failures.connections.not_made += 1;
        failures.keep_example("not connected", || format!("{address}: {reason}"));
        self.back_off(index, CONNECT_FAILED_BACKOFF);
    }

    pub(super) fn on_closed(&mut self, index: usize, closed: &Closed) {
        if let Closed::Denied(why) = closed {
            let name = &self.targets.all[self.clients[index].server].name;
            self.denial.get_or_insert_with(|| format!("{name} {why}"));
        }
        if let Closed::Failed(reason) = closed {
            let address = self.targets.all[self.clients[index].server].address;
            let failures = &mut self.shared.stats.failures;
            failures.connections.cut += 1;
            failures.keep_example("cut", || format!("{address}: {reason}"));
        }
        self.back_off(index, RECONNECT_BACKOFF);
    }

    fn back_off(&mut self, index: usize, time: Duration) {
        let client = &mut self.clients[index];
        // Go on to the next server only if the chosen one has failed. A client that disconnects to
        // follow a new leader has not tried that leader yet.
        if client.server == self.targets.choose(index, client.failures) {
            client.failures += 1;
        }
        let now = Instant::now();
        client.disconnect(&mut self.shared.stats, now, now + time);
    }

    /// Reconnects clients whose backoff is over, enforces timeouts and follows the leader.
    pub(super) fn sweep(&mut self, now: Instant) {
        let leadership = self.targets.leadership();
        let leader_found = leadership != self.leadership;
        self.leadership = leadership;
        let (mut connects_left, establish_timeout) = match self.is_preparing {
            true => (ESTABLISHING_MAX.saturating_sub(self.connecting_count()), AUTH_TIMEOUT),
            false => (usize::MAX, self.options.timeout),
        };
        for index in 0..self.clients.len() {
            let client = &mut self.clients[index];
            if leader_found {
                client.failures = 0;
                let is_preferred = client.server == self.targets.choose(index, 0);
                client.draining |= !is_preferred && !matches!(client.state, State::Backoff(_));
            }
            match client.state {
                State::Backoff(until) if now >= until && connects_left > 0 => {
                    connects_left -= 1;
                    self.connect(index, now);
                }
                State::Establishing(ref stream, since) if now - since > establish_timeout => {
                    let reason = stream.timeout_text(establish_timeout);
                    self.on_connect_failed(index, &reason);
                }
                State::Connecting(_, since) if now - since > CONNECT_TIMEOUT => {
                    self.on_connect_failed(index, "connection timed out");
                }
                State::Connected(_) if client.has_timed_out(now, self.options.timeout) => {
                    let reason = format!("no reply within {} ms", self.options.timeout.as_millis());
                    self.on_closed(index, &Closed::Failed(reason));
                }
                State::Connected(_) if client.draining && client.in_flight_count() == 0 => {
                    self.on_closed(index, &Closed::Drained);
                }
                _ => {}
            }
        }
    }

    fn connect(&mut self, index: usize, now: Instant) {
        let client = &mut self.clients[index];
        client.server = self.targets.choose(index, client.failures);
        let both = Interest::READABLE | Interest::WRITABLE;
        let address = self.targets.all[client.server].address;
        // The socket becomes writable when the attempt succeeds or fails.
        let stream = TcpStream::connect(address).and_then(|mut stream| {
            stream.set_nodelay(true)?;
            self.poll.registry().register(&mut stream, Token(index), both)?;
            Ok(stream)
        });
        match stream {
            Ok(stream) => client.state = State::Connecting(stream, now),
            Err(error) => self.on_connect_failed(index, &error.to_string()),
        }
    }

    pub(super) fn connected_count(&self) -> usize {
        self.clients.iter().filter(|client| matches!(client.state, State::Connected(_))).count()
    }

    fn connecting_count(&self) -> usize {
        let states = self.clients.iter().map(|client| &client.state);
        states.filter(|it| matches!(it, State::Connecting(..) | State::Establishing(..))).count()
    }
}
