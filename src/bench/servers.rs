//! The servers under load, and which of them is the leader, found by polling STATUS.

use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use super::error::{BenchError, LEADER_TIMEOUT};
use super::options::To;

/// A server that takes longer than this is not considered the leader.
const STATUS_TIMEOUT: Duration = Duration::from_millis(500);

const STATUS_INTERVAL: Duration = Duration::from_millis(250);

const STATUS_BYTES_MAX: u64 = 1024 * 1024;

/// Maximum number of server addresses. The index of one must fit in a byte.
pub const ADDRESSES_MAX: usize = 255;

/// The result of the leader search, packed for one atomic: successful searches × 256 + the index of
/// the leader.
pub type Leadership = u64;

pub struct Servers {
    to: To,
    addresses: Vec<SocketAddr>,
    /// Written only by the thread that searches for the leader.
    leadership: AtomicU64,
}

impl Servers {
    /// Resolves the addresses and checks that at least one accepts connections. With
    /// [`To::Leader`], also waits for a leader.
    pub fn find(names: &[String], to: To, stop: &AtomicBool) -> Result<Servers, BenchError> {
        let mut addresses = Vec::new();
        let (mut any_reachable, mut reason) = (false, String::new());
        for name in names {
            let resolved: Vec<SocketAddr> = match name.to_socket_addrs() {
                Ok(resolved) => resolved.collect(),
                Err(error) => {
                    let (address, reason) = (name.clone(), error.to_string());
                    return Err(BenchError::Address { address, reason });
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
            addresses.extend(chosen);
        }
        if !any_reachable {
            return Err(BenchError::NoServer { addresses: names.join(", "), reason });
        }
        let servers = Servers { to, addresses, leadership: AtomicU64::new(0) };
        if to == To::Leader {
            servers.wait_for_leader(names, stop)?;
        }
        Ok(servers)
    }

    /// An election may be in progress, so this retries, unless no address supports STATUS.
    fn wait_for_leader(&self, names: &[String], stop: &AtomicBool) -> Result<(), BenchError> {
        let deadline = Instant::now() + LEADER_TIMEOUT;
        loop {
            let replies = self.search_leader();
            if replies.iter().any(|reply| matches!(reply, Ok(Some(_)))) {
                return Ok(());
            }
            if stop.load(Ordering::Relaxed) {
                return Err(BenchError::Stopped);
            }
            let describe = |(name, reply): (&String, &LeaderTerm)| match reply {
                Ok(_) => format!("{name} is not the leader"),
                Err(reason) => format!("{name}: {reason}"),
            };
            let said = names.iter().zip(&replies).map(describe).collect::<Vec<_>>().join("; ");
            if replies.iter().all(Result::is_err) {
                return Err(BenchError::NoStatus { said });
            }
            if Instant::now() >= deadline {
                return Err(BenchError::NoLeader { said });
            }
            thread::sleep(Duration::from_millis(50));
        }
    }

    /// The server that a client uses when nothing fails.
    fn preferred(&self, client: usize) -> usize {
        match self.to {
            To::Leader => (self.leadership() % 256) as usize,
            To::Spread => client % self.addresses.len(),
        }
    }

    /// The server that a client uses after `failures` failures: round robin from the preferred one.
    pub fn target(&self, client: usize, failures: usize) -> usize {
        (self.preferred(client) + failures) % self.addresses.len()
    }

    pub fn address(&self, index: usize) -> SocketAddr {
        self.addresses[index]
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
        let replies: Vec<LeaderTerm> = self.addresses.iter().map(leader_term).collect();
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

/// The server's term, if it is a leader that can serve (§8); or why STATUS failed.
type LeaderTerm = Result<Option<u64>, String>;

fn leader_term(address: &SocketAddr) -> LeaderTerm {
    let status = status(address).map_err(|error| match error.kind() {
        ErrorKind::WouldBlock | ErrorKind::TimedOut => "no answer to STATUS".to_owned(),
        ErrorKind::ConnectionReset | ErrorKind::BrokenPipe => CLOSED.to_owned(),
        _ => error.to_string(),
    })?;
    let has_line = |what: &str| status.iter().any(|line| line == what);
    let term = status.iter().find_map(|line| line.strip_prefix("+term: "));
    let term = term.and_then(|term| term.parse().ok()).ok_or_else(|| match status.first() {
        Some(line) => format!("it replied {line}"),
        None => CLOSED.to_owned(),
    })?;
    let leads = has_line("+role: leader") && has_line("+committed_in_term: yes");
    Ok(leads.then_some(term))
}

/// How some other servers react to STATUS.
const CLOSED: &str = "it closed the connection on STATUS";

/// Returns the N lines of the reply `*N`. Of any other reply, returns the first line, for the error
/// message.
fn status(address: &SocketAddr) -> io::Result<Vec<String>> {
    let stream = TcpStream::connect_timeout(address, STATUS_TIMEOUT)?;
    stream.set_read_timeout(Some(STATUS_TIMEOUT))?;
    (&stream).write_all(b"STATUS\n")?;
    let mut reply = BufReader::new(stream.take(STATUS_BYTES_MAX));
    let mut line = || {
        let mut bytes = Vec::new();
        reply.read_until(b'\n', &mut bytes)?;
        let text = String::from_utf8_lossy(&bytes).trim_end().to_owned();
        io::Result::Ok((!bytes.is_empty()).then_some(text))
    };
    let Some(first) = line()? else { return Ok(Vec::new()) };
    let Some(count) = first.strip_prefix('*').and_then(|count| count.parse::<usize>().ok()) else {
        return Ok(vec![first.chars().take(EXCERPT_CHARS_MAX).collect()]);
    };
    (0..count).map_while(|_| line().transpose()).collect()
}

/// How much of an unexpected reply an error message shows.
const EXCERPT_CHARS_MAX: usize = 60;
