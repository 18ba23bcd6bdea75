//! The servers under load, and which of them is the leader, found by polling STATUS.

use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use super::error::{BenchError, LEADER_TIMEOUT, RunError};
use super::options::To;
use super::status::{LeaderTerm, STATUS_TIMEOUT, Server};
use crate::cli::client::{Connector, Rejection};

const STATUS_INTERVAL: Duration = Duration::from_millis(250);

/// Maximum number of server addresses. The index of one must fit in a byte.
pub const ADDRESSES_MAX: usize = 255;

/// The result of the leader search, packed for one atomic: successful searches × 256 + the index of
/// the leader.
pub type Leadership = u64;

pub struct Servers {
    to: To,
    all: Vec<Server>,
    pub connector: Connector,
    /// Written only by the thread that searches for the leader.
    leadership: AtomicU64,
}

impl Servers {
    /// Resolves the addresses and checks that at least one accepts connections. With
    /// [`To::Leader`], also waits for a leader.
    pub fn find(
        names: &[String],
        connector: &Connector,
        to: To,
        stop: &AtomicBool,
    ) -> Result<Servers, RunError> {
        let mut all = Vec::new();
        let (mut any_reachable, mut reason) = (false, String::new());
        for name in names {
            let resolved: Vec<SocketAddr> = match name.to_socket_addrs() {
                Ok(resolved) => resolved.collect(),
                Err(error) => {
                    let (address, reason) = (name.clone(), error.to_string());
                    return Err(BenchError::Address { address, reason }.into());
                }
            };
            // `localhost` may resolve to ::1 first while the server listens on 127.0.0.1.
            let mut chosen = resolved.first().copied();
            for address in resolved {
                match TcpStream::connect_timeout(&address, STATUS_TIMEOUT) {
                    Ok(_) => {
                        (chosen, any_reachable) = (Some(address), true);
                        break;
                    }
                    Err(error) => reason = error.to_string(),
                }
            }
            all.extend(chosen.map(|address| Server::new(name, address)));
        }
        if !any_reachable {
            return Err(BenchError::NoServer { addresses: names.join(", "), reason }.into());
        }
        let connector = connector.clone();
        let servers = Servers { to, all, connector, leadership: AtomicU64::new(0) };
        if to == To::Leader {
            servers.wait_for_leader(names, stop)?;
        }
        Ok(servers)
    }

    /// An election may be in progress, so this retries, unless no address supports STATUS.
    fn wait_for_leader(&self, names: &[String], stop: &AtomicBool) -> Result<(), RunError> {
        let deadline = Instant::now() + LEADER_TIMEOUT;
        loop {
            let replies = self.search_leader();
            if replies.iter().any(|reply| matches!(reply, Ok(Some(_)))) {
                return Ok(());
            }
            if stop.load(Ordering::Relaxed) {
                return Err(BenchError::Stopped.into());
            }
            for (name, reply) in names.iter().zip(&replies) {
                if let Some(denial) = reply.as_ref().err().filter(|it| Rejection::is_denial(it)) {
                    return Err(RunError::Denied(format!("{name} {denial}")));
                }
            }
            let describe = |(name, reply): (&String, &LeaderTerm)| match reply {
                Ok(_) => format!("{name} is not the leader"),
                Err(reason) => format!("{name}: {reason}"),
            };
            let said = names.iter().zip(&replies).map(describe).collect::<Vec<_>>().join("; ");
            if replies.iter().all(Result::is_err) {
                return Err(BenchError::NoStatus { said }.into());
            }
            if Instant::now() >= deadline {
                return Err(BenchError::NoLeader { said }.into());
            }
            thread::sleep(Duration::from_millis(50));
        }
    }

    /// The server that a client uses when nothing fails.
    fn preferred(&self, client: usize) -> usize {
        match self.to {
            To::Leader => (self.leadership() % 256) as usize,
            To::Spread => client % self.all.len(),
        }
    }

    /// The server that a client uses after `failures` failures: round robin from the preferred one.
    pub fn target(&self, client: usize, failures: usize) -> usize {
        (self.preferred(client) + failures) % self.all.len()
    }

    pub fn address(&self, index: usize) -> SocketAddr {
        self.all[index].address
    }

    /// The address as it was given. Its host must be in the server's certificate.
    pub fn name(&self, index: usize) -> &str {
        &self.all[index].name
    }

    /// Changes whenever a search finds a leader, even the same one, and clients then return to it.
    /// That includes clients that it refused, since it may only have been busy. Constant with
    /// [`To::Spread`].
    pub fn leadership(&self) -> Leadership {
        self.leadership.load(Ordering::Relaxed)
    }

    /// Runs `body` while the thread `bench-leader` keeps track of the leader.
    pub fn with_leader_tracking<T>(&self, body: impl FnOnce() -> T) -> T {
        let stop = AtomicBool::new(false);
        thread::scope(|scope| {
            let watch = || {
                while !stop.load(Ordering::Relaxed) {
                    thread::park_timeout(STATUS_INTERVAL);
                    self.search_leader();
                }
            };
            let watcher = (self.to == To::Leader).then(|| {
                let builder = thread::Builder::new().name("bench-leader".to_owned());
                builder.spawn_scoped(scope, watch).expect("a thread can be spawned")
            });
            let result = body();
            stop.store(true, Ordering::Relaxed);
            if let Some(watcher) = watcher {
                watcher.thread().unpark();
            }
            result
        })
    }

    /// Queries all servers. If two claim to be the leader, the higher term wins (§5.1).
    fn search_leader(&self) -> Vec<LeaderTerm> {
        let replies: Vec<LeaderTerm> =
            self.all.iter().map(|server| server.leader_term(&self.connector)).collect();
        let indexed = (0..).zip(&replies);
        let leading =
            indexed.filter_map(|(index, reply)| Some((reply.as_ref().ok()?.as_ref()?, index)));
        if let Some((_, index)) = leading.max() {
            let searches = self.leadership() / 256 + 1;
            self.leadership.store(searches * 256 + index, Ordering::Relaxed);
        }
        replies
    }
}
