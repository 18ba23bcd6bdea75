//! Well-behaved clients beside a load. While a third of their server's memory is free, none of
//! them may be refused or disconnected, except for an [`Excuse`].
//!
//! Other legitimate failures are avoided instead of excused. Requests have a deadline that outlasts
//! elections and backlogs. A server has no bystanders while it is away, or until it has caught up.
//! Their keys are in a database that only `FLUSHALL` reaches, so a read may find nothing, but the
//! load never has enough keys for a flush to end a feed.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::thread::{self, Scope, ScopedJoinHandle};
use std::time::{Duration, Instant};
use std::{fs, io};

use parking_lot::Mutex;

use super::MIB;
use super::servers::{Servers, TIMEOUT};
use crate::support::{Connection, Protocol};

/// The `[limits]` of a test that must not depend on speed. An entry keeps its default time, which
/// would otherwise grow with the deadline.
pub const LONG_DEADLINE: &str = "request_deadline_ms = 40000\nentry_time_ms = 2000";

/// Drawn commands name only the databases 0 and 1.
const SELECT: &str = "SELECT 2";

const STEP_INTERVAL: Duration = Duration::from_millis(50);

/// A server acts on a measurement that is a moment old, or on memory that it is about to use.
const MARGIN: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    Reader,
    Writer,
    Script,
    LeaseHolder,
    Feed,
    Subscriber,
    NewConnection,
}

const ROLES: [Role; 7] = {
    use Role::{Feed, LeaseHolder, NewConnection, Reader, Script, Subscriber, Writer};
    [Reader, Writer, Script, LeaseHolder, Feed, Subscriber, NewConnection]
};

#[derive(Debug)]
enum Failure {
    /// The store's limit decides an entry's result, so it cannot depend on free memory.
    StoreFull,
    LeaseGone,
    Request(String),
    /// A feed or a subscription has ended.
    Stream(String),
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Failure {
        Failure::Request(error.to_string())
    }
}

#[derive(Debug)]
enum Excuse {
    MemoryWasShort,
    /// A slow follower has skipped entries, and with them their changes, messages and replies.
    SnapshotWasInstalled,
    /// A drawn `LEASE REVOKE` can hit any small id.
    LeaseWasRevoked,
}

/// One bystander of each role, all at the same server.
pub struct Bystanders<'scope> {
    shared: Arc<Shared<'scope>>,
    threads: Vec<ScopedJoinHandle<'scope, ()>>,
}

struct Shared<'a> {
    servers: &'a Servers,
    id: usize,
    revokes_leases: &'a AtomicBool,
    is_stopped: AtomicBool,
    /// The successful steps of each role.
    steps: [AtomicUsize; ROLES.len()],
    /// The end of each interval, and the most resident bytes during the interval.
    peaks: Mutex<Vec<(Instant, usize)>>,
}

impl<'scope> Bystanders<'scope> {
    /// The load sets `revokes_leases` before it sends a command that may revoke a lease.
    pub fn start(
        scope: &'scope Scope<'scope, '_>,
        servers: &'scope Servers,
        id: usize,
        revokes_leases: &'scope AtomicBool,
    ) -> Bystanders<'scope> {
        let is_stopped = Default::default();
        let steps = Default::default();
        let peaks = Default::default();
        let shared = Arc::new(Shared { servers, id, revokes_leases, is_stopped, steps, peaks });
        let sampler = Arc::clone(&shared);
        let mut threads = vec![scope.spawn(move || {
            while !sampler.is_stopped.load(SeqCst) {
                sampler.sample_memory();
                thread::sleep(STEP_INTERVAL);
            }
        })];
        for role in ROLES {
            let shared = Arc::clone(&shared);
            threads.push(scope.spawn(move || shared.run(role)));
        }
        Bystanders { shared, threads }
    }

    /// Waits until every bystander has succeeded once more, and calls `meanwhile` until then.
    pub fn wait_for_progress(&self, mut meanwhile: impl FnMut()) {
        let before = self.steps();
        let id = self.shared.id;
        self.shared.servers.wait_for(&format!("all bystanders of server {id} succeed"), || {
            let has_failed = self.threads.iter().any(ScopedJoinHandle::is_finished);
            assert!(!has_failed, "a bystander of server {id} has failed; see above");
            meanwhile();
            self.steps().iter().zip(before).all(|(now, before)| now.1 > before.1).then_some(())
        });
    }

    pub fn stop(mut self) {
        self.shared.is_stopped.store(true, SeqCst);
        let id = self.shared.id;
        let steps = self.steps();
        for thread in self.threads.drain(..) {
            assert!(thread.join().is_ok(), "a bystander of server {id} has failed; see above");
        }
        let peaks = self.shared.peaks.lock();
        let free = peaks.iter().filter(|(_, bytes)| !self.shared.is_short(*bytes)).count();
        println!("  server {id}: a third was free in {free} of {} samples; {steps:?}", peaks.len());
    }

    fn steps(&self) -> [(Role, usize); ROLES.len()] {
        ROLES.map(|role| (role, self.shared.steps[role as usize].load(SeqCst)))
    }
}

/// Otherwise the scope of a failed test would wait forever.
impl Drop for Bystanders<'_> {
    fn drop(&mut self) {
        self.shared.is_stopped.store(true, SeqCst);
    }
}

impl Shared<'_> {
    fn run(&self, role: Role) {
        let id = self.id;
        self.wait_until_caught_up();
        while !self.is_stopped.load(SeqCst) {
            let mut since = Instant::now();
            let snapshots = self.servers.installed_snapshots(id);
            let Err(failure) = self.run_session(role, &mut since) else { return };
            thread::sleep(MARGIN);
            let peak_bytes = self.peak_bytes_since(since - MARGIN);
            let event = format!("{role:?} at server {id}, {} MiB: {failure:?}", peak_bytes / MIB);
            match self.excuse(&failure, peak_bytes, snapshots) {
                Some(excuse) => println!("    excused by {excuse:?}: {event}"),
                None => panic!("a bystander has failed without an excuse: {event}"),
            }
        }
    }

    /// Keeps `since` at the start of the last successful step, which is before any failure's cause.
    fn run_session(&self, role: Role, since: &mut Instant) -> Result<(), Failure> {
        let address = self.servers.cluster.address(self.id);
        let client = connect(&address, Protocol::Resp)?;
        let name = format!("{role:?}:{}", self.id);
        let mut session = Session { address, name, client, listener: None, lease: None };
        while !self.is_stopped.load(SeqCst) {
            let start = Instant::now();
            match session.step(role) {
                Ok(()) => {
                    self.steps[role as usize].fetch_add(1, SeqCst);
                    *since = start;
                }
                Err(Failure::StoreFull) => {}
                Err(failure) => return Err(failure),
            }
            thread::sleep(STEP_INTERVAL);
        }
        Ok(())
    }

    fn excuse(&self, failure: &Failure, peak_bytes: usize, snapshots: usize) -> Option<Excuse> {
        let may_have_skipped = match failure {
            Failure::LeaseGone => {
                return self.revokes_leases.load(SeqCst).then_some(Excuse::LeaseWasRevoked);
            }
            _ if self.is_short(peak_bytes) => return Some(Excuse::MemoryWasShort),
            Failure::Request(text) => text.starts_with("-UNKNOWN"),
            Failure::Stream(text) => !text.starts_with('-') || text.contains("too far behind"),
            Failure::StoreFull => false,
        };
        // The server logs a snapshot only when the installation is complete.
        self.wait_until_caught_up();
        let has_skipped = may_have_skipped && self.servers.installed_snapshots(self.id) > snapshots;
        has_skipped.then_some(Excuse::SnapshotWasInstalled)
    }

    fn wait_until_caught_up(&self) {
        let address = self.servers.cluster.address(self.id);
        let read = || call(&mut connect(&address, Protocol::Resp)?, "GET nothing");
        self.servers.wait_for("a linearizable read", || read().ok());
        // A server that was far behind refuses listeners until it has measured its lag again.
        let status = || self.servers.cluster.status(self.id);
        self.servers.wait_for("a healthy server", || status().filter(|it| it.is_healthy));
    }

    fn is_short(&self, resident_bytes: usize) -> bool {
        resident_bytes > self.servers.cap_bytes / 3 * 2
    }

    /// Reads and resets the kernel's high-water mark, so that a delayed sample misses no peak.
    fn sample_memory(&self) {
        let cluster = &self.servers.cluster;
        let mut peaks = self.peaks.lock();
        let peak_bytes = cluster.peak_memory_kib(self.id) << 10;
        let path = format!("/proc/{}/clear_refs", cluster.pid(self.id).as_raw_nonzero());
        let is_reset = fs::write(path, "5").is_ok();
        let bytes = if is_reset { peak_bytes } else { cluster.resident_bytes(self.id) };
        peaks.push((Instant::now(), bytes));
    }

    fn peak_bytes_since(&self, since: Instant) -> usize {
        self.sample_memory();
        let peaks = self.peaks.lock();
        peaks.iter().filter(|(end, _)| *end >= since).map(|it| it.1).max().expect("a sample")
    }
}

struct Session {
    address: String,
    /// The bystander's key or channel.
    name: String,
    client: Connection,
    listener: Option<Connection>,
    lease: Option<String>,
}

impl Session {
    fn step(&mut self, role: Role) -> Result<(), Failure> {
        let client = &mut self.client;
        let name = &self.name;
        match role {
            Role::Reader => call(client, "GET Writer:1").map(drop),
            Role::Writer => add(client, &format!("SET {name} value")).map(drop),
            Role::Script => {
                add(client, &format!("EVAL return(redis.call('INCR',KEYS[1])) 1 {name}")).map(drop)
            }
            Role::LeaseHolder => self.renew(),
            Role::Feed => self.send_and_receive(Protocol::Line, "FEED", "SET"),
            Role::Subscriber => self.send_and_receive(Protocol::Resp, "SUBSCRIBE", "PUBLISH"),
            Role::NewConnection => connect(&self.address, Protocol::Resp).map(drop),
        }
    }

    fn renew(&mut self) -> Result<(), Failure> {
        let lease = match &mut self.lease {
            Some(lease) => lease,
            none => none.insert(add(&mut self.client, "LEASE GRANT 86400000")?.split_off(1)),
        };
        match call(&mut self.client, &format!("LEASE RENEW {lease}")) {
            Err(Failure::Request(text)) if text.starts_with("-NOLEASE") => Err(Failure::LeaseGone),
            result => result.map(drop),
        }
    }

    fn send_and_receive(
        &mut self,
        protocol: Protocol,
        listen: &str,
        send: &str,
    ) -> Result<(), Failure> {
        let name = &self.name;
        let token = format!("{:016x}", fastrand::u64(..));
        let listener = match &mut self.listener {
            Some(listener) => listener,
            none => {
                let mut listener = connect(&self.address, protocol)?;
                listener.try_send(&protocol.encode(&format!("{listen} {name}")))?;
                receive(&mut listener)?;
                none.insert(listener)
            }
        };
        add(&mut self.client, &format!("{send} {name} {token}"))?;
        // Skips the deletions of a flush, and late writes of an earlier session.
        while !receive(listener)?.ends_with(&token) {}
        Ok(())
    }
}

fn connect(address: &str, protocol: Protocol) -> Result<Connection, Failure> {
    let mut connection = Connection::try_open(address, protocol, TIMEOUT)?;
    connection.try_send(&protocol.encode(SELECT))?;
    read(&mut connection).map_err(Failure::Request)?;
    Ok(connection)
}

fn read(connection: &mut Connection) -> Result<String, String> {
    let reply = connection.try_reply().map_err(|error| error.to_string())?.join(" ");
    if reply.starts_with('-') { Err(reply) } else { Ok(reply) }
}

fn call(client: &mut Connection, request: &str) -> Result<String, Failure> {
    client.try_send(&Protocol::Resp.encode(request))?;
    read(client).map_err(Failure::Request)
}

/// Like `call`, for a request that may add data to the store.
fn add(client: &mut Connection, request: &str) -> Result<String, Failure> {
    match call(client, request) {
        Err(Failure::Request(text)) if is_store_full(&text) => Err(Failure::StoreFull),
        result => result,
    }
}

/// A new subscription takes space in the store too.
fn receive(listener: &mut Connection) -> Result<String, Failure> {
    read(listener)
        .map_err(|it| if is_store_full(&it) { Failure::StoreFull } else { Failure::Stream(it) })
}

/// A full disk has the same code.
fn is_store_full(error: &str) -> bool {
    error.starts_with("-NOSPACE") && error.contains("store")
}
