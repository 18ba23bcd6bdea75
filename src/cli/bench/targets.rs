//! The servers under load, and which of them each client should use.

use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::error::{BenchError, LEADER_TIMEOUT};
use super::options::To;
use crate::cli::client::servers::{Query, Servers};
use crate::cli::client::{Connector, blocking};

const STATUS_INTERVAL: Duration = Duration::from_millis(250);

/// A cluster has at most this many servers.
pub const ADDRESSES_MAX: usize = 255;

/// The result of the search for the leader. It changes whenever a search finds a leader, even the
/// same one, and all clients then return to that leader. This includes the clients that it has
/// refused, because it may only have been busy.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Leadership {
    position: usize,
    times_found: u64,
}

pub struct Target {
    /// The address as it was given. Its host must be in the server's certificate.
    pub name: String,
    pub address: SocketAddr,
}

pub struct Targets {
    to: To,
    pub all: Vec<Target>,
    pub connector: Connector,
    leadership: Mutex<Leadership>,
}

impl Targets {
    /// Resolves the addresses, and checks that at least one accepts connections.
    pub fn resolve(names: &[String], connector: &Connector, to: To) -> Result<Targets, BenchError> {
        let mut all = Vec::new();
        let mut is_any_reachable = false;
        let mut reason = String::new();
        for name in names {
            let resolved = name.to_socket_addrs().map_err(|error| BenchError::Address {
                address: name.clone(),
                reason: error.to_string(),
            })?;
            let reached = blocking::connect_any(resolved.as_slice()).and_then(|it| it.peer_addr());
            let reached = reached.map_err(|error| reason = error.to_string()).ok();
            is_any_reachable |= reached.is_some();
            let address = reached.or(resolved.as_slice().first().copied());
            all.extend(address.map(|address| Target { name: name.clone(), address }));
        }
        if !is_any_reachable {
            return Err(BenchError::NoServer { addresses: names.join(", "), reason });
        }
        Ok(Targets { to, all, connector: connector.clone(), leadership: Mutex::default() })
    }

    /// The position of the server that a client uses after `failures` failures. The client starts
    /// with its preferred server, and tries the others in turn.
    pub fn choose(&self, client: usize, failures: usize) -> usize {
        let preferred = match self.to {
            To::Leader => self.leadership().position,
            To::Spread => client,
        };
        (preferred + failures) % self.all.len()
    }

    pub fn leadership(&self) -> Leadership {
        *self.leadership.lock()
    }

    /// Runs `body`. With [`To::Leader`], it first waits for a leader, and another thread then keeps
    /// track of it.
    pub fn with_leader_tracking<T>(
        &self,
        stop: &AtomicBool,
        body: impl FnOnce() -> Result<T, BenchError>,
    ) -> Result<T, BenchError> {
        if self.to == To::Spread {
            return body();
        }
        let names: Vec<String> = self.all.iter().map(|target| target.name.clone()).collect();
        let mut servers = Servers::new(&names, &self.connector, Query::Status);
        self.wait_for_leader(&mut servers, stop)?;
        let is_done = AtomicBool::new(false);
        thread::scope(|scope| {
            let watcher = scope.spawn(|| {
                while !is_done.load(Ordering::Relaxed) {
                    self.find_leader(&mut servers);
                    thread::park_timeout(STATUS_INTERVAL);
                }
            });
            let result = body();
            is_done.store(true, Ordering::Relaxed);
            watcher.thread().unpark();
            result
        })
    }

    /// An election may be in progress, so this retries, unless no address supports STATUS.
    fn wait_for_leader(&self, servers: &mut Servers, stop: &AtomicBool) -> Result<(), BenchError> {
        let deadline = Instant::now() + LEADER_TIMEOUT;
        while !self.find_leader(servers) {
            if stop.load(Ordering::Relaxed) {
                return Err(BenchError::Stopped);
            }
            if let Some(server) = servers.all.iter().find(|server| server.is_denied()) {
                return Err(BenchError::Denied(server.describe()));
            }
            if servers.all.iter().all(|server| server.error.is_some()) {
                return Err(BenchError::NoStatus { said: servers.describe() });
            }
            if Instant::now() >= deadline {
                return Err(BenchError::NoLeader { said: servers.describe() });
            }
            thread::sleep(Duration::from_millis(50));
        }
        Ok(())
    }

    /// Returns whether a server leads. If two claim to, the one with the higher term does (§5.1).
    fn find_leader(&self, servers: &mut Servers) -> bool {
        servers.poll();
        let leaders = servers.all.iter().enumerate().filter_map(|(position, server)| {
            let report = &server.link.as_ref()?.report;
            report.is_from_leader().then_some((report.term, position))
        });
        let Some((_, position)) = leaders.max() else { return false };
        let mut leadership = self.leadership.lock();
        *leadership = Leadership { position, times_found: leadership.times_found + 1 };
        true
    }
}
